// The rules of balancing.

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
  planner('as many zones', 'even numbers cost no zone', [
    'balancing/planner',
    '&& «zoneMates(nodes, to, copies, item.node)» <=',
    '0',
  ]),
  planner('without zones', 'each topic is spread', ['balancing/spread', '|| «this.#evenTopics()»', 'false']),
  planner('passed along', 'leases are passed along', ['balancing/spread', '«areIndependent» && this', 'false']),
  planner('new topics', 'a new topic begins on the emptiest nodes', [
    'balancing/placement',
    '«total.replicasOf(id)»',
    '0',
  ]),
  planner('new topics', 'a new topic begins in several zones', [
    'balancing/placement',
    '«zoneMates(zones, id, copies)»',
    '0',
  ]),
  schedule('a new node', 'a node receives few replicas at a time', [
    'balancing/schedule',
    '«incoming.replicasOf(node)» <',
    '0',
  ]),
  schedule('number of leases', 'a node receives few leases at a time', [
    'balancing/schedule',
    '«incoming.leasesOf(to.holder)» <',
    '0',
  ]),
  schedule('briefly down', 'a restart moves nothing', ['balancing/schedule', '(«isHeld» && move.reason', 'false']),
  schedule('flapping', 'a flapping node holds up no others', [
    'balancing/node-watch',
    '&& «!isFlapping(node)»)',
    'true',
  ]),
  schedule('makes progress', 'a slow copy is not given up', [
    'balancing/schedule',
    '«synced > progress.synced» ||',
    'false',
  ]),
  schedule('has rotated', 'a rotation is not undone', ['balancing/schedule', '«canWait» ?', 'false']),
  story('restarts with a full lease', 'a failover from a full lease leads to a plan at once', [
    'balancing/schedule',
    '&& «!this.#isChanging(partition, chain.at(-2))»',
    'true',
  ]),
  schedule('does not move', 'a stalled move makes way', ['balancing/schedule', '«this.#stalled.has(key)» ||', 'false']),
  schedule('earlier version', 'no move is planned for an earlier version', [
    'balancing/schedule',
    '«leader?.canBalance === true»',
    'true',
  ]),
  leader(
    'appends go on',
    'a lease stays open until its move is near',
    ['replication/reassignment', '«synced < this.#round.end»', 'false'],
    ['replication/reassignment', '«synced >= log.next»', 'true'],
  ),
  leader('is full', 'a move keeps the number of complete replicas', [
    'replication/handover',
    '«[holder, ...added]»',
    '[holder]',
  ]),
  leader('another lease', 'a move counts in its lease only', [
    'replication/partition-leader',
    '«move.lease !== this.#lease.number»',
    'false',
  ]),
  leader('is off', 'a leader makes no move while it is off', [
    'replication/handover',
    '«nodes.get(node)?.isBalanced === true»',
    'true',
  ]),
  leader('lapses', 'a move lapses', ['replication/handover', '«move.hasLapsed»', 'false']),
  leader('has proposed', 'a proposed replica keeps its files', [
    'replication/partition-leader',
    '«this.#proposed.add(copy)»',
    '0',
  ]),
  leader('draining replica', 'a drain keeps to the limits', [
    'replication/handover',
    '= «nodes.get(node)?.isBalanced» ?',
    'false',
  ]),
  story('balancing off', 'a replacement is in another zone', [
    'replication/handover',
    '«zoneMates(nodes, id, [...staying, ...chosen])»',
    '0',
  ]),
  story('not given up', 'a replica that is being filled keeps its files', [
    'node/moved-replicas',
    '«!fed.includes(node)»',
    'true',
  ]),
  story('current one is down', 'files stay until all replicas are up', [
    'node/moved-replicas',
    '«neighbours.isAlive(copy)»',
    'true',
  ]),
  story('after a rescue', 'records that were given up stay', [
    'node/moved-replicas',
    '«givenUpFrom(chain, node)»,',
    'null',
  ]),
  story('joins', 'the watermark goes before the records', [
    'replication/storage/remove-replica',
    '«forgetWatermark(fs, log, watermark)»',
    '0',
  ]),
  story('is undone', 'the mark goes before the records', [
    'replication/storage/remove-replica',
    '«mark.lower(0)»',
    '0',
  ]),
]
