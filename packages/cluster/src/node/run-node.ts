import { existsSync } from 'node:fs'
import path from 'node:path'
import { type ActorRef, ActorSystem, defineActor } from '@walrus-log/actors'
import { entryUrl } from '@walrus-log/actors/internal/runtime/entries.js'
import { logFlags, WalrusError } from '@walrus-log/core'
import { thisMachine } from '../machine.js'
import type { RefusalNotice } from '../net/access/refusals.js'
import type { Address } from '../net/wire/messages.js'
import { bothNames } from '../security/option-names.js'
import { ClusterNode } from './cluster-node.js'
import type { HealthSource } from './http/health.js'
import type { HttpThread } from './http/http.actor.js'
import { type LogLevel, levelOf, textOf } from './node-log.js'
import { checkThreadPorts, type FilledNodeOptions, hasSecret } from './options.js'
import { refuseIfExposed, startWarnings } from './security/node-secret.js'
import { NodeSecurity } from './security/node-security.js'
import { type SecurityState, stateSender } from './security/port-security.js'

/** A node's settings, under the names that `walrus serve` and `Cluster.join` use. */
export interface NodeSettings
  extends Omit<FilledNodeOptions, 'peers' | 'leaseEntriesMax' | 'leaseCheckMs' | 'onEvent' | 'signal'> {
  initialPeers: readonly Address[]
  leaseEntries: number
  checkMs: number
  httpPort?: number | undefined
  insecure?: boolean | undefined
}

const KAFKA_SETTINGS = ['kafkaAdvertise', 'kafkaAutoCreate', 'kafkaPartitions', 'kafkaOffsetsRetentionMs'] as const

export type RunningNode = Pick<ClusterNode, 'addresses' | 'excluded' | 'close'>

/**
 * Starts a node with its logging and HTTP server, and resolves once it serves clients. `onPlainAllowed` is told whether the node's links
 * may be plain, once before the promise resolves and again whenever that may have changed.
 */
export async function runNode(
  { initialPeers, leaseEntries, checkMs, httpPort, ...settings }: NodeSettings,
  log: (message: string, level?: LogLevel, event?: string) => void,
  signal: AbortSignal,
  onPlainAllowed: (isAllowed: boolean) => void = () => {},
): Promise<RunningNode> {
  checkThreadPorts({ ...settings, httpPort })
  const field = KAFKA_SETTINGS.find((name) => settings[name] !== undefined)
  if (field !== undefined && settings.kafkaPort === undefined) {
    const message = `${bothNames(field)} needs a port to listen on; add ${bothNames('kafkaPort')}`
    throw new WalrusError('INVALID_ARGUMENT', message, { field })
  }
  requireLocalDataDir(settings.dataDir)
  refuseIfExposed(settings)
  const options: FilledNodeOptions = {
    ...settings,
    peers: initialPeers,
    leaseEntriesMax: leaseEntries,
    leaseCheckMs: checkMs,
    onEvent: (event) => {
      if (event.type === 'joining' || event.type === 'majority') http?.waitsFor(textOf(event))
      log(textOf(event), levelOf(event), event.type)
    },
    signal,
  }
  const security = new NodeSecurity(thisMachine, options)
  security.addThreads({ secure: async ({ allowPlain }) => onPlainAllowed(allowPlain) })
  for (const warning of [...startWarnings(settings), ...unadoptedWarnings(settings)]) log(warning, 'warn')
  let http: Awaited<ReturnType<typeof openHttp>> | undefined
  try {
    if (httpPort !== undefined) {
      http = await openHttp(settings.clientHost, httpPort, security)
      log(
        hasSecret(settings)
          ? `health at http://${http.name}, metrics at https://${http.name}`
          : `health and metrics at http://${http.name}`,
      )
    }
    const node = await ClusterNode.join(options, thisMachine, undefined, security)
    http?.show(node)
    const { addresses, excluded } = node
    return { addresses, excluded, close: () => node.close().finally(() => http?.close()) }
  } catch (error) {
    security.close()
    await http?.close()
    throw error
  }
}

export function requireLocalDataDir(dataDir: string): void {
  if (!/^(s3:|[a-z][a-z0-9+.-]+:\/\/)/i.test(dataDir)) return
  const message =
    "a node's data directory must be on a local disk; name an object store with --store, or the option store"
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'dataDir' })
}

/** Warns if a new node's data directory has a log or backup that the operator may have meant to adopt. Sharing the directory is allowed. */
export function unadoptedWarnings({ dataDir, nodeId }: Pick<NodeSettings, 'dataDir' | 'nodeId'>): string[] {
  const [log, own] = [path.join(dataDir, 'default'), path.join(dataDir, `node-${nodeId}`)]
  // The trailing separator matches only a folder, because adoption leaves a file with the same name.
  if (existsSync(own) || !existsSync(`${log}${path.sep}`)) return []
  return [
    `this node starts empty, and does not serve the log in ${log}; to serve that log, stop the node, move ${own} away, and run 'walrus cluster adopt --node-id ${nodeId} ${logFlags(log)}'`,
  ]
}

/** Starts the HTTP server early, so that it answers while the node is still joining its cluster. */
async function openHttp(host: string, port: number, security: NodeSecurity) {
  let node: ClusterNode | undefined
  let obstacle = 'this node is starting'
  const system = await ActorSystem.startInternal({ polling: false })
  const examined = defineActor<HealthSource>(
    () => ({
      examine: async () => ({ isWell: node?.isWell ?? true, obstacle: node === undefined ? obstacle : node.obstacle }),
      measure: async () => node?.measure((await thread.ask.report()).refusals) ?? [],
    }),
    { reentrant: true },
  )
  const supervision = { onFailure: 'resume' } as const
  const log = defineActor<{ refused(notice: RefusalNotice): void }>(() => ({ refused: security.onRefusal }))
  let thread: ActorRef<HttpThread>
  let name: string
  try {
    thread = await system.spawn<typeof import('./http/http.actor.js')>(entryUrl('node-http'), {
      args: { node: system.spawn(examined, { supervision }), log: system.spawn(log, { supervision }) },
      supervision,
    })
    const patient = thread.ask.with({ timeoutMs: Number.POSITIVE_INFINITY })
    const send = ({ tls, access }: SecurityState) => tls && patient.secure({ tls, access })
    security.addThreads({ secure: stateSender(thisMachine, send) })
    await send(security.state)
    name = await patient.listen(host, port)
  } catch (error) {
    await system.close()
    throw (error as Error).cause ?? error
  }
  return {
    name,
    close: () => system.close(),
    waitsFor(reason: string): void {
      obstacle = `this node is starting: ${reason}`
    },
    show(started: ClusterNode): void {
      node = started
    },
  }
}
