// Mutation rules for a process that outlives a shortened log, and for ends that apply to the time of a call.

import { foundIn } from './world-rule.mjs'

const shortened = foundIn('shared/shortened', 'losses: ')
const unnoticed = foundIn('shared/unnoticed-losses', 'losses: ')
const timeOfCall = foundIn('shared/time-of-call', 'ends: ')
const lateEnds = foundIn('shared/late-ends', 'ends: ')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const LOSS_RULES = [
  shortened('a group gets the new records', 'a new divergence counts as a loss', [
    'log/forward/loss-watch',
    '«shared.noteLoss(loss.offset)»',
    'undefined',
  ]),
  shortened('its late commit moves no cursor', 'a commit waits for the check of a new owner', [
    'log/forward/loss-watch',
    'return «this.#beforeCommit()»',
    'undefined',
  ]),
  shortened('its late commit moves no cursor', 'a cursor from before a loss is not committed', [
    'log/forward/protocol/losses',
    '«Math.floor(local / GENERATIONS) === losses»',
    'true',
  ]),
  shortened('an idempotent producer fails', "a producer's sequences end at a loss", [
    'log/forward/forwarded-lane',
    'if («this.#hasDiverged»)',
    'false',
  ]),
  shortened('a trim that is repeated', 'a trim is not repeated after a loss', [
    'log/forward/forwarding-loop',
    '«Promise.reject(staleTrimError(place.topic))»',
    'undefined',
  ]),
  shortened('a read past the loss fails', 'a reader does not continue past lost offsets', [
    'log/read/reader',
    'if («end > lostFrom»)',
    'false',
  ]),
  unnoticed('does not mask the commits', 'a grant is above a claimed generation', [
    'cursor/consumer-group',
    ' «assignment.skipGeneration(partition, generation)»',
    'undefined',
  ]),
  unnoticed('its late commit moves no cursor', 'a commit is repeated only after a check of its topic', [
    'log/groups/cursor-writer',
    '«checked.losses !== logLosses(memory)»',
    'false',
  ]),
  unnoticed("an idempotent producer's batch waits", 'a failed check holds back what depends on lost records', [
    'log/forward/loss-watch',
    'if («survivesLoss» && this.#isConnectedBy(topic.refusedAt))',
    'true',
  ]),
  foundIn('applications/entity-rescue', 'losses: ')('an idle shard notices', 'a cluster is asked about idle state', [
    'log/client/loss-listeners',
    'if («client.isInCluster» && !client.memory.hasStore)',
    'false',
  ]),
  timeOfCall('between the call and the first pull', 'they are fetched at the call', [
    'log/client/ends-at-call',
    '«void ask()»',
    'undefined',
  ]),
  timeOfCall('an append that overtakes it', 'they wait for later appends that are in flight', [
    'log/forward/forwarding-loop',
    '«lane.whenSettled(mark.number)»',
    'undefined',
  ]),
  timeOfCall('leaves it out', 'a read that stops at them waits too', [
    'log/forward/marked-appends',
    '«next > (known[partition] ?? 0)»',
    'false',
  ]),
  timeOfCall('in a stalled partition', 'a read does not wait if they have not moved', [
    'log/forward/marked-appends',
    '«next > (known[partition] ?? 0)»',
    'true',
  ]),
  timeOfCall('for room in a buffer', 'a read does not wait for a batch that was refused', [
    'log/forward/forwarded-lane',
    '«this.#doubts[0]?.attempts > 0»',
    'true',
  ]),
  lateEnds('has every record', 'merged marks do not shorten a read', [
    'log/forward/marked-appends',
    'isEarly = «isStart» &&',
    'true',
  ]),
]
