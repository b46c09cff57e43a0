// The rules of the commit protocol of an object store.

import { inTest, rule } from '../world-rule.mjs'

/** @typedef {import('../world-rule.mjs').WorldRule} WorldRule */

/** A rule that the seeds of the simulation find. @param {string} name @param {string} file @param {string} place @param {string} instead @returns {WorldRule} */
const bySeeds = (name, file, place, instead) => ({
  ...rule(`bucket: ${name}`, [`@store/protocol/${file}`, place, instead]),
  story: 'store',
})

/** @param {string} file @param {string} test @param {Parameters<typeof bySeeds>} known */
const byTest = (file, test, ...known) => inTest(`@store/protocol/${file}`, test, bySeeds(...known))

/** @type {WorldRule[]} */
export const STORE_PROTOCOL_RULES = [
  bySeeds(
    'upload, then commit',
    'uploads',
    'await «this.#session.put(key, parts)»',
    'void this.#session.put(key, parts).catch(() => {})',
  ),
  bySeeds('a commit is a conditional PUT', 'writer', 'parts, «true»))', 'false'),
  bySeeds('one commit is in flight', 'writer', '#commits = «inOrder()»', '((action) => action())'),
  bySeeds('a writer knows its own commit', 'writer', 'return «found.commit.writer === writer»', 'false'),
  bySeeds(
    "another's commit fences a writer",
    'writer',
    'return found.commit.writer === «writer»',
    'found.commit.writer',
  ),
  bySeeds('a fence is never deleted', 'collector', '«!fences.has(parsed.commit)»', 'true'),
  byTest(
    'pauses',
    'fences again',
    'an opener checks for a later checkpoint',
    'fence',
    "«(await bucket.newest('checkpoints/')) >= number»",
    'false',
  ),
  bySeeds('an opener that lost the race tries again', 'fence', "«outcome === 'exists'» &&", 'false'),
  bySeeds(
    'a follower that has paused loads the newest checkpoint',
    'follower',
    '«this.clock.nowMs() - this.#listedMs >= tenure.graceMs / 2»',
    'false',
  ),
  byTest(
    'pauses',
    'within a poll',
    'a follower notices a pause during a poll',
    'follower',
    'while («this.#manifest.commit > 0» &&',
    'false',
  ),
  byTest('pauses', 'false fence', 'a follower doubts a fence', 'follower', 'if («hasFence» &&', 'false'),
  bySeeds('a standby waits for the lease', 'writer', '«follower.leaseLeftMs === 0»', 'true'),
  bySeeds('keys have the epoch', 'uploads', 'const { epoch } = «this.#session»;\n        const serial', '{ epoch: 1 }'),
  bySeeds('keys have a counter', 'session', 'return «this.#serial++»', '0'),
  bySeeds('a file is known by its id', 'writer', '«named?.id === file.id»', 'true'),
  bySeeds('garbage has a grace period', 'collector', 'clock.nowMs() - «this.#graceMs»', '0'),
  bySeeds('named objects stay', 'collector', '|| «isNamed(key)»)', 'false'),
  bySeeds('the newest checkpoint stays', 'collector', '«checkpointKeys.has(key)»', 'false'),
  bySeeds('commits after the newest checkpoint stay', 'collector', '«parsed.commit > checkpointed»', 'false'),
  byTest('pauses', 'objects alone', 'objects of a later epoch stay', 'collector', '«parsed.epoch <= epoch»', 'true'),
  bySeeds("a crashed writer's uploads are collected", 'writer', '«this.#collector.sweepIfDue()»', 'undefined'),
  bySeeds('the grace period begins at the last reference', 'writer', '«this.#releaseExtents(old)»;', 'undefined'),
  byTest(
    'pauses',
    'replaced meanwhile',
    'an overtaken move is dropped',
    'writer',
    '«file?.id !== move.id» ||',
    '!file',
  ),
  byTest(
    'restarts',
    'has changed',
    'staged extents are compared',
    'uploads',
    '«crc32(bytes) === location[CRC]»',
    'true',
  ),
  byTest(
    'restarts',
    'earlier release',
    'a fence without staged extents drops them',
    'manifest',
    '«this.staged.clear()»',
    'undefined',
  ),
  byTest(
    'restarts',
    'are bounded',
    'a writer checks for a later checkpoint after a pause',
    'writer',
    '(«hasPaused» &&',
    'false',
  ),
  byTest('writer', 'is not collected', 'pending uploads stay', 'collector', '«pending.has(key)»', 'false'),
  byTest(
    'writer',
    'late checkpoint',
    'a writer has a checkpoint before it sweeps',
    'writer',
    '«this.#checkpoints.commit < this.epoch»',
    'false',
  ),
  byTest('writer', 'another log', "another log's prefix is refused", 'fence', '«logId !== tenure.logId»', 'false'),
  byTest('writer', 'into a gap', 'no fence goes into a gap', 'fence', 'await «follower.findEnd()»', 'follower.poll()'),
  byTest(
    'writer',
    'the lease ends',
    'an outage does not count as silence',
    'follower',
    'is back.\n            «this.#resetSilence()»',
    'undefined',
  ),
  byTest(
    'writer',
    'arrives after',
    'a failed PUT brings the next sweep forward',
    'session',
    '«this.onLatePut?.()»',
    'undefined',
  ),
  byTest('formats', 'flipped bit', 'extents are checked', 'download', '«crc32(bytes) !== piece.crc»', 'false'),
  byTest(
    'scale',
    'still collect',
    'a closing checkpoint passes its garbage on',
    'writer',
    '«this.#collector.remaining()»',
    '[]',
  ),
]
