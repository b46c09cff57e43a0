import { ActorSystem, defineActor, inTraceOf, Walrus } from '@walrus-log/actors'
import { entryUrl } from '@walrus-log/actors/internal/runtime/entries.js'
import {
  FailureWarnings,
  isWalrusError,
  requireFilePermissions,
  requireFolderPermission,
  requireNetPermission,
  unlessAborted,
} from '@walrus-log/core'
import { isWildcard, nameOf } from '../net/addresses.js'
import { ClusterIdentity } from '../net/cluster-identity.js'
import type { Address } from '../net/wire/messages.js'
import type { ConnectOptions, JoinOptions, NodeLogLine } from './cluster-options.js'
import type { DestinationData } from './destination.js'
import { type FilledConnectOptions, fillConnectOptions, fillJoinOptions, seedsOf } from './fill-options.js'
import type { NodeListener } from './node.actor.js'

/** A cluster's log, together with the node that runs in this process. `close` stops both. */
export interface JoinedCluster extends Walrus {
  /** Where the node listens, as `HOST:PORT`. */
  readonly addresses: {
    /** The address to pass to `Cluster.connect`. */
    readonly client: string
    /** The address that other nodes pass as `join`. */
    readonly raft: string
    /** The address for Kafka clients, if the node has a `kafkaPort`. */
    readonly kafka?: string
  }
}

/** The implementation of the public `Cluster`, which index.ts declares and documents. */
export const Cluster = {
  async connect(addresses: readonly string[], options: ConnectOptions = {}): Promise<Walrus> {
    const filled = fillConnectOptions(options, process.env)
    return connect(seedsOf(addresses), filled)
  },

  async join(options: JoinOptions = {}): Promise<JoinedCluster> {
    const { connect: connecting, settings, onLog = warnings(settings.nodeId) } = fillJoinOptions(options, process.env)
    connecting.signal?.throwIfAborted()
    requireNetPermission('a node', 'options')
    requireFolderPermission(settings.dataDir, 'write', 'dataDir')
    requireFilePermissions(settings, ['secretFile', 'tlsCert', 'tlsKey', 'tlsClientCa'])
    // Validate the actor options before the node writes anything.
    await (await ActorSystem.start(connecting.actors)).close()
    const system = (await ActorSystem.startInternal({ polling: false })).ref()
    let closeNode = (): Promise<void> => system.close()
    const plainAllowed = new Int32Array(new SharedArrayBuffer(4))
    const allowsPlain = (isAllowed: boolean): void => void Atomics.store(plainAllowed, 0, Number(isAllowed))
    allowsPlain(settings.allowPlain === true)
    try {
      const listener = system.spawn(
        defineActor<NodeListener>(() => ({ log: onLog, allowsPlain })),
        { supervision: RESUME },
      )
      const node = await system.spawn<typeof import('./node.actor.js')>(entryUrl('node'), {
        args: { settings, listener },
        supervision: RESUME,
      })
      closeNode = () =>
        node.ask
          .with(NO_TIMEOUT)
          .close()
          .finally(() => system.close())
      // Start outside the caller's trace. Otherwise the node's listeners and timers would belong to that trace forever.
      const started = inTraceOf({ headers: null }, () => node.ask.with(NO_TIMEOUT).start())
      const { client, raft, kafka } = await unlessAborted(connecting.signal, started)
      const own = isWildcard(client.host) ? { ...client, host: client.host === '::' ? '::1' : '127.0.0.1' } : client
      const walrus = await connect([own], connecting, plainAllowed)
      const closeLog = walrus.close.bind(walrus)
      let closing: Promise<void> | undefined
      const close: Walrus['close'] = (given) => {
        closing ??= closeLog(given).finally(closeNode)
        return closing
      }
      const ofKafka = kafka && { kafka: nameOf({ host: own.host, port: kafka.port }) }
      return Object.assign(walrus, { addresses: { client: nameOf(own), raft: nameOf(raft), ...ofKafka }, close })
    } catch (error) {
      await closeNode().catch(() => {})
      // Unwrap the error, because the node's actor is an implementation detail.
      throw isWalrusError(error) && error.code === 'ACTOR_FAILED' && isWalrusError(error.cause) ? error.cause : error
    }
  },
}

const NO_TIMEOUT = { timeoutMs: Number.POSITIVE_INFINITY }
const RESUME = { onFailure: 'resume' } as const

function warnings(node: number): (line: NodeLogLine) => void {
  const failures = new FailureWarnings({ code: 'WALRUS_NODE' })
  return ({ level, message, event = 'start' }) => {
    if (level !== 'info') failures.warn(event, `node ${node}: ${message}`)
  }
}

async function connect(
  seeds: Address[],
  { signal, timeoutMs, credentials, ...options }: FilledConnectOptions,
  plainAllowed?: Int32Array,
): Promise<Walrus> {
  signal?.throwIfAborted()
  requireFilePermissions(credentials, ['tokenFile', 'secretFile'])
  const module = entryUrl('cluster-destination').href
  const data: DestinationData = { seeds, timeoutMs, identity: new ClusterIdentity().memory, credentials, plainAllowed }
  const walrus = await Walrus.open(undefined, {
    ...options,
    destination: { module, data, name: seeds.map(nameOf).join() },
  })
  try {
    await walrus.topics({ signal })
    return walrus
  } catch (error) {
    await walrus.close()
    throw error
  }
}
