// Starts and operates nodes with the commands from the manual. Only the addresses are replaced, with ports that the test has reserved.

import fs from 'node:fs'
import { loadState } from '@walrus-log/core'
import { describe, expect } from 'vitest'
import type { ClusterState } from 'walrus-log'
import { thisMachine } from '#cluster/machine.js'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { reservePort } from '../../packages/cluster/test/support/ports.js'
import type { ClusterHealth } from '../../packages/command/dist/cluster/cluster-health.js'
import type { CommandResult, RunningCommand } from '../../packages/command/test/support/walrus-command.js'
import { section } from './pages.js'
import { type Application, chain, type Procedure, type Site } from './site.js'
import { PATIENCE_MS } from './workload.js'

export interface Variant {
  name: string
  hasStore: boolean
  hasSecret: boolean
}

export const PLAIN: Variant = { name: 'a plain cluster', hasStore: false, hasSecret: false }
export const SECURED: Variant = { name: 'a cluster with a secret', hasStore: false, hasSecret: true }
export const TIERED: Variant = { name: 'a cluster with a store and a secret', hasStore: true, hasSecret: true }

export const STORE = 's3://bucket/cluster'

const [CREATE, ...FIRST_NODES] = section('cluster.md', 'Start three nodes').blockCommands
const FIRST_TOKEN = section('security.md', 'Give each application a token').command(
  'walrus token create billing --consume',
)

/** The manual's command line for one of the first three nodes, or a similar line for any other node. */
export const serveLine = (id: number): string =>
  FIRST_NODES[id - 1] ?? FIRST_NODES[2].replace(/(--node-id |disk|600|808)3/g, `$1${id}`)

export class Nodes {
  readonly running = new Map<number, RunningCommand>()
  /** The command line with which each node was last started. */
  readonly lines = new Map<number, string>()
  /** Maps the manual's ports to real ones. Node N uses 600N for peers and 808N for clients. */
  readonly #ports = new Map<string, number>()
  #application: Application | undefined
  #tokenFile = 'billing.token'

  constructor(
    readonly site: Site,
    readonly variant: Variant,
    public store = STORE,
  ) {}

  /** Starts three nodes, and runs the first round of the workload. */
  static async create(site: Site, variant: Variant): Promise<Nodes> {
    const nodes = new Nodes(site, variant)
    await nodes.prepare()
    await nodes.start(1, 2, 3)
    await nodes.createToken()
    const application = await nodes.application()
    await application.call('create', variant.hasStore)
    await application.work()
    if (variant.hasStore) await nodes.untilUploaded(5000)
    return nodes
  }

  /** Runs the commands that precede a cluster's first start. */
  async prepare(): Promise<void> {
    if (this.variant.hasSecret) await this.site.run('walrus secret create ./secret')
    await this.site.run(CREATE)
  }

  /** Each node has its own copy of the secret, `secretN`. The operator's is `secret`. */
  async spawn(
    id: number,
    line = this.lines.get(id) ?? serveLine(id),
    env?: NodeJS.ProcessEnv,
  ): Promise<RunningCommand> {
    const { hasStore, hasSecret } = this.variant
    if (hasSecret && !this.lines.has(id)) this.site.shell(`cp -p secret secret${id}`)
    this.lines.set(id, line)
    const flags = ['--threads 1']
    if (!line.includes('--raft-port')) flags.push(`--raft-port 600${id} --client-port 808${id}`)
    if (hasStore) flags.push(`--store ${this.store}`)
    if (hasSecret) flags.push(`--secret-file secret${id}`)
    const command = this.site.start(await this.#withPorts(`${line} ${flags.join(' ')}`), env)
    this.running.set(id, command)
    void command.ended.then(() => this.running.get(id) === command && this.running.delete(id))
    return command
  }

  /** Starts nodes as they were last started, and waits until all are ready. */
  async start(...ids: number[]): Promise<void> {
    const commands: RunningCommand[] = []
    for (const id of ids) commands.push(await this.spawn(id))
    await Promise.all(commands.map(ready))
  }

  async serve(id: number, line: string): Promise<void> {
    await ready(await this.spawn(id, line))
  }

  /** Expects the node to exit without becoming ready. Returns its error output. */
  async expectRefused(id: number, line = this.lines.get(id)!, env?: NodeJS.ProcessEnv): Promise<string> {
    const before = this.lines.get(id) ?? line
    const command = await this.spawn(id, line, env)
    this.lines.set(id, before)
    await until(`node ${id} exits`, async () => command.child.exitCode !== null || command.output.stdout !== '')
    expect(command.output.stdout, command.output.stderr).toBe('')
    const { code, stderr } = await command.ended
    expect(code, stderr).not.toBe(0)
    return stderr
  }

  async stop(...ids: number[]): Promise<void> {
    for (const { code, stderr } of await this.#signal('SIGTERM', ids)) expect(code, stderr).toBe(0)
  }

  async kill(...ids: number[]): Promise<void> {
    await this.#signal('SIGKILL', ids)
  }

  /** Kills the application and the nodes, and removes their directories. */
  async destroy(): Promise<void> {
    await this.stopApplication('kill')
    await this.kill(...this.running.keys())
    for (const id of this.lines.keys()) this.site.shell(`rm -r ${this.folderOf(id).split('/')[0]}`)
  }

  raftAddress(id: number): string {
    return `127.0.0.1:${this.#ports.get(`600${id}`)}`
  }

  /** Makes every node use new ports from its next start. */
  changeAddresses(): void {
    this.#ports.clear()
  }

  /** The client addresses of the running nodes. */
  addresses(): string[] {
    expect(this.running.size).toBeGreaterThan(0)
    return [...this.running.keys()].map((id) => `127.0.0.1:${this.#ports.get(`808${id}`)}`)
  }

  /** Adds the flags that the manual requires for every command, and a longer timeout for busy machines. */
  complete(line: string): string {
    const flags = [`--cluster ${this.addresses()[0]}`]
    if (this.variant.hasSecret && !line.includes('--token-file')) flags.push('--secret-file ./secret')
    if (!/^walrus cluster (status|rebalance)/.test(line)) flags.push(`--timeout ${PATIENCE_MS / 1000}`)
    return `${line.replace(/ --(cluster|secret-file|timeout) \S+/g, '')} ${flags.join(' ')}`
  }

  run(line: string, code: number | null = 0, env?: NodeJS.ProcessEnv): Promise<CommandResult> {
    return this.site.run(this.complete(line), code, env)
  }

  async wait(): Promise<void> {
    await this.run('walrus cluster wait')
  }

  async status(): Promise<Omit<ClusterHealth, 'topics'> & Pick<ClusterState, 'topics'>> {
    return JSON.parse((await this.site.attempt(this.complete('walrus cluster status --json'))).stdout)
  }

  async createToken(): Promise<void> {
    if (!this.variant.hasSecret) return
    // A second cluster on the same site must not overwrite the first cluster's token file.
    if (fs.existsSync(this.site.path(this.#tokenFile))) this.#tokenFile = 'restored.token'
    await this.run(FIRST_TOKEN.replace('billing.token', this.#tokenFile))
    await this.run("walrus token grant billing --admin '*' --group '*'")
  }

  /** Returns the application, which keeps running across procedures unless a procedure stops it. */
  async application(): Promise<Application> {
    const env = this.variant.hasSecret ? { WALRUS_TOKEN_FILE: this.#tokenFile } : {}
    this.#application ??= await this.site.application({ addresses: this.addresses() }, env)
    return this.#application
  }

  async stopApplication(how: 'stop' | 'kill' = 'stop'): Promise<void> {
    await this.#application?.[how]()
    this.#application = undefined
  }

  /** Runs a round of the workload, and waits until every replica has the new records. Returns a copy of the ledger. */
  async work(): ReturnType<Application['work']> {
    const ledger = await (await this.application()).work()
    await this.wait()
    return ledger
  }

  /** Expects that all nodes and replicas are up, and that the application reads exactly the acknowledged data. */
  async expectIntact(): Promise<void> {
    await this.wait()
    await (await this.application()).expectIntact()
  }

  /** A node's directory, relative to the site. */
  folderOf(id: number): string {
    return `${/--data-dir (\S+)/.exec(this.lines.get(id)!)![1]}/node-${id}`
  }

  firstTripOn(id: number): number {
    return loadState(thisMachine.fs, this.site.path(this.folderOf(id), 'trips/0')).offsetFirst
  }

  /** Waits until the node's own files have the newest trips, and expects them to be intact. */
  async expectReplica(id: number): Promise<void> {
    const [dir, namespace] = this.folderOf(id).split('/')
    const locationFlags = `--dir ${dir} --namespace ${namespace}`
    const from = this.site.tripsEnd - 2500
    const wanted = this.site.ledger.records['trips/0'].slice(-2500).map((line) => `${line.split(' - ')[1]}\n`)
    await until(`node ${id} has the newest trips`, async () => {
      return (
        (await this.site.run(`walrus read trips --from ${from} --values ${locationFlags}`)).stdout === wanted.join('')
      )
    })
    await this.site.run(`walrus verify ${locationFlags}`)
  }

  /** Appends more trips than local retention keeps, and waits until the running nodes have offloaded the earlier ones. */
  async expectUploads(): Promise<void> {
    const end = this.site.tripsEnd
    await (await this.application()).call('appendTrips', 12_000)
    await this.untilUploaded(end)
  }

  async untilUploaded(offset: number): Promise<void> {
    const hasLeft = async () => [...this.running.keys()].every((id) => this.firstTripOn(id) > offset)
    await until(`the trips before ${offset} have left the disks`, hasLeft)
  }

  /** The log output of the running nodes. */
  log(): string {
    return [...this.running.values()].map(({ output }) => output.stderr).join('')
  }

  fill(id: number): void {
    fs.writeFileSync(this.site.path(`${this.folderOf(id).split('/')[0]}.full`), '')
  }

  #signal(signal: NodeJS.Signals, ids: number[]): Promise<CommandResult[]> {
    this.site.note(`${signal} to nodes ${ids}`)
    const commands = ids.map((id) => this.running.get(id)!)
    for (const { child } of commands) child.kill(signal)
    return Promise.all(commands.map(({ ended }) => ended))
  }

  async #withPorts(line: string): Promise<string> {
    const pattern = /\b(?:600|808)\d\b/g
    for (const [port] of line.matchAll(pattern)) {
      const reserved = this.#ports.get(port) ?? (await reservePort())
      // Another node that is starting may have reserved this port in the meantime.
      this.#ports.set(port, this.#ports.get(port) ?? reserved)
    }
    return line.replace(pattern, (port) => String(this.#ports.get(port)))
  }
}

export async function ready({ child, output }: RunningCommand): Promise<void> {
  await until('the node is ready', async () => output.stdout.includes('is ready') || child.exitCode !== null)
  expect(child.exitCode, output.stderr).toBeNull()
}

/** Declares procedures that run once for each variant, one after another on three nodes. */
export function onClusters(
  declare: (procedure: Procedure<Nodes>, variant: Variant) => void,
  variants = [PLAIN, TIERED],
): void {
  for (const variant of variants)
    describe(variant.name, () =>
      declare(
        chain((site) => Nodes.create(site, variant)),
        variant,
      ),
    )
}
