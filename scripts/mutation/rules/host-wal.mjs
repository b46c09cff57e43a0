// Mutation rules for the write-ahead log on a single host.

import { inTest, rule } from './world-rule.mjs'

/** @param {string} name @param {string} test @param {string} file @param {string} place @param {string} instead */
const hostRule = (name, test, file, place, instead) =>
  inTest('@actors/writer/shared-syncs', test, rule(`on one host, ${name}`, [`@actors/log/${file}`, place, instead]))

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const HOST_WAL_RULES = [
  hostRule(
    'a round that the WAL has not synced falls back to segment syncs',
    'sync their own segments if',
    'write/partition-wal',
    'if («this.#isRequested») {',
    '(this.#isRequested && (this.onDurable(), true))',
  ),
  hostRule(
    'watermarks are written before records are acknowledged',
    'publish their watermarks',
    'write/writer-loop',
    '«this.#watermarks.flush()»',
    'void 0',
  ),
  hostRule(
    "the sync thread's syncs are reported to the WAL",
    'share one sync again',
    'write/partition-wal',
    '«this.#files.log?.wal?.synced(offset)»',
    'void 0',
  ),
  hostRule(
    'records acknowledged through the WAL do not count as synced',
    'keeps the old write-ahead',
    'write/partition-progress',
    '«this.#wal.noteAcknowledged(point.offset)»',
    'void 0',
  ),
  hostRule(
    'a checkpoint waits for the sync thread',
    'keeps the old write-ahead',
    'write/checkpoint-syncs',
    '«done !== this.#id»',
    'false',
  ),
  hostRule(
    'a checkpoint syncs the segments',
    'of an idle log',
    'commit/sync-loop',
    '«checkpoint.slots.pop()»',
    'undefined',
  ),
  hostRule('an idle writer checkpoints', 'of an idle log', 'write/writer-loop', '«this.#wal.dueInMs > 0»', 'true'),
  hostRule(
    'a sync concurrent with a failed one is not trusted',
    "does not trust the writer's sync",
    'write/partition-wal',
    '«this.#syncState.hasNotedFailedSync»',
    'false',
  ),
  inTest(
    '@actors/log/wal-maintenance',
    'is read from there',
    rule('on one host, commits whose pages were dropped are read from the WAL', [
      'cursor/cursor-store',
      'new «WalSegmentReader»(fs, directory',
      '(Object.getPrototypeOf(WalSegmentReader))',
    ]),
  ),
  // Both the final sync and the close itself check for a failed sync.
  inTest(
    '@actors/writer/shared-syncs',
    'close if a sync',
    rule(
      'on one host, a close after a failed sync replays the WAL',
      ['@actors/log/write/partition-wal', 'if («this.#syncState.hasNotedFailedSync»)', 'false'],
      ['@actors/log/write/partition-writer', '«this.#files.abandonIfInDoubt()»', 'void 0'],
    ),
  ),
  hostRule(
    'a clean close removes the WAL',
    'removed on a clean close',
    'write/writer-loop',
    '«this.#wal.close()»',
    'void 0',
  ),
  hostRule(
    "a successor replays its predecessor's WAL",
    'is replayed and removed',
    'write/writer-loop',
    '«this.#wal.resume(assignments)»',
    'void 0',
  ),
  hostRule(
    'a partition whose replay fails is truncated',
    'sync fails during replay',
    'write/writer-wal',
    '«failure !== undefined»',
    'false',
  ),
  hostRule(
    'no record is refused before its partition has left the WAL',
    'reports an unknown outcome',
    'write/write-failures',
    '«!failure.isUntouched»',
    'true',
  ),
  hostRule(
    'tickets stay within the open file limit',
    'join the write-ahead log',
    'write/partition-wal',
    '«this.#wal.hasRoom»',
    'true',
  ),
]
