// Mutation rules for the object store's commit protocol.

import { inTest, rule } from '../world-rule.mjs'

/** @typedef {import('../world-rule.mjs').WorldRule} WorldRule */

/** A rule checked by seeds of the store simulation. @param {string} name @param {string} file @param {string} place @param {string} instead @returns {WorldRule} */
const bySeeds = (name, file, place, instead) => ({
  ...rule(`bucket: ${name}`, [`@store/protocol/${file}`, place, instead]),
  story: 'store',
})

/** @param {string} file @param {string} test @param {Parameters<typeof bySeeds>} args */
const byTest = (file, test, ...args) => inTest(`@store/protocol/${file}`, test, bySeeds(...args))

/** @type {WorldRule[]} */
export const STORE_PROTOCOL_RULES = [
  bySeeds(
    'uploads finish before their commit',
    'uploads',
    'await «this.#session.put(key, parts)»',
    'void this.#session.put(key, parts).catch(() => {})',
  ),
  bySeeds('a commit is a conditional PUT', 'writer', 'parts, «true»))', 'false'),
  bySeeds('only one commit is in flight', 'writer', '#commits = «inOrder()»', '((action) => action())'),
  bySeeds('a writer recognizes its own commit', 'writer', 'return «found.commit.writer === writer»', 'false'),
  bySeeds(
    "a writer is fenced by another writer's commit",
    'writer',
    'return found.commit.writer === «writer»',
    'found.commit.writer',
  ),
  bySeeds('a fence is never deleted', 'collector', '«!fences.has(parsed.commit)»', 'true'),
  byTest(
    'pauses',
    'writer writes a second',
    'a new writer checks for a later checkpoint',
    'fence',
    "«(await bucket.newest('checkpoints/')) >= number»",
    'false',
  ),
  bySeeds('a new writer retries a fence that lost the race', 'fence', "«outcome === 'exists'» &&", 'false'),
  bySeeds(
    'a follower that has paused loads the newest checkpoint',
    'follower',
    '«this.clock.nowMs() - this.#listedMs >= tenure.graceMs / 2»',
    'false',
  ),
  byTest(
    'pauses',
    'pauses during a poll',
    'a follower notices a pause during a poll',
    'follower',
    'while («this.#manifest.commit > 0» &&',
    'false',
  ),
  byTest(
    'pauses',
    'follower whose clock has',
    'a follower verifies a fence before following it',
    'follower',
    'if («hasFence» &&',
    'false',
  ),
  bySeeds('a standby waits for the lease', 'writer', '«follower.leaseLeftMs === 0»', 'true'),
  bySeeds(
    'keys include the epoch',
    'uploads',
    'const { epoch } = «this.#session»;\n        const serial',
    '{ epoch: 1 }',
  ),
  bySeeds('keys include a counter', 'session', 'return «this.#serial++»', '0'),
  bySeeds('a file is identified by its id', 'writer', '«named?.id === file.id»', 'true'),
  bySeeds('garbage has a grace period', 'collector', 'clock.nowMs() - «this.#graceMs»', '0'),
  bySeeds('referenced objects are not collected', 'collector', '|| «isReferenced(key)»)', 'false'),
  bySeeds('the newest checkpoint is not collected', 'collector', '«checkpointKeys.has(key)»', 'false'),
  bySeeds(
    'commits after the newest checkpoint are not collected',
    'collector',
    '«parsed.commit > checkpointed»',
    'false',
  ),
  byTest(
    'pauses',
    'unaware of being fenced',
    'objects of a later epoch are not collected',
    'collector',
    '«parsed.epoch <= epoch»',
    'true',
  ),
  bySeeds("a crashed writer's uploads are collected", 'writer', '«this.#collector.sweepIfDue()»', 'undefined'),
  bySeeds('the grace period begins at the last reference', 'writer', '«this.#releaseExtents(old)»;', 'undefined'),
  byTest(
    'pauses',
    'replaced in the meantime',
    'a move is dropped if its file was replaced',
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
    'are limited in number',
    'a writer checks for a later checkpoint after a pause',
    'writer',
    '(«hasPaused» &&',
    'false',
  ),
  byTest(
    'writer',
    'commit is stalled',
    'pending uploads are not collected',
    'collector',
    '«pending.has(key)»',
    'false',
  ),
  byTest(
    'writer',
    'checkpoint that arrives late',
    'a writer writes a checkpoint before it sweeps',
    'writer',
    '«this.#checkpoints.commit < this.epoch»',
    'false',
  ),
  byTest('writer', 'another log', "another log's prefix is refused", 'fence', '«logId !== tenure.logId»', 'false'),
  byTest(
    'writer',
    'into a gap',
    'a fence is never written into a gap',
    'fence',
    'await «follower.findEnd()»',
    'follower.poll()',
  ),
  byTest(
    'writer',
    'the lease ends',
    'a store outage does not count toward lease expiry',
    'follower',
    '«this.#resetSilence()»; throw error',
    'undefined',
  ),
  byTest(
    'writer',
    'object that is recreated',
    'a failed PUT brings the next sweep forward',
    'session',
    '«this.onLatePut?.()»',
    'undefined',
  ),
  byTest(
    'formats',
    'flipped bit',
    'extent checksums are verified',
    'download',
    '«crc32(bytes) !== piece.crc»',
    'false',
  ),
  byTest(
    'scale',
    'runs for less than the grace period',
    'the closing checkpoint lists uncollected garbage for the next writer',
    'writer',
    '«this.#collector.remaining()»',
    '[]',
  ),
]
