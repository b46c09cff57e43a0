// Mutation rules for balancing replicas and leases.

import { foundIn } from './world-rule.mjs'

/** @param {string} file */
const rulesIn = (file) => foundIn(file, 'balancing: ')

const planner = rulesIn('balancing/planner')
const schedule = rulesIn('balancing/schedule')
const leader = rulesIn('replication/moves')
const story = rulesIn('world/balancing')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const BALANCING_RULES = [
  planner('as many zones', 'replicas leave a crowded zone', [
    'balancing/planner',
    '«matesOf(best) < matesOf(node)»',
    'false',
  ]),
  planner('as many zones', 'evening out replica counts does not reduce zone spread', [
    'balancing/planner',
    '&& «zoneMates(nodes, to, copies, item.node)» <=',
    '0',
  ]),
  planner('without zones', 'each topic is spread over the nodes', [
    'balancing/spread',
    '|| «this.#evenTopics()»',
    'false',
  ]),
  planner('intermediate node', 'leases move through an intermediate node', [
    'balancing/spread',
    '«areIndependent» && this',
    'false',
  ]),
  planner('new topics', 'a new topic is placed on the least loaded nodes', [
    'balancing/placement',
    '«total.replicasOf(id)»',
    '0',
  ]),
  planner('new topics', 'a new topic is placed in several zones', [
    'balancing/placement',
    '«zoneMates(zones, id, copies)»',
    '0',
  ]),
  schedule('a new node', 'incoming replicas are limited per node', [
    'balancing/schedule',
    '«incoming.replicasOf(node)» <',
    '0',
  ]),
  schedule('number of leases', 'incoming leases are limited per node', [
    'balancing/schedule',
    '«incoming.leasesOf(to.holder)» <',
    '0',
  ]),
  schedule('briefly down', 'a restart moves nothing', ['balancing/schedule', '(«isHeld» && move.reason', 'false']),
  schedule('flapping', 'a flapping node does not block other moves', [
    'balancing/node-watch',
    '&& «!isFlapping(node)»)',
    'true',
  ]),
  schedule('makes progress', 'a slow move that makes progress is not abandoned', [
    'balancing/schedule',
    '«synced > progress.synced» ||',
    'false',
  ]),
  story("lease's entry limit", 'a failover from a full lease triggers planning at once', [
    'balancing/schedule',
    '&& «!this.#isChanging(partition, chain.at(-2))»',
    'true',
  ]),
  schedule('a stalled lease move', 'a stalled move is set aside', [
    'balancing/schedule',
    '«this.#stalled.has(key)» ||',
    'false',
  ]),
  leader(
    'appends continue under the old lease',
    'a lease stays open until the new replica has nearly caught up',
    ['replication/reassignment', '«synced < this.#round.end»', 'false'],
    ['replication/reassignment', '«synced >= log.next»', 'true'],
  ),
  leader('when a full lease', 'a move preserves the number of caught-up replicas', [
    'replication/handover',
    '«[leader, ...added]»',
    '[leader]',
  ]),
  leader('another lease', 'a move applies only to the lease it was planned for', [
    'replication/partition-leader',
    '«move.lease !== this.#lease.number»',
    'false',
  ]),
  leader('is off', 'a leader makes no move while balancing is off', [
    'replication/handover',
    '«nodes.get(node)?.isBalanced === true»',
    'true',
  ]),
  leader('requested move expires', 'a move expires', ['replication/handover', '«move.hasLapsed»', 'false']),
  leader('move is canceled', 'a proposed replica keeps its files', [
    'replication/partition-leader',
    '«this.#proposed.add(replica)»',
    '0',
  ]),
  leader('draining replica', 'a drain respects the move limits', [
    'replication/handover',
    '= «nodes.get(node)?.isBalanced» ?',
    'false',
  ]),
  story('balancing off', 'a replacement replica is placed in another zone', [
    'replication/handover',
    '«zoneMates(nodes, id, [...staying, ...chosen])»',
    '0',
  ]),
  story('until its replacement has caught up', 'a replica that is catching up keeps its files', [
    'node/moved-replicas',
    '«!followers.includes(node)»',
    'true',
  ]),
  story('keeps its records while', 'files stay until all replicas are up', [
    'node/moved-replicas',
    '«peers.isAlive(copy)»',
    'true',
  ]),
  story('after a rescue', 'records that a rescue discarded are kept', [
    'node/moved-replicas',
    '«abandonedFrom(chain, node)»,',
    'null',
  ]),
  story('a joining node', 'the watermark is removed before the records', [
    'replication/storage/remove-replica',
    '«forgetWatermark(fs, log, watermark)»',
    '0',
  ]),
  story('is undone', 'the mark is lowered before the records are removed', [
    'replication/storage/remove-replica',
    '«mark.lower(0)»',
    '0',
  ]),
]
