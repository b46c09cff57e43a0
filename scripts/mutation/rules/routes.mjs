// The rules of batched calls and of the routes to data threads.

import { foundIn } from './world-rule.mjs'

const ofClients = foundIn('programs/routes')
const ofNodes = foundIn('programs/node-routes')
const ofCalls = foundIn('programs/append-many')
const ofFollow = foundIn('programs/follow', 'follow: ')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const ROUTE_RULES = [
  ofClients('overtakes', 'routes: a partition changes its route with no call open', [
    'client/append-batching',
    '|| «mayOvertake»)',
    'false',
  ]),
  ofClients('never answers', 'routes: a port is used once it has greeted', [
    'net/routes',
    '«known?.port.link?.isReady !== true»',
    'known?.port.link === undefined',
  ]),
  ofClients('never answers', 'routes: a port has a time limit for its greeting', [
    'net/routes',
    '«link.isGreeted || link.close()»',
    'undefined',
  ]),
  ofClients('is a main port', 'routes: a port repeats the key', [
    'net/links',
    '&& «isSameKey(key, hello.key)»',
    'true',
  ]),
  ofClients('another node', 'routes: a port belongs to the node', ['net/links', '«hello.node === node» &&', 'true']),
  ofClients('is closed', 'routes: redials back off', [
    'net/routes',
    '«this.#options.machine.nowMs() >= port.dialAtMs»',
    'true',
  ]),
  ofClients('is closed', 'routes: there is one warning', ['net/routes', '«this.#warned.has(node)»', 'false']),
  ofClients('fallen silent', 'routes: a silent thread is left', [
    'net/routes',
    '«link.resetUnlessMoving()»',
    'undefined',
  ]),
  ofClients('ends when it is not', 'routes: an unused connection ends', [
    'net/routes',
    '«this.#checks - at >= IDLE_CHECKS»',
    'false',
  ]),
  ofClients('shares the progress', 'routes: held batches share progress', [
    'client/append-batching',
    '...«part.queue.held»]',
    '[]',
  ]),
  ofClients('those partitions alone', 'routes: only moved leaders are fetched', [
    'client/leader-cache',
    'if («!found»)',
    'true',
  ]),
  ofClients('leader that hangs', 'routes: a hung leader is left', [
    'client/append-batching',
    '«overdue.length > 0»',
    'false',
  ]),
  ofClients('names an old leader', 'routes: an older lease is ignored', [
    'client/leader-cache',
    '>= «(leader.lease ?? 0)»',
    '0',
  ]),
  ofClients('holds up no other', 'routes: each part is answered when it is done', [
    'net/calls/append-many',
    '«done.length === 1»',
    'false',
  ]),
  ofClients('holds up no other', 'routes: an answered part is not in flight', [
    'net/client-connections',
    '«partBytes + lengths[part]»',
    '0',
  ]),
  ofClients('without the key', "routes: a thread's client port wants the key", [
    'net/client-connections',
    '«!isSameKey(key, hello.key)»',
    'false',
  ]),
  ofNodes('without its key', "routes: a thread's raft port wants the key", [
    'net/links',
    '|| «isSameKey(key, hello.key)»',
    'true',
  ]),
  ofNodes('has left it', 'routes: a stale route is withdrawn', [
    'net/routes',
    '«this.#nodes.get(node)?.partitions.delete(partition)»',
    'undefined',
  ]),
  ofNodes('node is alive', "routes: a data thread is not its node's heartbeat", [
    'net/links',
    '«!isDataThread»',
    'true',
  ]),
  ofNodes('once a second', 'routes: an announcement is not repeated at once', [
    'net/routes',
    '«this.#told.has(partition)»',
    'false',
  ]),
  ofNodes('share one write', "routes: a turn's messages share a write", [
    'net/link',
    '«this.#writes.gather()»',
    'undefined',
  ]),
  ofCalls('rolled back', 'routes: an older node gets appendAll', [
    'client/append-batching',
    '«this.#withoutMany.add(connection)»',
    'undefined',
  ]),
  ofCalls('slow replication', 'routes: receipts cover appendMany', [
    'net/client-connections',
    '«this.#appends?.set(id, waiting)»',
    'undefined',
  ]),
  ofFollow('same process', 'a fetch waits for the answer in flight', [
    'log/forward/forwarding-loop',
    '«partition.askedFrom <= from»',
    'false',
  ]),
  ofFollow('stopped pulling', 'batches need a reader', [
    'log/forward/forwarding-loop',
    '«partition.credit > 0»',
    'true',
  ]),
  ofFollow('reader has started', 'a new reader drops the batches in flight', [
    'log/forward/forwarding-loop',
    'ends.batches !== undefined && «partition.drops === drops»',
    'true',
  ]),
  ofFollow('never answers', 'a read moves with the lease', [
    'client/open-reads',
    '«leader.holder !== read.node»',
    'false',
  ]),
]
