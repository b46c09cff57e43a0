// Mutation rules for resetting, deleting and pausing groups.

import { foundIn } from './world-rule.mjs'

const inGroup = foundIn('@core/cursor/group-change', 'group admin: ')
const inAssignment = foundIn('@core/cursor/assignment', 'group admin: ')
const inCluster = foundIn('programs/group-admin', 'group admin: ')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const GROUP_ADMIN_RULES = [
  inGroup('fences a late commit', 'the next member continues from the new generation', [
    'cursor/consumer-group',
    '«this.#assignment = undefined»',
    'undefined',
  ]),
  inGroup('takes effect first', 'a claim waits until the change is written', [
    'cursor/consumer-group',
    'if («this.#isChanging»)',
    'false',
  ]),
  inGroup('is idempotent', 'an outdated change is refused', [
    'cursor/group-change',
    '«(known?.generation ?? null) !== generation»',
    'false',
  ]),
  inGroup('has no cursors', 'a reset does not create a group', [
    'cursor/group-change',
    '«existing.length === 0»',
    'false',
  ]),
  inGroup('omits a cursor', 'a change to a whole group must cover every cursor', [
    'cursor/group-change',
    'if («isWhole» &&',
    'false',
  ]),
  inCluster('has not reconnected yet', 'a new coordinator waits for earlier members', [
    'groups/coordinator',
    'if («!this.#knowsAllMembers»',
    'false',
  ]),
  inCluster('stays deleted', 'trimming the cursor log keeps the tombstones', [
    'cursor/cursor-store',
    'return «[...table.entries()]»',
    '[...table.entries()].filter((entry) => !entry.isDeleted)',
  ]),
  inCluster('under random faults', 'a paused group grants no partitions', [
    'cursor/consumer-group',
    'assignment.isPaused = «this.#isPaused»',
    'false',
  ]),
  inGroup('when the group is deleted', 'a deletion ends the pause', [
    'cursor/group-change',
    'return «isDeletion» &&',
    'false',
  ]),
  inAssignment('one owner at a time', 'a grant is newer than a reset made during a pause', [
    'cursor/rebalance',
    '«Math.max(known.skipped, generation)»',
    'known.skipped',
  ]),
  inGroup('only once all partitions', 'a reset during a pause waits for the members', [
    'cursor/consumer-group',
    '«!this.#assignment.isVacant»',
    'false',
  ]),
  inGroup('late retry', 'an outdated pause is refused', [
    'cursor/group-change',
    '«table.generationOf(pauseKey(change)) === generation»',
    'true',
  ]),
  inCluster('the cluster goes down', 'a durable pause is not reported as refused', [
    'log/groups/admin/group-admin',
    '«!isOutage(topic.client, error)»',
    'true',
  ]),
]
