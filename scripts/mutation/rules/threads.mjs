// The rules of data threads.

import { inTest, rule } from './world-rule.mjs'

/** @param {string} story @param {string} name @param {string} file @param {string} place @param {string} without */
const inStory = (story, name, file, place, without) =>
  inTest('world/threads', story, rule(name, [`node/${file}`, place, without]))

/** @param {string} story @param {string} name @param {string} place @param {string} without */
const ofPlacement = (story, name, place, without) =>
  inTest('world/thread-placement', story, rule(name, ['node/threads/placement', place, without]))

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const THREAD_RULES = [
  inStory(
    'a reader that waits',
    "threads: a dead thread's callers try again",
    'dispatch',
    "«systemErrorCode(error) === 'ACTOR_FAILED'»",
    'false',
  ),
  ofPlacement('nearly all', 'threads: a dominant replica stays', '«cost > total * DOMINANT»', 'false'),
  ofPlacement('is not busy', 'threads: only a busy thread gives replicas away', '«measured.load <= busy»', 'false'),
  ofPlacement('short bursts', 'threads: a burst moves nothing', 'BUSY_ROUNDS = «2»', '1'),
  ofPlacement(
    'stays for a minute',
    'threads: a replica stays after a move',
    '«this.#stays(partition, nowMs)»',
    'false',
  ),
  ofPlacement('small replicas', 'threads: small replicas need an idle core', '(«isSmall» ? onIdleCores', 'false'),
  ofPlacement('share their syncs', 'threads: replicas that share syncs are small', '«sharing.has(partition)»', 'false'),
  ofPlacement('one slow round', 'threads: one slow round makes no replica large', '?? 0) < «BUSY_ROUNDS»', '1'),
  ofPlacement('as busy', 'threads: a move has to gain', '«loads[to] + weight > loads[from] - weight / 2»', 'false'),
  inStory(
    'stays the leader',
    'threads: a leader that moves renews its lease',
    'threads/release',
    'renewal: «isHolding»',
    'false',
  ),
  inStory('stays the leader', 'threads: a replica pauses for a move', 'threads/release', 'setPaused(«true»)', 'false'),
  inStory(
    'is cancelled',
    'threads: a leader moves only with all committed',
    'threads/release',
    '«partition.committed < log.next»',
    'false',
  ),
  inStory('is rolled', 'threads: a large segment is rolled first', 'threads/release', '«log.roll()»', 'undefined'),
  inStory(
    'a quiet node',
    "threads: the cursors' replica stays",
    'threads/data-threads',
    '«!isOwnTopic(partitionOf(partition).topic)»',
    'true',
  ),
  inStory(
    'no node reaches',
    'threads: nothing moves to a closed port',
    'threads/data-threads',
    'return «thread.isReached» ||',
    'true',
  ),
  inStory(
    'no node reaches',
    'threads: one warning for closed ports',
    'threads/data-threads',
    'this.#hasWarned = «true»',
    'false',
  ),
  inStory(
    'advertised address',
    'threads: clients hear only of published ports',
    'threads/data-threads',
    'client: «isHidden»',
    'false',
  ),
  inStory(
    'a thread that dies',
    "threads: a dead thread's log is replayed",
    'threads/remote-thread',
    '«replayWals(machine, args.directory, this.thread)»',
    'undefined',
  ),
  inStory(
    'a thread that dies',
    'threads: thread 0 takes over from a dead thread',
    'replicas',
    '«wanted.isOver» ? main',
    'false',
  ),
  inStory(
    'is idle when its thread dies',
    'threads: a restarted replica gives its lease up',
    'replicas',
    'resigned = «lease?.holder === node»',
    'false',
  ),
  inStory(
    'thread that hangs',
    'threads: a hung thread costs the leases',
    'cluster-node',
    '«!this.#parts.threads.isHanging»',
    'true',
  ),
  inStory(
    'thread that hangs',
    'threads: a hung thread is ended',
    'threads/data-threads',
    'missedBeats > «KILL_BEATS»',
    'Infinity',
  ),
  inStory(
    'falls silent',
    'threads: a thread is silent without thread 0',
    'threads/data-thread.actor',
    'this.#newsMs < «GONE_MS»',
    'Infinity',
  ),
  inStory(
    'write hold',
    "threads: writes are held at a thread's port",
    'threads/data-thread.actor',
    '«this.#hold.hold(id, ms)»',
    'undefined',
  ),
  inStory(
    'without a majority',
    "threads: a thread's port knows of a missing majority",
    'threads/data-thread.actor',
    '«stuck?.partitions.includes(partition)»',
    'false',
  ),
  inStory(
    'in the metrics',
    "threads: a thread's appends are measured",
    'threads/data-threads',
    '«programs.waits.add(waitMs)»',
    'undefined',
  ),
  inStory(
    'in the metrics',
    "threads: nodes hear of a thread's port",
    'cluster-node',
    '«parts.copies?.hostOf(partition)?.raftRoute»',
    'undefined',
  ),
  inStory(
    'a clean stop',
    'threads: a thread closes its log',
    'threads/data-thread.actor',
    '«this.#replicas.close()»',
    'undefined',
  ),
]
