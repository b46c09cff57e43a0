// The rules by which a client treats a secured cluster's refusals as final.

import { foundIn } from './world-rule.mjs'

const denial = foundIn('applications/denials', 'denials: ')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const DENIAL_RULES = [
  denial('another cluster', 'an untrusted cluster is final', [
    'client/node-connections',
    'throw «this.#denialOfAll()» ??',
    'undefined',
  ]),
  denial('a stranger', 'one untrusted address is not final', [
    'client/node-connections',
    '«this.#failures < this.#seeds.length»',
    'false',
  ]),
  denial('one leader', "a leader's refusal is final", [
    'client/leader-cache',
    '«this.#connections.isRefusedBy(leader.holder)»',
    'false',
  ]),
  denial('dropped the old secret', 'an untrusted leader that is alive is final', [
    'client/node-connections',
    '«await this.#isAlive(known)»',
    'false',
  ]),
  denial('dropped the old secret', 'an untrusted leader that is down is not final', [
    'client/node-connections',
    '«node.isAlive» && node.host',
    'true',
  ]),
  denial('a forbidden append', 'a denied batch is not sent again', [
    'log/forward/forwarded-lane',
    '«isDenial(error) && batch === this.#sent[0]»',
    'false',
  ]),
  denial('search for its leader', 'a batch that was sent stays in doubt', [
    'client/append-batching',
    '«isInDoubt && isDenial(other)»',
    'false',
  ]),
  denial('sent before', 'a trim that was sent stays in doubt', [
    'client/cluster-destination',
    '«isInDoubt && isDenial(error)»',
    'false',
  ]),
  denial('a revocation ends all', 'waiting readers are told', [
    'log/forward/forwarding-loop',
    '«shared.deny(this.#denials.store(error))»',
    'undefined',
  ]),
  denial('did not wait', 'a reader asks again', [
    'log/read/reader',
    '«this.#client.follow(this.#places[index])»',
    'undefined',
  ]),
  denial("another group's commit", 'a forbidden commit is repeated alone', [
    'log/groups/cursor-writer',
    '«producer !== this.#producer»',
    'true',
  ]),
  denial('makes no dead letter', 'a denial is no try of a record', [
    'entities/routing/entity-subscription',
    'if («isDenial(error)»)',
    'false',
  ]),
  denial('a backup is refused', 'a backup sees all topics', [
    'backup/cluster-backup',
    '«requireBackupRights(cluster)»',
    'undefined',
  ]),
]
