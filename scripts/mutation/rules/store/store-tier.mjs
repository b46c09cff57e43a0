// Mutation rules for a cluster's object store.

import { foundIn } from '../world-rule.mjs'

const inTiered = foundIn('world/tiered', 'tier: ')
const inShortened = foundIn('world/tier-shortened', 'tier: ')
const inClones = foundIn('world/tier-copies', 'tier: ')
const OWNERSHIP = 'node/tier/ownership'
const UPLOADER = 'node/tier/uploader'
const TIER = 'node/tier/tier'

/** @type {import('../world-rule.mjs').WorldRule[]} */
export const STORE_TIER_RULES = [
  inTiered('during a store outage', 'replicas drop only what is stored', [
    UPLOADER,
    'const local = Math.min(«entry.next», ',
    'Infinity',
  ]),
  inTiered('old offsets are served', 'the partition begins where the metadata says', [
    'node/api/produce',
    '«tier.first(partition, next)»',
    'ends.first',
  ]),
  inTiered('old offsets are served', 'a data thread forwards cold reads', [
    'node/api/data',
    '«readEarlier === undefined»',
    'true',
  ]),
  inTiered('old offsets are served', 'a seek searches the bucket', [TIER, '«from >= end || !mayHave»', 'true']),
  inTiered('continues from the last', 'a rescue continues where the bucket ends', [
    'node/api/rescue',
    'trimmed, «stored.next»)',
    '0',
  ]),
  inShortened('only replica continues from', 'a shortened replica continues where the bucket ends', [
    'node/leases',
    '«lease.first < stored.next»',
    'false',
  ]),
  inTiered('continues from the last', "a replica starts over with the bucket's producers", [
    'replication/failover',
    'log.producers.states(), ...«stored»]',
    '[]',
  ]),
  inShortened('only replica waits until', "a replica waits for the bucket's producers", [
    'replication/replica',
    'if («startsOver» && ',
    'false',
  ]),
  inTiered('a rescue discards records', 'records discarded by a rescue are not stored', [
    UPLOADER,
    '«number > step.lease && first < entry.next»',
    'false',
  ]),
  inTiered('a sweep invalidates a pending upload', 'a sweep invalidates an upload in flight', [
    'node/tier/collector',
    'if («isWholeSweep» && ',
    'false',
  ]),
  inTiered('garbage collection spares', 'an object that can still be committed is not deleted', [
    'tier/tier-tasks',
    'isDead = «object.version < version»',
    'true',
  ]),
  inTiered('nothing is uploaded until', 'the tier waits for all members', [
    'node/tier/store-binding',
    '«entry.store === store.id»',
    'true',
  ]),
  inTiered('nothing is uploaded until', 'a node without the store is refused', [
    'node/membership/node-admission',
    '«store === active.id»',
    'true',
  ]),
  inTiered('trimming the only replica', 'a manual trim does not trim the bucket', [
    TIER,
    '«isLost && next > catalog.trimmed(partition)»',
    'false',
  ]),
  inTiered('old records on the disks', 'retention of local files waits for the bucket', [
    TIER,
    '«isLost || !mayBeYounger»',
    'true',
  ]),
  inTiered('a compacted topic', 'a tiered topic is not compacted', [
    'node/topics',
    '«local <= catalog.trimmed(partition)»',
    'true',
  ]),
  inClones('while the original is stopped', 'a node in a copied directory does not claim the store', [
    OWNERSHIP,
    'if («!isOriginal»)',
    'false',
  ]),
  inClones('a clone of the disks', 'only the highest claim is renewed', [OWNERSHIP, '«highest <= number»', 'true']),
  inClones('a takeover fences', 'ownership is checked before an upload', [
    UPLOADER,
    "«this.#ownership.require('uploads')»",
    'undefined',
  ]),
  inClones('deletes none of the new owner', 'ownership is checked before a deletion', [
    OWNERSHIP,
    "«this.require('deletions')»",
    'undefined',
  ]),
  inClones('an earlier release', "a first claim looks for another cluster's uploads", [
    OWNERSHIP,
    '«(await this.#hasForeignObjects())»',
    'false',
  ]),
  inTiered('error names the damaged', 'a block is verified', [
    'tier/object-cache',
    '«areBatches(region, first, next)»',
    'true',
  ]),
  inTiered(
    'a sweep invalidates a pending upload',
    'an upload commits only against the version that it started from',
    [UPLOADER, '«registers.versionOf(storedKey(partition)) === version»', 'true'],
    [UPLOADER, '[storedKey(partition), «version»]', 'metadata.registers.versionOf(storedKey(partition))'],
  ),
]
