import type { NodeMachine, TierThread } from '#cluster/machine.js'
import { clusterAt } from '#cluster/net/calls/ask-cluster.js'
import type { Address } from '#cluster/net/wire/messages.js'
import { ClusterNode } from '#cluster/node/cluster-node.js'
import { textOf } from '#cluster/node/node-log.js'
import type { FilledNodeOptions, NodeEvent } from '#cluster/node/options.js'
import type { Credentials } from '#cluster/security/access.js'
import { makeSecret } from '#cluster/security/secret.js'
import { switchTo } from '../../../actors/test/simulation/virtual-time.js'
import { type Random, randomBytes, randomOf } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { type Owner, VirtualClock } from '../../../core/test/support/virtual-clock.js'
import { SimulatedLog } from './log.js'
import { Program, type ProgramOptions, ticks, type Ways } from './program.js'
import { ProgramThread } from './program-thread.js'
import { QuorumReads } from './quorum-reads.js'
import type { Rules } from './rules.js'
import { RAFT_PORT, SimulatedNet } from './sockets.js'

export const CLIENT_PORT = 8080
export const SECRET_FILE = '/etc/walrus/secret'
const POLL_MS = 200
const EVENTS_AT_ONCE_MAX = 100_000
/** The delay before a supervisor restarts a node. */
const RESTART_MS = 1000
const DEFAULTS: Ways = {
  leaseEntriesMax: 50,
  leaseCheckMs: 1000,
  segmentBytes: 16_384,
  journalSegmentBytes: 16_384,
  filesMax: 384,
  threads: 1,
  threadsVary: false,
  syncMsMax: 10,
  journalSyncMsMax: 10,
  entriesMax: 100_000,
}

/** A host and a disk that run one node. */
export interface WorldNode {
  readonly id: number
  /** The host can change, because a node may restart on another host. */
  host: number
  disk: SimulatedDisk
  /** The node's secret files, by path. Changes are visible at once. */
  readonly files: Map<string, string>
  /** The node's current process, if it is running. */
  program: Program | undefined
  /** Set once the node serves clients. */
  node: ClusterNode | undefined
  /** Whether the node is restarted when it exits. */
  isWanted: boolean
  /** Whether the node has reported that it is no longer a member of the cluster. */
  isExcluded: boolean
  /** Whether the node refuses to start and asks to be replaced. */
  isLost: boolean
  isHanging: boolean
  /** The extra delay of topic syncs. */
  slowMs: number
  /** The log output of the current or last incarnation. */
  log: SimulatedLog | undefined
  /** True while nothing is reading the node's log output, as when a terminal is paused with Ctrl-S. */
  isUnread: boolean
  /** Flags that override the defaults. They take effect at the next start. */
  flags: Partial<FilledNodeOptions>
  /** Whether the node's `--join` address fails to answer. */
  isMisled: boolean
  /** Why the node's last process exited. */
  ending: string
  /** If true, the node starts without `--join` until it has first served clients. Either it is the first node, or the operator forgot the flag. */
  isAlone: boolean
  /** Whether the node has founded its own cluster by mistake. Clients ignore such a node. */
  isAstray: boolean
}

/**
 * Runs complete nodes in one thread, as `walrus serve` would. Only their clocks, sockets, disks and threads are simulated. One seed
 * determines all random choices.
 */
export class World {
  readonly clock = new VirtualClock()
  readonly random: Random
  readonly net: SimulatedNet
  readonly nodes: WorldNode[] = []
  readonly #trace: ((line: string) => void) | undefined
  readonly #waiting = new Map<Owner, (() => void)[]>()
  readonly #watches = new Set<{ owner: Owner; isSo: () => boolean; action: () => void }>()
  #hosts = 0
  #eventsAtOnce = 0
  /** How many events the nodes have handled. */
  events = 0
  /** Counts of data thread events, by name. */
  readonly threadCounts = new Map<string, number>()
  /** The world's settings. Change them before adding the first node. */
  readonly ways = { ...DEFAULTS }
  /** The zone of each node that is added. */
  zoneOf: (node: number) => string | undefined = () => undefined
  /** Each new node gets a copy of these flags and files. Programs other than nodes read the files directly from this map. */
  readonly flags: Partial<FilledNodeOptions> = {}
  readonly files = new Map<string, string>()
  /** The default credentials for operators and clients. */
  credentials: Credentials = {}
  /** Invariants to check after each event. Set before adding the first node. */
  rules: Rules | undefined
  readonly quorumReads = new QuorumReads(this)
  /** The object store for nodes that are started with the `store` flag. */
  store: { threadOf(node: WorldNode, machine: NodeMachine, url: string): TierThread } | undefined
  /** Once set, no further faults or operator commands start. */
  isCalm = false
  /** The number of operator commands in flight. */
  commands = 0
  /** When a frozen node was last resumed. */
  unpausedMs = Number.NEGATIVE_INFINITY
  #failure: Error | undefined

  constructor(seed: number, trace?: (line: string) => void) {
    this.random = randomOf(seed)
    this.net = new SimulatedNet(this.clock, this.random)
    this.#trace = trace
  }

  /** Returns an empty world with the same time and settings, for the cluster that replaces this one. */
  successor(): World {
    const world = new World(Math.floor(this.random() * 2 ** 31), this.#trace)
    world.clock.moveTo(this.clock.nowMs())
    world.net.delayMsMax = this.net.delayMsMax
    Object.assign(world.ways, this.ways)
    if (this.files.has(SECRET_FILE)) world.useSecret()
    return world
  }

  /** Creates and returns a secret for all nodes, operators and clients that are added from now on. */
  useSecret(flags: Partial<FilledNodeOptions> = {}): string {
    const secret = this.makeSecret()
    this.files.set(SECRET_FILE, `${secret}\n`)
    Object.assign(this.flags, { secretFile: SECRET_FILE }, flags)
    this.credentials = { secret }
    return secret
  }

  makeSecret(): string {
    return makeSecret((count) => randomBytes(this.random, count))
  }

  /** Adds nodes, and advances time until `size` of them are serving. */
  async grow(size: number): Promise<void> {
    if (this.nodes.length === 0) this.add()
    await this.until('the first node serves', () => this.serving.length > 0)
    while (this.nodes.length < size) this.add()
    await this.until('all nodes serve', () => this.serving.length === size)
  }

  say(line: string): void {
    this.#trace?.(`${(this.clock.nowMs() / 1000).toFixed(3)} ${line}`)
  }

  /** Fails the story. The call that is advancing time throws the error. */
  fail(error: Error): void {
    this.#failure ??= error
  }

  /** Fails the story if an error or rejection goes uncaught during `run`, because either would end a node's process. */
  async catching(run: () => Promise<void>): Promise<void> {
    const fail = (error: Error): void => this.fail(error)
    process.on('unhandledRejection', fail).on('uncaughtException', fail)
    try {
      await run()
    } finally {
      process.off('unhandledRejection', fail).off('uncaughtException', fail)
    }
  }

  /** The nodes that serve clients of the cluster. */
  get serving(): WorldNode[] {
    return this.nodes.filter(({ node, isAstray }) => node !== undefined && !isAstray)
  }

  /** Starts a process that is not a node, such as a client or a command, on a new host. If `host` is given, adds a thread to that host instead. */
  program(host = ++this.#hosts, disk = new SimulatedDisk()): Program {
    return this.#program(host, { disk, files: this.files, isHanging: () => false })
  }

  #program(host: number, own: Omit<ProgramOptions, 'host' | 'clock' | 'net' | 'random' | 'ways'>): Program {
    const { clock, net, random, ways } = this
    return new Program({ host, clock, net, random, ways, ...own })
  }

  /** Adds a node, which founds the cluster or joins it. With `isJoinForgotten`, it founds a separate cluster by mistake. */
  add(isJoinForgotten = false, given: Partial<WorldNode> = {}): WorldNode {
    const host = ++this.#hosts
    const node: WorldNode = {
      id: this.nodes.length + 1,
      host,
      disk: new SimulatedDisk(randomOf(Math.floor(this.random() * 2 ** 31))),
      files: new Map(this.files),
      program: undefined,
      node: undefined,
      isWanted: true,
      isExcluded: false,
      isLost: false,
      isHanging: false,
      slowMs: 0,
      log: undefined,
      isUnread: false,
      flags: { ...this.flags, zone: this.zoneOf(this.nodes.length + 1) },
      isMisled: false,
      ending: '',
      isAlone: this.nodes.length === 0 || isJoinForgotten,
      isAstray: isJoinForgotten,
      ...given,
    }
    this.nodes.push(node)
    this.start(node)
    return node
  }

  start(node: WorldNode): void {
    if (node.program !== undefined || node.isExcluded || node.isLost) return
    const { id, host } = node
    const program = this.#program(host, {
      disk: node.disk,
      files: node.files,
      isHanging: () => node.isHanging,
      slowMs: () => node.slowMs,
      startTier: (machine, url) => this.store!.threadOf(node, machine, url),
      onFailed: (error) => {
        // Disk errors and remote errors have a code. Any other error is a bug.
        if (!('code' in error)) this.fail(error)
      },
      ...(node.isAstray ? {} : this.rules?.watch(id)),
    })
    const log = new SimulatedLog(node, program.machine)
    node.program = program
    node.log = log
    node.ending = ''
    node.isMisled = false
    this.say(`node ${id} starts`)
    // As the docs advise, give the node the address of a member to join and the addresses of its peers, unless it founds the cluster.
    const isMember = (other: WorldNode): boolean =>
      other !== node && !other.isExcluded && !other.isLost && !other.isAstray
    const others = node.isAlone ? [] : this.nodes.filter(isMember)
    const serving = others.find((other) => other.node !== undefined) ?? others[0]
    const options = {
      nodeId: id,
      dataDir: '/data',
      raftHost: addressOf(host),
      raftPort: RAFT_PORT,
      clientHost: addressOf(host),
      clientPort: CLIENT_PORT,
      join: serving === undefined ? [] : [raftAddress(serving)],
      peers: others.map(raftAddress),
      leaseEntriesMax: this.ways.leaseEntriesMax,
      leaseCheckMs: this.ways.leaseCheckMs,
      threads: this.#threadsOf(node),
      ...node.flags,
      onEvent: (event: NodeEvent) => {
        log.line(textOf(event))
        this.say(`node ${id}: ${textOf(event)}`)
        if (event.type === 'contradicted') this.fail(new Error(`node ${id}: ${textOf(event)}`))
        if (/^(thread-|replica-moved)/.test(event.type)) this.count(event.type)
        if (event.type === 'joining') node.isMisled = event.reason.startsWith('no node answers')
        if (event.type === 'excluded') node.isExcluded = true
      },
    }
    this.clock.afterFor(program, 0, () => {
      ClusterNode.join(options, program.machine, program.replicaSetup).then(
        (joined) => {
          if (program.isOver) return
          this.say(`node ${id} is ready`)
          node.node = joined
          this.quorumReads.watch(joined)
          node.isAlone = false
          node.isMisled &&= node.isAstray
          // Close the node if it is excluded, as `walrus serve` does.
          joined.excluded.catch((error: Error) =>
            joined.close().finally(() => this.#ended(node, program, error.message)),
          )
        },
        (error: Error) => this.#ended(node, program, error.message),
      )
    })
  }

  /** The thread count can differ between nodes, and between starts of one node. */
  #threadsOf({ id }: WorldNode): number {
    const { threads, threadsVary } = this.ways
    return threadsVary ? threads - ((id + Math.floor(this.clock.nowMs() / 1000)) % threads) : threads
  }

  count(what: string): void {
    this.threadCounts.set(what, (this.threadCounts.get(what) ?? 0) + 1)
  }

  /** Resolves to whether the node has moved its replica of the partition to that data thread. */
  moveReplica({ node, program }: WorldNode, partition: string, thread: number): Promise<boolean> {
    if (node === undefined || program === undefined) return Promise.resolve(false)
    return new Promise((resolve) => program.machine.soon(() => resolve(node.moveReplica(partition, thread))))
  }

  /** Moves each serving node's replica of the partition to `thread`, and advances time until the routes are known. */
  async moveAll(partition: string, thread: number): Promise<void> {
    for (const node of thread === 0 ? [] : this.serving) {
      if (!(await this.settled('the replica moves', this.moveReplica(node, partition, thread))))
        throw new Error(`node ${node.id} has not moved ${partition}`)
    }
    await this.pass(1000)
  }

  /** Makes the thread hang. Returns a function that resumes the thread, unless its node has terminated it by then. */
  hangThread(thread: ProgramThread<Program>): () => void {
    thread.program.pauseThread(thread, true)
    return () => {
      thread.program.pauseThread(thread, false)
      this.#deliver(thread)
    }
  }

  #ended(node: WorldNode, program: Program, reason: string): void {
    if (program.isOver) return
    this.say(`node ${node.id} ends: ${reason}`)
    node.ending = reason
    node.isLost = /start (it|a node) with a new id/.test(reason)
    this.#leave(node, true)
    if (node.isAstray && /with an empty directory and --join/.test(reason)) {
      node.disk.calmly(() => node.disk.removeTree('/data'))
      node.isAstray = false
    }
    const { clock } = this
    clock.after(RESTART_MS, () => {
      if (node.isWanted) this.start(node)
    })
  }

  /** Stops the node gracefully. It hands over its leases first, unless that takes too long. */
  async stop(node: WorldNode): Promise<void> {
    const { program } = node
    this.say(`node ${node.id} is stopping`)
    node.isWanted = false
    await node.node?.close().catch(() => {})
    if (program !== undefined && node.program === program) this.#ended(node, program, 'graceful stop')
  }

  /** Kills the process at once, optionally with a power loss. */
  kill(node: WorldNode, losesPower: boolean): void {
    if (node.program === undefined) return
    this.say(`node ${node.id} dies${losesPower ? ' and loses its power' : ''}`)
    this.#leave(node, !losesPower)
    if (losesPower) node.disk.losePower(this.random)
  }

  #leave(node: WorldNode, hasPower: boolean): void {
    const program = node.program!
    program.isOver = true
    node.program = undefined
    node.node = undefined
    for (const owner of [program, ...program.threads]) this.net.end(owner, hasPower)
    node.disk.restart()
    this.#waiting.delete(program)
  }

  /** Freezes the process, as SIGSTOP does. */
  pause(node: WorldNode): void {
    if (node.program === undefined || node.program.isStopped) return
    this.say(`node ${node.id} is frozen`)
    node.program.isStopped = true
  }

  unpause(node: WorldNode): void {
    const { program } = node
    if (program === undefined || !program.isStopped) return
    this.say(`node ${node.id} is resumed`)
    this.unpausedMs = this.clock.nowMs()
    this.resume(program)
  }

  /** Resumes a frozen process, and delivers its queued events. */
  resume(program: Program): void {
    program.isStopped = false
    for (const owner of [program, ...program.threads]) this.#deliver(owner)
  }

  #deliver(owner: Owner): void {
    for (const action of this.#waiting.get(owner) ?? []) this.clock.afterFor(owner, 0, action)
    this.#waiting.delete(owner)
  }

  /** Gives a node that is down a new address. */
  move(node: WorldNode): void {
    if (node.program === undefined) node.host = ++this.#hosts
  }

  /** Runs `action` after the first event that makes the condition true, unless the owner has ended. Simulates waits on shared memory. */
  when(owner: Owner, isSo: () => boolean, action: () => void): void {
    this.#watches.add({ owner, isSo, action })
  }

  #watch(): void {
    for (const watch of this.#watches) {
      if (!watch.owner.isOver && !watch.isSo()) continue
      this.#watches.delete(watch)
      if (!watch.owner.isOver) watch.action()
    }
  }

  /** Advances time by `ms`, or until `isOver` returns true after an event. */
  async pass(ms: number, isOver?: () => boolean): Promise<void> {
    const { clock } = this
    const endMs = clock.nowMs() + ms
    // First let the nodes finish any work that the caller has just triggered.
    for (const { program } of this.nodes) if (program !== undefined && !program.isStopped) await program.settle()
    this.#watch()
    this.#throwIfFailed()
    while (clock.nextMs <= endMs) {
      const program = this.#begin()
      if (program === undefined) continue
      await program.settle()
      this.#end(program)
      if (isOver?.()) return
    }
    clock.moveTo(endMs)
  }

  /** Runs the next event. Returns the process that handled it, which the caller must settle. */
  #begin(): Program | undefined {
    this.#eventsAtOnce = this.clock.nextMs > this.clock.nowMs() ? 0 : this.#eventsAtOnce + 1
    if (this.#eventsAtOnce > EVENTS_AT_ONCE_MAX) throw new Error('livelock: events keep running without time advancing')
    const event = this.clock.take()
    const { owner, action } = event
    if (owner.isOver || action === undefined) return undefined
    if (owner.isStopped) {
      const waiting = this.#waiting.get(owner) ?? []
      waiting.push(() => event.action?.())
      this.#waiting.set(owner, waiting)
      return undefined
    }
    const parent = owner instanceof ProgramThread ? owner.program : owner
    const program = parent instanceof Program ? parent : undefined
    switchTo(program?.machine)
    action()
    return program
  }

  #end(owner: Program): void {
    switchTo(undefined)
    const node = this.nodes.find(({ program }) => program === owner)
    if (node !== undefined) {
      this.events++
      this.rules?.check(node.id)
      if (node.node !== undefined) this.quorumReads.note(node.node)
      // The disk has reached the call at which the process was set to die.
      if (node.disk.isDead) this.kill(node, node.disk.isPowerLostWithProcess)
    }
    this.#watch()
    this.#throwIfFailed()
  }

  #throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure
  }

  /** Advances time until the condition holds. Throws after `withinMs`. */
  async until(what: string, isSo: () => boolean | Promise<boolean>, withinMs = 60_000): Promise<void> {
    const endMs = this.clock.nowMs() + withinMs
    while (!(await isSo())) {
      if (this.clock.nowMs() > endMs) throw new Error(`timed out after ${withinMs / 1000} s waiting until: ${what}`)
      await this.pass(POLL_MS)
    }
  }

  /** Advances time until the promise settles. */
  async settled<Value>(what: string, promise: Promise<Value>, withinMs = 60_000): Promise<Value> {
    let isSettled = false
    promise.then(
      () => {
        isSettled = true
      },
      () => {
        isSettled = true
      },
    )
    await ticks()
    this.#watch()
    for (const endMs = this.clock.nowMs() + withinMs; !isSettled;) {
      if (this.clock.nextMs > endMs) throw new Error(`timed out after ${withinMs / 1000} s waiting for: ${what}`)
      const program = this.#begin()
      if (program === undefined) continue
      await program.settle()
      this.#end(program)
    }
    return promise
  }

  /** Connects to a node as `walrus cluster` does. */
  at(node: WorldNode, operator = this.program(), credentials = this.credentials): ReturnType<typeof clusterAt> {
    const address = { host: addressOf(node.host), port: CLIENT_PORT }
    return clusterAt(address, operator.machine, undefined, undefined, credentials)
  }
}

export const addressOf = (host: number): string => `10.0.0.${host}`
const raftAddress = ({ host }: WorldNode): Address => ({ host: addressOf(host), port: RAFT_PORT })
