// Mutation rules for batched calls and routes to data threads.

import { foundIn } from './world-rule.mjs'

const inClients = foundIn('programs/routes')
const inNodes = foundIn('programs/node-routes')
const inCalls = foundIn('programs/append-many')
const inFollow = foundIn('programs/follow', 'follow: ')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const ROUTE_RULES = [
  inClients('overtakes', 'routes: a partition changes its route only with no call in flight', [
    'client/append-batching',
    '|| «mayOvertake»)',
    'false',
  ]),
  inClients('never answers', 'routes: a port is used only after its greeting', [
    'net/routes',
    '«known?.port.link?.isReady !== true»',
    'known?.port.link === undefined',
  ]),
  inClients('never answers', 'routes: a port has a time limit for its greeting', [
    'net/routes',
    '«link.isGreeted || link.close()»',
    'undefined',
  ]),
  inClients('is a main port', 'routes: a port must echo the key', [
    'net/links',
    '&& «isSameKey(key, hello.key)»',
    'true',
  ]),
  inClients('another node', 'routes: a port must belong to the expected node', [
    'net/links',
    '«hello.node === node» &&',
    'true',
  ]),
  inClients('is closed', 'routes: redials back off', [
    'net/routes',
    '«this.#options.machine.nowMs() >= port.dialAtMs»',
    'true',
  ]),
  inClients('is closed', 'routes: a bad port causes only one warning', [
    'net/routes',
    '«this.#warned.has(node)»',
    'false',
  ]),
  inClients('a thread stops responding', 'routes: an unresponsive thread is abandoned', [
    'net/routes',
    '«link.resetUnlessMoving()»',
    'undefined',
  ]),
  inClients('closes when idle', 'routes: an idle connection is closed', [
    'net/routes',
    '«this.#checks - at >= IDLE_CHECKS»',
    'false',
  ]),
  inClients('during a route change', 'routes: held batches are credited with progress', [
    'client/append-batching',
    '...«part.queue.held»]',
    '[]',
  ]),
  inClients('only the affected partitions', 'routes: only leaders that moved are looked up', [
    'client/leader-cache',
    'if («!found»)',
    'true',
  ]),
  inClients('a hung leader', 'routes: a hung leader is abandoned', [
    'client/append-batching',
    '«overdue.length > 0»',
    'false',
  ]),
  inClients('reports a stale leader', 'routes: an older lease is ignored', [
    'client/leader-cache',
    '>= «(leader.lease ?? 0)»',
    '0',
  ]),
  inClients('does not block the other partitions', 'routes: each part is answered when it is done', [
    'net/calls/append-many',
    '«done.length === 1»',
    'false',
  ]),
  inClients('does not block the other partitions', 'routes: an answered part no longer counts as in flight', [
    'net/client-connections',
    '«partBytes + lengths[part]»',
    '0',
  ]),
  inClients('s port does not', "routes: a thread's client port requires the key", [
    'net/client-connections',
    '«!isSameKey(key, hello.key)»',
    'false',
  ]),
  inNodes('the replica leaves the thread', 'routes: a stale route is withdrawn', [
    'net/routes',
    '«this.#nodes.get(node)?.partitions.delete(partition)»',
    'undefined',
  ]),
  inNodes('node is alive', "routes: a data thread's messages do not count as heartbeats", [
    'net/links',
    '«!isDataThread»',
    'true',
  ]),
  inNodes('message of a turn', "routes: a turn's messages share a write", [
    'net/link',
    'isGatheredCall) «this.#writes.gather()»',
    'undefined',
  ]),
  inNodes('short messages of a callback', "routes: a turn's joined messages share a write", [
    'net/link',
    'write(frames); «this.#writes.gather()»',
    'undefined',
  ]),
  inCalls('slow replication', 'routes: receipts cover appendMany', [
    'net/client-connections',
    '«this.#appends?.set(id, waiting)»',
    'undefined',
  ]),
  inFollow('same process', 'a fetch waits for the reply in flight', [
    'log/forward/forwarding-loop',
    '«partition.askedFrom <= from»',
    'false',
  ]),
  inFollow('does not pull', 'batches are fetched only while a reader pulls', [
    'log/forward/forwarding-loop',
    '«partition.credit > 0»',
    'true',
  ]),
  inFollow('requested before it started', 'a new reader drops the batches in flight', [
    'log/forward/forwarding-loop',
    'ends.batches !== undefined && «partition.drops === drops»',
    'true',
  ]),
  inFollow('never answers', 'a read follows the lease to the next leader', [
    'client/open-reads',
    '«leader.holder !== read.node»',
    'false',
  ]),
]
