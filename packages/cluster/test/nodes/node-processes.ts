import { existsSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Remote } from '@walrus-log/core'
import { onTestFailed } from 'vitest'
import { thisMachine } from '#cluster/machine.js'
import { clusterAt } from '#cluster/net/calls/ask-cluster.js'
import type { ClusterStatus, NodeCalls } from '#cluster/net/calls/node-calls.js'
import type { Credentials, Rights } from '#cluster/security/access.js'
import { NO_RIGHTS } from '#cluster/security/rights.js'
import { caKeyOf, readSecrets } from '#cluster/security/secret.js'
import { createSecretFile } from '#cluster/security/secret-file.js'
import type { NodeMode } from '#cluster/security/status.js'
import { makeToken } from '#cluster/security/token.js'
import { tokenKeysOf } from '#cluster/security/token-entries.js'
import { readyPortsIn, serveWords } from '../../../../test/support/launch-node.js'
import { type CommandResult, type RunningCommand, startWalrus } from '../../../command/test/support/walrus-command.js'
import { storedValues } from '../../../core/test/support/stored-values.js'
import { waiting } from '../../../core/test/support/waiting.js'
import { reservePort } from '../support/ports.js'
import { type AtEnd, temporaryDirectory } from '../support/temporary.js'

export interface NodePlace {
  /** The parent of the node's folder. */
  dataDir: string
  clientPort: number
  raftPort: number
}

export interface StartNodeOptions {
  dataDir?: string
  join?: number
  env?: NodeJS.ProcessEnv
  /** Defaults to the ports of the node's last start, or to any free ports. */
  ports?: { clientPort: number; raftPort: number }
  /** The current Raft ports of other nodes. */
  peers?: number[]
  /** Additional flags for `walrus serve`. */
  flags?: string[]
  /** Defaults to the mode of this node's last start, or else to the mode set by `secured`. */
  security?: NodeMode
  /** The command's entry file, to run a different build. */
  commandFile?: string
}

/** Reserves a node's ports, so that no other test gets them. */
export async function freePorts(): Promise<{ clientPort: number; raftPort: number }> {
  return { clientPort: await reservePort(), raftPort: await reservePort() }
}

/** This timeout only guards against hangs. */
const WAIT_MS = 120_000
const LINES_SHOWN = 10

/** Polls until `poll` returns a result. `what` describes the condition in the timeout error. */
export async function until<Result>(what: string, poll: () => Promise<Result | undefined | false>): Promise<Result> {
  const endMs = Date.now() + WAIT_MS
  let error: unknown
  for (;;) {
    try {
      const result = await waiting(what, poll())
      if (result !== undefined && result !== false) return result
    } catch (caught) {
      error = caught
    }
    if (Date.now() > endMs) throw new Error(`timed out waiting until ${what}`, { cause: error })
    await sleep(50)
  }
}

/** The nodes of one cluster, each a `walrus serve` process on this host. */
export class NodeProcesses {
  readonly places = new Map<number, NodePlace>()
  readonly running = new Map<number, RunningCommand>()
  readonly #atEnd: AtEnd | undefined
  readonly #dir: string
  readonly #started: { id: number; at: string; command: RunningCommand }[] = []
  readonly #modes = new Map<number, NodeMode>()
  #mode: NodeMode = 'none'
  #secretFile: string | undefined

  constructor(atEnd?: AtEnd) {
    this.#atEnd = atEnd
    this.#dir = temporaryDirectory(atEnd)
    this.reportFailure()
  }

  /** Starts new nodes with the secret from now on. */
  secured(mode: NodeMode = 'tls-only'): this {
    this.#mode = mode
    return this
  }

  /** Created on first use, and shared by all nodes. */
  get secretFile(): string {
    if (this.#secretFile === undefined) {
      this.#secretFile = path.join(temporaryDirectory(this.#atEnd), 'secret')
      createSecretFile(this.#secretFile)
    }
    return this.#secretFile
  }

  /** Creates a token with only these rights. */
  async token(name: string, rights: Partial<Rights>, at: number = this.running.keys().next().value!): Promise<string> {
    const token = makeToken(name, caKeyOf(readSecrets(thisMachine.fs, this.secretFile)[0]))
    const created = { rights: { ...NO_RIGHTS, ...rights }, keys: tokenKeysOf(token), lifetimeMs: null, isAgain: false }
    await this.at(at).createToken(name, created)
    return token
  }

  /** Prints the nodes' stderr if the current test fails. */
  reportFailure(): void {
    onTestFailed(() => {
      for (const { id, at, command } of this.#started)
        console.error(`node ${id}, started at ${at}:\n${command.output.stderr}`)
    })
  }

  /** The last log lines of each running node. On Linux, also the kernel function in which its main thread waits. */
  describeRunning(): string[] {
    return [...this.running].flatMap(([id, { child, output }]) => {
      const file = `/proc/${child.pid}/wchan`
      const state = existsSync(file) ? readFileSync(file, 'utf8') : (child.exitCode ?? child.signalCode ?? 'running')
      return [`node ${id} (${state}):`, ...output.stderr.trimEnd().split('\n').slice(-LINES_SHOWN)]
    })
  }

  /** Starts a node, and resolves when clients can connect. */
  async start(id: number, options: StartNodeOptions = {}): Promise<NodePlace> {
    // Reserve the ports: one chosen by the system may be taken by the time the node restarts.
    const ports = options.ports ?? (this.places.has(id) ? undefined : await freePorts())
    return this.ready(id, this.spawn(id, { ...options, ...(ports && { ports }) }))
  }

  /** Waits until clients can connect to a node. */
  async ready(id: number, command: RunningCommand): Promise<NodePlace> {
    const ready = await until(`node ${id} is ready`, async () => {
      const ports = readyPortsIn(command.output.stdout)
      if (ports === undefined && command.child.exitCode !== null)
        return { refusal: `node ${id} ended: ${command.output.stderr}` }
      return ports && { ports }
    })
    if (ready.refusal !== undefined) throw new Error(ready.refusal)
    const place = { ...this.places.get(id)!, ...ready.ports }
    this.places.set(id, place)
    return place
  }

  /** Starts a node without waiting for it to become ready. */
  spawn(
    id: number,
    { dataDir, join, env, ports, peers = [], flags: extraFlags = [], security, commandFile }: StartNodeOptions = {},
  ): RunningCommand {
    const last = { clientPort: 0, raftPort: 0, dataDir: this.#dir, ...this.places.get(id) }
    const place = { ...last, ...(dataDir !== undefined && { dataDir }), ...ports }
    this.places.set(id, place)
    const joinPort = join === undefined ? undefined : this.places.get(join)!.raftPort
    const addresses = peers.flatMap((port) => ['--initial-peer', `127.0.0.1:${port}`])
    const mode = security ?? this.#modes.get(id) ?? this.#mode
    this.#modes.set(id, mode)
    const secret = mode === 'none' ? [] : ['--secret-file', this.secretFile]
    if (mode === 'allow-plain') secret.push('--allow-plain')
    const words = serveWords({ id, ...place, joinPort }, [...addresses, ...secret, ...extraFlags])
    const command = startWalrus(words, {
      env: {
        WALRUS_MAX_SEGMENT_ENTRIES: '150',
        WALRUS_MONITOR_CHECK_MS: '100',
        WALRUS_TEST_NODE: String(id),
        ...env,
      },
      atEnd: this.#atEnd,
      commandFile,
    })
    this.running.set(id, command)
    this.#started.push({ id, at: new Date().toISOString(), command })
    return command
  }

  /** Starts nodes 1 to `count`. */
  async startAll(count: number, options: StartNodeOptions = {}): Promise<void> {
    await this.start(1, options)
    const others = Array.from({ length: count - 1 }, (_, index) => index + 2)
    await Promise.all(others.map((id) => this.start(id, { ...options, join: 1 })))
  }

  /** Starts nodes 1 to `count` on the folders of a cluster that had other addresses. */
  async startMoved(count: number, dataDir: string): Promise<NodePlace[]> {
    const ports = await Promise.all(Array.from({ length: count }, freePorts))
    const peers = ports.map(({ raftPort }) => raftPort)
    return Promise.all(ports.map((own, index) => this.start(index + 1, { dataDir, ports: own, peers })))
  }

  /** The client addresses to pass to `Cluster.connect`. */
  addresses(): string[] {
    return [...this.places.values()].map(({ clientPort }) => `127.0.0.1:${clientPort}`)
  }

  async kill(...ids: number[]): Promise<void> {
    for (const id of ids) this.running.get(id)!.child.kill('SIGKILL')
    for (const id of ids) await this.#ended(id)
  }

  /** Stops nodes gracefully, with SIGTERM. */
  async stop(...ids: number[]): Promise<CommandResult[]> {
    for (const id of ids) this.running.get(id)!.child.kill('SIGTERM')
    return Promise.all(ids.map((id) => this.#ended(id)))
  }

  async #ended(id: number): Promise<CommandResult> {
    const result = await waiting(`node ${id} has ended`, this.running.get(id)!.ended)
    this.running.delete(id)
    return result
  }

  folderOf(id: number): string {
    return path.join(this.places.get(id)!.dataDir, `node-${id}`)
  }

  /** A client for node `id`. Uses the node's secret, if it has one, unless `credentials` are given. */
  at(id: number, credentials?: Credentials): Remote<NodeCalls> {
    const address = { host: '127.0.0.1', port: this.places.get(id)!.clientPort }
    const own = (this.#modes.get(id) ?? 'none') === 'none' ? undefined : { secretFile: this.secretFile }
    return clusterAt(address, undefined, undefined, undefined, credentials ?? own)
  }

  status(id: number): Promise<ClusterStatus> {
    return this.at(id).status()
  }

  /** Resolves to the leader of the topic's first partition, once node `at` reports that the leader is responding. */
  async holderOf(topic: string, at: number = this.running.keys().next().value!): Promise<number> {
    return until(`${topic} has a leader`, async () => {
      const { topics } = await this.status(at)
      const partition = topics.find(({ name }) => name === topic)?.partitions[0]
      return partition?.next === null ? undefined : partition?.holder
    })
  }

  /** Reads a topic's values from a node's own files. */
  async valuesAt(id: number, topic: string): Promise<string[]> {
    return storedValues(this.folderOf(id), topic)
  }
}
