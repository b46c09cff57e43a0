import { type ActorRef, defineActor } from '@walrus-log/actors'
import { type NodeSettings, type RunningNode, runNode } from '../node/run-node.js'
import type { NodeLogLine } from './cluster-options.js'

/** A node on its own thread, so that it stays responsive while the application's threads are busy. */
export interface OwnNode {
  /** Resolves once the node serves clients. */
  start(): Promise<RunningNode['addresses']>
  /** Hands over the leases and stops the node, or aborts its start. */
  close(): Promise<void>
}

export interface NodeListener {
  log(line: NodeLogLine): void
  /** Reports whether the node accepts connections without TLS, at startup and after each change. */
  allowsPlain(isAllowed: boolean): void
}

export default defineActor<OwnNode, { settings: NodeSettings; listener: ActorRef<NodeListener> }>(
  ({ args: { settings, listener } }) => {
    const closing = new AbortController()
    let starting: Promise<RunningNode> | undefined
    const close = async (): Promise<void> => {
      closing.abort()
      await (await starting?.catch(() => undefined))?.close()
    }
    return {
      async start() {
        starting = runNode(
          settings,
          (message, level = 'info', event) => void listener.offer.log({ level, message, event }),
          closing.signal,
          (isAllowed) => void listener.offer.allowsPlain(isAllowed),
        )
        const node = await starting
        // Close quietly: the node has already logged why it was excluded, and the application continues to use the other nodes.
        node.excluded.catch(close).catch(() => {})
        return node.addresses
      },
      close,
    }
  },
  { reentrant: true },
)
