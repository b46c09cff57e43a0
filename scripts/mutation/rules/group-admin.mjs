// The rules of resetting, deleting and pausing groups.

import { foundIn } from './world-rule.mjs'

const ofGroup = foundIn('@core/cursor/group-change', 'group admin: ')
const ofAssignment = foundIn('@core/cursor/assignment', 'group admin: ')
const ofHost = foundIn('@actors/group/admin', 'group admin: ')
const ofCluster = foundIn('programs/group-admin', 'group admin: ')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const GROUP_ADMIN_RULES = [
  ofGroup('fences the late commit', 'a change has a new generation', [
    'cursor/group-change',
    '...cursor, generation: table.generationOf(key) + «1»',
    '0',
  ]),
  ofGroup('fences the late commit', 'the next member continues from that generation', [
    'cursor/consumer-group',
    '«this.#assignment = undefined»',
    'undefined',
  ]),
  ofGroup('began to join', 'members are counted in order with joins', [
    'cursor/consumer-group',
    'await log.catchUp();\n            «this.#requireChangeable(change)»',
    'undefined',
  ]),
  ofGroup('during its write', 'a claim waits for the write', [
    'cursor/consumer-group',
    'if («this.#isChanging»)',
    'false',
  ]),
  ofGroup('may be repeated', 'an outdated change is refused', [
    'cursor/group-change',
    '«(known?.generation ?? null) !== generation»',
    'false',
  ]),
  ofGroup('may be repeated', 'a repeated change succeeds', ['cursor/group-change', '&& «!isThere»', 'true']),
  ofGroup('has no cursors', 'a reset begins no group', ['cursor/group-change', '«existing.length === 0»', 'false']),
  ofGroup('leaves out a cursor', 'a whole change leaves out no cursor', [
    'cursor/group-change',
    'if («isWhole» &&',
    'false',
  ]),
  ofHost('is one batch', 'a change is one batch', ['log/groups/cursor-writer', 'of «isAtomic» ?', 'false']),
  ofCluster('has not reached it', 'a new coordinator waits for earlier members', [
    'groups/coordinator',
    'if («!this.#knowsAllMembers»',
    'false',
  ]),
  ofCluster('stays deleted', 'a shorter log keeps the tombstones', [
    'cursor/cursor-store',
    'return «[...table.entries()]»',
    '[...table.entries()].filter((entry) => !entry.isDeleted)',
  ]),
  ofCluster('earlier version', 'a deletion needs all nodes', ['groups/change-checks', '«!entry[ability]»', 'false']),
  ofCluster('whatever fails', 'a paused group grants nothing', [
    'cursor/consumer-group',
    'assignment.isPaused = «this.#isPaused»',
    'false',
  ]),
  ofGroup('ends with the deletion', 'a deletion ends the pause', [
    'cursor/group-change',
    'return «isDeletion» &&',
    'false',
  ]),
  ofAssignment('in one hand', 'a grant is newer than a reset in a pause', [
    'cursor/rebalance',
    '«Math.max(known.generation, generation)»',
    'known.generation',
  ]),
  ofGroup('only once all partitions', 'a reset in a pause waits for the members', [
    'cursor/consumer-group',
    '«!this.#assignment.isVacant»',
    'false',
  ]),
  ofGroup('late repeat', 'an outdated pause is refused', [
    'cursor/group-change',
    '«table.generationOf(pauseKey(change)) === generation»',
    'true',
  ]),
  ofCluster('cluster is lost', 'a durable pause is not reported as refused', [
    'log/groups/admin/group-admin',
    '«!isOutage(topic.client, error)»',
    'true',
  ]),
]
