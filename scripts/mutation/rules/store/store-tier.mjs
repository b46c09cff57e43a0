// The rules of a cluster's object store.

import { foundIn } from '../world-rule.mjs'

const story = foundIn('world/tiered', 'tier: ')
const shortened = foundIn('world/tier-shortened', 'tier: ')
const copies = foundIn('world/tier-copies', 'tier: ')
const OWNERSHIP = 'node/tier/ownership'
const UPLOADER = 'node/tier/uploader'
const TIER = 'node/tier/tier'

/** @type {import('../world-rule.mjs').WorldRule[]} */
export const STORE_TIER_RULES = [
  story('in an outage', 'replicas drop only what is stored', [
    UPLOADER,
    'const local = Math.min(«entry.next», ',
    'Infinity',
  ]),
  story('old offsets are served', 'the partition begins where the metadata says', [
    'node/api/produce',
    '«tier.first(partition, ends.next)»',
    'ends.first',
  ]),
  story('old offsets are served', 'a data thread passes cold reads on', [
    'node/api/data',
    '«readEarlier === undefined»',
    'true',
  ]),
  story('old offsets are served', 'a seek looks into the bucket', [TIER, '«from >= end || !mayHave»', 'true']),
  story('an upload that ends late', 'a lost upload is deleted', [
    UPLOADER,
    'collect(storedPartition(this.#parts, partition), «objects»)',
    '[]',
  ]),
  story('a rescue continues', 'a rescue continues where the bucket ends', [
    'node/api/rescue',
    'trimmed, «stored.next»)',
    '0',
  ]),
  shortened('continues where the bucket ends', 'a shortened replica continues where the bucket ends', [
    'node/dispatch',
    '«lease.first < stored.next»',
    'false',
  ]),
  story('a rescue continues', "a replica starts over with the bucket's producers", [
    'replication/failover',
    'log.producers.states(), ...«stored»]',
    '[]',
  ]),
  shortened('waits for the bucket', "a replica waits for the bucket's producers", [
    'replication/replica',
    'if («startsOver» && ',
    'false',
  ]),
  story('cannot rebuild its producers', 'a failure that persists is reported', [
    UPLOADER,
    '«++led.passingFailures === PASSING_FAILURES_MAX»',
    'false',
  ]),
  story('a rescue gives up', 'records that a rescue gave up are not stored', [
    UPLOADER,
    '«number > step.lease && first < entry.next»',
    'false',
  ]),
  story('a sweep rules an upload out', 'a sweep rules an upload out', [
    'node/tier/collector',
    'if («isWholeSweep» && ',
    'false',
  ]),
  story('the collector spares', 'an object that the metadata can still take is not deleted', [
    'tier/tier-tasks',
    'isDead = «object.version < version»',
    'true',
  ]),
  story('nothing is uploaded until', 'the tier waits for all members', [
    'node/tier/store-binding',
    '«entry.store === store.id»',
    'true',
  ]),
  story('nothing is uploaded until', 'a node without the store is refused', [
    'node/membership/node-admission',
    '«store === active.id»',
    'true',
  ]),
  story('a trim by hand', 'a trim by hand does not trim the bucket', [
    TIER,
    '«isLost && next > catalog.trimmed(partition)»',
    'false',
  ]),
  story('old records on the disks', 'retention by the files waits for the bucket', [
    TIER,
    '«isLost || !mayBeYounger»',
    'true',
  ]),
  story('a compacted topic', 'a tiered topic is not compacted', [
    'node/topics',
    '«local <= catalog.trimmed(partition)»',
    'true',
  ]),
  story('reads that wait', 'cold reads are bounded', [TIER, '«this.#coldReads >= COLD_READS_MAX»', 'false']),
  copies('while the original is stopped', 'a node on a copied folder makes no claim', [
    OWNERSHIP,
    'if («!isOriginal»)',
    'false',
  ]),
  copies('a clone of the disks', 'only the highest claim is renewed', [OWNERSHIP, '«highest <= number»', 'true']),
  copies('a takeover fences', 'an upload follows a check', [
    UPLOADER,
    "«this.#ownership.require('uploads')»",
    'undefined',
  ]),
  copies('deletes nothing of the new owner', 'a deletion follows a check', [
    OWNERSHIP,
    "«this.require('deletions')»",
    'undefined',
  ]),
  copies('an earlier release', "a first claim looks for another cluster's uploads", [
    OWNERSHIP,
    '«(await this.#hasForeignObjects())»',
    'false',
  ]),
  story('a damaged object', 'a block is verified', ['tier/object-cache', '«areBatches(region, first, next)»', 'true']),
  story(
    'a sweep rules an upload out',
    'an upload counts only for the version that it began with',
    [UPLOADER, '«registers.versionOf(storedKey(partition)) === version»', 'true'],
    [UPLOADER, '[storedKey(partition), «version»]', 'metadata.registers.versionOf(storedKey(partition))'],
  ),
]
