import { isWalrusError, type Remote, remoteOf, WalrusError } from '@walrus-log/core'
import { type NodeMachine, thisMachine } from '../../machine.js'
import type { Credentials } from '../../security/access.js'
import { ClusterIdentity } from '../cluster-identity.js'
import type { Address } from '../link.js'
import { Links, type LinksOptions, reasonOf } from '../links.js'
import { OPENING } from '../wire/binary-protocol.js'
import { VERSIONS } from '../wire/messages.js'
import type { NodeCalls } from './node-calls.js'

const ASK_MS = 10_000
const GREETING_MS = 3000

/** Calls that change a node's membership. They continue even if the caller stops waiting. */
const CHANGES: { [Name in keyof NodeCalls]?: string } = {
  drain: 'drained',
  undoDrain: 'told to stay',
  remove: 'removed',
}

/** Calls a node at its client port with the binary protocol. Each call opens its own connection, and all must reach the same cluster. */
export function clusterAt(
  address: Address,
  machine: NodeMachine = thisMachine,
  timeoutMs = ASK_MS,
  identity: ClusterIdentity = new ClusterIdentity(),
  credentials?: Credentials,
): Remote<NodeCalls> {
  return remoteOf<NodeCalls>((name, args) =>
    ask(clientLinks(machine, identity, undefined, credentials), address, timeoutMs, name, args),
  )
}

/**
 * Rejects with `NOT_CONNECTED` if a node of another cluster answers at the address. The text protocol has no greeting, so its clients call
 * this before each connection. Other failures are left for that connection to report.
 */
export async function requireSameCluster(
  address: Address,
  identity: ClusterIdentity,
  machine: NodeMachine = thisMachine,
  credentials?: Credentials,
): Promise<void> {
  await clusterAt(address, machine, GREETING_MS, identity, credentials)
    .nodes()
    .catch(() => {})
  const mismatch = identity.mismatchAt([address])
  if (mismatch !== undefined) throw new WalrusError('NOT_CONNECTED', mismatch)
}

/** Outgoing links to client ports, for a command or a client. With `security` instead of `credentials`, they can call Raft ports. */
export function clientLinks(
  machine: NodeMachine,
  identity: Pick<ClusterIdentity, 'check'>,
  onUnreachable: LinksOptions['onUnreachable'] = () => {},
  credentials?: Credentials,
  security?: LinksOptions['security'],
): Links {
  return new Links({
    machine,
    credentials,
    security,
    hello: () => ({ ...VERSIONS, node: 0, generation: 0, disk: '', cluster: '' }),
    check: () => undefined,
    checkAddress: (hello, address) => identity.check(hello, address),
    onMessage: () => {},
    answer: () => Promise.reject(new Error('only nodes answer calls')),
    onRefused: () => {},
    onGone: () => {},
    onUnreachable,
    opening: OPENING,
  })
}

async function ask(
  links: Links,
  address: Address,
  timeoutMs: number,
  name: keyof NodeCalls,
  args: readonly unknown[],
): Promise<unknown> {
  try {
    const node = links.at(address, { timeoutMs, opening: OPENING })
    return await (node[name] as (...args: readonly unknown[]) => Promise<unknown>)(...args)
  } catch (error) {
    const change = CHANGES[name]
    if (change === undefined || !isWalrusError(error) || error.code !== 'ASK_TIMEOUT') throw error
    const message = `node ${args[0]} may still be ${change} (${reasonOf(error)}); check 'walrus cluster status', or repeat the command, which is safe`
    throw new WalrusError('UNKNOWN_OUTCOME', message, { cause: error })
  } finally {
    await links.close()
  }
}
