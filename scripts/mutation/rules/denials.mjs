// Mutation rules for when a client treats a secured cluster's denials as final.

import { foundIn } from './world-rule.mjs'

const denial = foundIn('applications/denials', 'denials: ')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const DENIAL_RULES = [
  denial("another cluster's token", 'failing to trust any node is final', [
    'client/node-connections',
    'throw «this.#denialOfAll()» ??',
    'undefined',
  ]),
  denial('one seed address', 'one untrusted seed address is not final', [
    'client/node-connections',
    '«this.#failures < this.#seeds.length»',
    'false',
  ]),
  denial('one leader', "a leader's refusal is final", [
    'client/leader-cache',
    '«this.#connections.isRefusedBy(leader.holder)»',
    'false',
  ]),
  denial('dropped the old secret', 'failing to trust a live leader is final', [
    'client/node-connections',
    '«await this.#isAlive(known)»',
    'false',
  ]),
  denial('dropped the old secret', 'failing to trust a leader that is down is not final', [
    'client/node-connections',
    '«node.isAlive» && node.host',
    'true',
  ]),
  denial('append has an unknown', 'a batch that was already sent has an unknown outcome', [
    'client/append-batching',
    "«isInDoubt && systemErrorCode(other) !== 'UNKNOWN_TOPIC'»",
    'false',
  ]),
  denial('sent before', 'a trim that was already sent has an unknown outcome', [
    'client/cluster-destination',
    '«isInDoubt && isDenial(error)»',
    'false',
  ]),
  denial('granting a right does', 'waiting readers are notified', [
    'log/forward/forwarding-loop',
    '«shared.deny(this.#denials.store(error))»',
    'undefined',
  ]),
  denial('refused while idle', 'a denied reader retries', [
    'log/read/reader',
    '«this.#followings[index].renew()»',
    'undefined',
  ]),
  denial("another group's commit", 'a denied commit is retried separately', [
    'log/groups/cursor-writer',
    'if («producer !== this.#producer» ||',
    'true',
  ]),
  denial('without writing a dead letter', 'a denial does not count as a delivery attempt', [
    'entities/routing/entity-subscription',
    'if («isDenial(error)»)',
    'false',
  ]),
  denial('a backup is refused', 'a backup requires rights to all topics', [
    'backup/cluster-backup',
    '«requireBackupRights(cluster)»',
    'undefined',
  ]),
]
