import { isWalrusError, type Remote, remoteOf, WalrusError } from '@walrus-log/core'
import { type NodeMachine, thisMachine } from '../machine.js'
import { OPENING } from './frame.js'
import type { Address } from './link.js'
import { Links, reasonOf } from './links.js'
import { VERSIONS } from './messages.js'
import type { NodeCalls } from './node-calls.js'

const ASK_MS = 10_000

/** Calls that change a node's part in the cluster. Each goes on where nobody waits for its answer any more. */
const CHANGES: { [Name in keyof NodeCalls]?: string } = {
  drain: 'drained',
  undoDrain: 'told to stay',
  remove: 'removed',
}

/** Any node, at its client port, in the protocol that nodes speak. */
export function clusterAt(address: Address, machine: NodeMachine = thisMachine, timeoutMs = ASK_MS): Remote<NodeCalls> {
  return remoteOf<NodeCalls>((name, args) => ask(machine, address, timeoutMs, name, args))
}

/** For a command or a program: it only asks, and at the nodes' client ports. */
export function askingLinks(machine: NodeMachine): Links {
  return new Links({
    machine,
    hello: () => ({ ...VERSIONS, node: 0, generation: 0, disk: '', cluster: '' }),
    check: () => undefined,
    onMessage: () => {},
    answer: () => Promise.reject(new Error('only nodes answer calls')),
    onRefused: () => {},
    onGone: () => {},
    opening: OPENING,
  })
}

async function ask(
  machine: NodeMachine,
  address: Address,
  timeoutMs: number,
  name: keyof NodeCalls,
  args: readonly unknown[],
): Promise<unknown> {
  const links = askingLinks(machine)
  try {
    const node = links.at(address, { timeoutMs, opening: OPENING })
    return await (node[name] as (...args: readonly unknown[]) => Promise<unknown>)(...args)
  } catch (error) {
    const change = CHANGES[name]
    if (change === undefined || !isWalrusError(error) || error.code !== 'ASK_TIMEOUT') throw error
    const message = `node ${args[0]} may still be ${change} (${reasonOf(error)}); look with 'walrus cluster status', or ask again, which does no harm`
    throw new WalrusError('UNKNOWN_OUTCOME', message, { cause: error })
  } finally {
    await links.close()
  }
}
