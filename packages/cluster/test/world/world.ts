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
import type { Rules } from './rules.js'
import { RAFT_PORT, SimulatedNet } from './sockets.js'

export const CLIENT_PORT = 8080
export const SECRET_FILE = '/etc/walrus/secret'
const LOOK_MS = 200
const EVENTS_AT_ONCE_MAX = 100_000
/** Before whoever looks after a node starts it again. */
const RESTART_MS = 1000
const USUAL: Ways = {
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

/** A host with a disk, on which a node is to run. */
export interface WorldNode {
  readonly id: number
  /** Where it is; a node may come back at another one. */
  host: number
  disk: SimulatedDisk
  /** Its secret, by path. A change is there at once. */
  readonly files: Map<string, string>
  /** The node's life, if it has one. */
  program: Program | undefined
  /** Once it serves clients. */
  node: ClusterNode | undefined
  /** Whether it is started again when it ends. */
  isWanted: boolean
  /** It has no part in the cluster any more, and says so. */
  isExcluded: boolean
  /** It does not start, and says that another one is to take its place. */
  isLost: boolean
  isHanging: boolean
  /** How much longer the syncs of its topics take. */
  slowMs: number
  /** Of its present life, or of the last one. */
  log: SimulatedLog | undefined
  /** Nobody takes what it writes to its log, as after Ctrl-S. */
  isUnread: boolean
  /** In place of the usual ones, from its next start on. */
  flags: Partial<FilledNodeOptions>
  /** It is to join by an address at which nobody answers. */
  isMisled: boolean
  /** Why its last life ended. */
  ending: string
  /** It is started without `--join` until it has served: the first node, or by mistake. */
  isAlone: boolean
  /** It has begun a cluster of its own by mistake, and nobody talks to it. */
  isAstray: boolean
}

/**
 * Whole nodes, as `walrus serve` runs them, in one thread: their clocks, sockets, disks and threads are simulated, and nothing else is.
 * One seed decides on all that happens by chance.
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
  /** How many events nodes have had. */
  events = 0
  /** What data threads have gone through, by name. */
  readonly threadCounts = new Map<string, number>()
  /** To be changed before the first node is added. */
  readonly ways = { ...USUAL }
  /** The zone of each node that is added. */
  zoneOf: (node: number) => string | undefined = () => undefined
  /** Each node that is added gets a copy of these flags and files. Other programs read the files here. */
  readonly flags: Partial<FilledNodeOptions> = {}
  readonly files = new Map<string, string>()
  /** Of operators and clients that have none of their own. */
  credentials: Credentials = {}
  /** What has to hold after each event; to be set before the first node is added. */
  rules: Rules | undefined
  /** Of the nodes that have the flag `store`. */
  store: { threadOf(node: WorldNode, machine: NodeMachine, url: string): TierThread } | undefined
  /** Nothing is to fail any more, and operators leave the nodes alone. */
  isCalm = false
  /** Operators' commands that have no answer yet. */
  commands = 0
  /** When a node last went on after it had stood still. */
  wentOnMs = Number.NEGATIVE_INFINITY
  #failure: Error | undefined

  constructor(seed: number, trace?: (line: string) => void) {
    this.random = randomOf(seed)
    this.net = new SimulatedNet(this.clock, this.random)
    this.#trace = trace
  }

  /** An empty world that begins now, with the same settings: for the cluster that replaces this one. */
  successor(): World {
    const world = new World(Math.floor(this.random() * 2 ** 31), this.#trace)
    world.clock.moveTo(this.clock.nowMs())
    world.net.delayMsMax = this.net.delayMsMax
    Object.assign(world.ways, this.ways)
    if (this.files.has(SECRET_FILE)) world.useSecret()
    return world
  }

  /** Nodes that are added from now on have a new secret, and so have operators and clients. Returns it. */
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

  /** Adds nodes to a new cluster, and lets time pass until so many serve. */
  async grow(size: number): Promise<void> {
    if (this.nodes.length === 0) this.add()
    await this.until('the first node serves', () => this.serving.length > 0)
    while (this.nodes.length < size) this.add()
    await this.until('all nodes serve', () => this.serving.length === size)
  }

  say(line: string): void {
    this.#trace?.(`${(this.clock.nowMs() / 1000).toFixed(3)} ${line}`)
  }

  /** Something has happened that must not: whoever lets time pass gets the error. */
  fail(error: Error): void {
    this.#failure ??= error
  }

  /** Fails the story at an uncaught error or rejection during `run`, because either would end a node's process. */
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

  /** A program that is no node, such as a client or an operator's command, on a host of its own; or a further thread on that host. */
  program(host = ++this.#hosts, disk = new SimulatedDisk()): Program {
    return this.#program(host, { disk, files: this.files, isHanging: () => false })
  }

  #program(host: number, own: Omit<ProgramOptions, 'host' | 'clock' | 'net' | 'random' | 'ways'>): Program {
    const { clock, net, random, ways } = this
    return new Program({ host, clock, net, random, ways, ...own })
  }

  /** A new node, which founds a cluster or joins that of the others; unless `--join` is forgotten. */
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
        // Errors of disks and of other nodes have a code.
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
    // As the docs say: all but the first start of the first node name another one, and where the others are.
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
          node.isAlone = false
          node.isMisled &&= node.isAstray
          // As `walrus serve` does it.
          joined.excluded.catch((error: Error) =>
            joined.close().finally(() => this.#ended(node, program, error.message)),
          )
        },
        (error: Error) => this.#ended(node, program, error.message),
      )
    })
  }

  /** Nodes differ, and a node's number changes with its starts. */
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

  /** Lets time pass until each serving node has its replica of the partition in that thread, and the routes are known. */
  async moveAll(partition: string, thread: number): Promise<void> {
    for (const node of thread === 0 ? [] : this.serving) {
      if (!(await this.settled('the replica moves', this.moveReplica(node, partition, thread))))
        throw new Error(`node ${node.id} has not moved ${partition}`)
    }
    await this.pass(1000)
  }

  /** Returns what lets it continue, unless its node has ended it by then. */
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

  /** Hands over, and ends; or is killed, where that takes too long. */
  async stop(node: WorldNode): Promise<void> {
    const { program } = node
    this.say(`node ${node.id} is told to stop`)
    node.isWanted = false
    await node.node?.close().catch(() => {})
    if (program !== undefined && node.program === program) this.#ended(node, program, 'it was told to')
  }

  /** The process dies at once, with the power or without. */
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

  /** The process stands still, and goes on later as if nothing had been. */
  pause(node: WorldNode): void {
    if (node.program === undefined || node.program.isStopped) return
    this.say(`node ${node.id} stands still`)
    node.program.isStopped = true
  }

  goOn(node: WorldNode): void {
    const { program } = node
    if (program === undefined || !program.isStopped) return
    this.say(`node ${node.id} goes on`)
    this.wentOnMs = this.clock.nowMs()
    this.resume(program)
  }

  /** Ends a program's `isStopped`, and delivers the events that have waited for it. */
  resume(program: Program): void {
    program.isStopped = false
    for (const owner of [program, ...program.threads]) this.#deliver(owner)
  }

  #deliver(owner: Owner): void {
    for (const action of this.#waiting.get(owner) ?? []) this.clock.afterFor(owner, 0, action)
    this.#waiting.delete(owner)
  }

  /** A node that is down comes back at another address. */
  move(node: WorldNode): void {
    if (node.program === undefined) node.host = ++this.#hosts
  }

  /** Runs the action behind the first event after which it is so, unless the owner has ended: for what threads do in shared memory. */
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

  /** Lets time pass: so much, or up to the event after which `isOver`. */
  async pass(ms: number, isOver?: () => boolean): Promise<void> {
    const { clock } = this
    const endMs = clock.nowMs() + ms
    // What the caller has done by itself has its effects first.
    for (const { program } of this.nodes) if (program !== undefined && !program.isStopped) await program.settle()
    this.#watch()
    this.#requireSound()
    while (clock.nextMs <= endMs) {
      const program = this.#begin()
      if (program === undefined) continue
      await program.settle()
      this.#end(program)
      if (isOver?.()) return
    }
    clock.moveTo(endMs)
  }

  /** The next event happens. Returns the program that it happened to, which has to settle. */
  #begin(): Program | undefined {
    this.#eventsAtOnce = this.clock.nextMs > this.clock.nowMs() ? 0 : this.#eventsAtOnce + 1
    if (this.#eventsAtOnce > EVENTS_AT_ONCE_MAX) throw new Error('something goes on for ever without waiting')
    const event = this.clock.take()
    const { owner, action } = event
    if (owner.isOver || action === undefined) return undefined
    if (owner.isStopped) {
      const waiting = this.#waiting.get(owner) ?? []
      waiting.push(() => event.action?.())
      this.#waiting.set(owner, waiting)
      return undefined
    }
    const whole = owner instanceof ProgramThread ? owner.program : owner
    const program = whole instanceof Program ? whole : undefined
    switchTo(program?.machine)
    action()
    return program
  }

  #end(owner: Program): void {
    switchTo(undefined)
    const node = this.nodes.find(({ program }) => program === owner)
    if (node !== undefined) {
      this.events++
      this.rules?.look(node.id)
      // A disk on which the process was to die.
      if (node.disk.isDead) this.kill(node, node.disk.isPowerLostWithProcess)
    }
    this.#watch()
    this.#requireSound()
  }

  #requireSound(): void {
    if (this.#failure !== undefined) throw this.#failure
  }

  /** Lets time pass until it is so. Throws where that takes too long. */
  async until(what: string, isSo: () => boolean | Promise<boolean>, withinMs = 60_000): Promise<void> {
    const endMs = this.clock.nowMs() + withinMs
    while (!(await isSo())) {
      if (this.clock.nowMs() > endMs) throw new Error(`did not come true within ${withinMs / 1000} s: ${what}`)
      await this.pass(LOOK_MS)
    }
  }

  /** Lets time pass until the promise has settled. */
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
    for (const endMs = this.clock.nowMs() + withinMs; !isSettled; ) {
      if (this.clock.nextMs > endMs) throw new Error(`did not come to its end within ${withinMs / 1000} s: ${what}`)
      const program = this.#begin()
      if (program === undefined) continue
      await program.settle()
      this.#end(program)
    }
    return promise
  }

  /** Any node, as `walrus cluster` reaches it. */
  at(node: WorldNode, operator = this.program(), credentials = this.credentials): ReturnType<typeof clusterAt> {
    const address = { host: addressOf(node.host), port: CLIENT_PORT }
    return clusterAt(address, operator.machine, undefined, undefined, credentials)
  }
}

export const addressOf = (host: number): string => `10.0.0.${host}`
const raftAddress = ({ host }: WorldNode): Address => ({ host: addressOf(host), port: RAFT_PORT })
