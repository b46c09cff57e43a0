import path from 'node:path'
import { CURSOR_TOPIC, SCHEDULE_TOPIC, systemErrorCode, verifyLog } from '@walrus-log/core'
import { backupCluster } from '#cluster/backup/cluster-backup.js'
import { ClusterDestination } from '#cluster/client/cluster-destination.js'
import { adopt } from '#cluster/node/membership/adoption.js'
import { below } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { randomFaults } from '../../../store/test/support/simulated-store.js'
import { BACKUP_FOLDER } from '../applications/backups.js'
import { SimulatedProcess, withProcesses } from '../applications/simulated-process.js'
import { NO_LOCK } from '../applications/stopped-node.js'
import { isOutage } from '../bank/bank.js'
import { KAFKA_PORT, TOPIC } from '../kafka/simulation/brokers.js'
import { seedsOf, settingOf } from '../programs/programs.js'
import { isClusterHealthy } from '../world/checks.js'
import { chosen, EVENTS, OUTAGES, oneOf, start, type WorldEvent } from '../world/events.js'
import { addressOf, World, type WorldNode } from '../world/world.js'
import { BACKUP, STORE_URL, WorldStore } from '../world/world-store.js'
import { Clients, START_DATE_MS } from './clients.js'
import type { Checkpoint, Loss } from './ledger.js'

/** Faults that remove no member and destroy no disk. */
const KINDS = /dies at|with all others|restarted|is stopped|lose messages|fails at times|is cut from/
const FAULTS = [...OUTAGES, ...EVENTS.filter(([name]) => KINDS.test(name))]
const TIMEOUT_MS = 8000
/** A node that is `up` has every record that was committed at least this long ago. */
const REPLICATED_MS = 1500

const DISASTERS = ['adopted backup', 'rescue', 'adopted survivor', 'adopted backup', 'rescue'] as const

/** The initial cluster sizes to choose from. Larger clusters cost more to simulate. */
const SIZES = { 'adopted backup': [1, 1, 1, 3], rescue: [3, 3, 3, 3, 3, 5], 'adopted survivor': [3] }

/**
 * Runs a tiered cluster with Kafka groups, a native group and scheduled records, under the usual faults. Then a disaster shortens its log:
 * either a lagging replica is rescued, or a new cluster at the same addresses adopts a backup of the cluster or of its last node. See
 * `ledger.ts` for the invariants.
 */
export class ClusterStory {
  readonly world: World
  readonly counts = new Map<string, number>()
  readonly #disaster: (typeof DISASTERS)[number]
  readonly #hasFaults: boolean
  readonly #store: WorldStore
  readonly #clients: Clients
  readonly #activeFaults = new Set<() => void>()
  #process: SimulatedProcess | undefined

  constructor(seed: number, trace?: (line: string) => void) {
    const world = new World(seed, trace)
    const { random, ways } = world
    this.world = world
    world.clock.startDateMs = START_DATE_MS
    this.#disaster = DISASTERS[seed % DISASTERS.length]
    this.#hasFaults = random() < 0.7
    // Nodes keep their addresses, because the clients could not find the cluster if all of them changed.
    world.move = () => {}
    world.flags.kafkaPort = KAFKA_PORT
    ways.leaseEntriesMax = oneOf(random, [10, 1000, 1000])
    ways.entriesMax = oneOf(random, [20, 100_000])
    this.#store = new WorldStore(world)
    this.#store.sweepMs = 10_000
    const topic = { partitions: oneOf(random, [1, 1, 2]), segmentEntries: 4, localRetention: { bytes: 0 } }
    const setting = { world, requestMs: oneOf(random, [2000, TIMEOUT_MS]), count: this.#count }
    this.#clients = new Clients(setting, topic, () => world.nodes.map(({ host }) => addressOf(host)))
  }

  readonly #count = (what: string): void => void this.counts.set(what, (this.counts.get(what) ?? 0) + 1)

  run(): Promise<void> {
    return withProcesses(async () => {
      const { world } = this
      const { random } = world
      await world.grow(oneOf(random, SIZES[this.#disaster]))
      await this.#startApplication()
      this.#clients.startKafka()
      await this.#clients.work(3)
      await this.#disturb()
      this.#count(this.#disaster)
      const thaw = await this.#strike[this.#disaster]()
      await this.#clients.resume(thaw)
      await this.#clients.work(2)
      if (random() < 0.3) await this.#disturb()
      // Restart the application, as the runbook's last step for a rescue says. Until then, it uses the partitions' old end offsets.
      if (this.#disaster === 'rescue') await this.#startApplication()
      await this.#clients.finish()
      if (this.#store.objects().length > 0) this.#count('(stories with cold segments)')
    })
  }

  #startApplication(): Promise<void> {
    this.#process?.kill()
    const process = new SimulatedProcess(settingOf(this.world, TIMEOUT_MS, () => 0.1))
    this.#process = process
    const application = Object.assign(process, { pause: (ms: number) => process.connected.pause(ms) })
    return this.world.settled('the topic is open', this.#clients.attach(application))
  }

  /** Injects a few temporary faults into the nodes and the store. */
  async #disturb(): Promise<void> {
    if (!this.#hasFaults) return
    const { world } = this
    const { random, nodes } = world
    const { bucket } = this.#store
    bucket.faults = { ...randomFaults(random), lateMsMax: 8000, timeoutMs: 5000 }
    for (let count = below(random, 3); count >= 0; count--) {
      this.#clients.wake()
      await world.pass(random() * 60)
      const [name, , action] = chosen(random, [...FAULTS, this.#storeOutage])
      const node = oneOf(random, nodes)
      world.say(`EVENT: node ${node.id} ${name}`)
      this.#count(name)
      const end = action({ world, node, other: oneOf(random, nodes), topics: [], clients: [] })
      const endFault = (): void => void (this.#activeFaults.delete(endFault) && typeof end === 'function' && end())
      this.#activeFaults.add(endFault)
      world.clock.after(random() * oneOf(random, [500, 5000]), endFault)
      await this.#clients.work(1, 2500)
    }
    world.say('THE FAULTS END')
    for (const endFault of this.#activeFaults) endFault()
    bucket.heal()
    for (const node of nodes) if (!node.isExcluded) start(world, node)
    await this.#untilHealthy()
  }

  readonly #storeOutage: WorldEvent = [
    'and all others lose the store',
    3,
    () => {
      this.#store.bucket.outage = 'transient'
      return () => {
        this.#store.bucket.outage = undefined
      }
    },
  ]

  #untilHealthy(copiesMin = 1): Promise<void> {
    const { world } = this
    const isHealthy = async (): Promise<boolean> =>
      world.nodes.every(({ node, isExcluded }) => isExcluded || node !== undefined) &&
      world.settled('the status', isClusterHealthy(world, { copiesMin }))
    return world.until('all nodes are up, and all replicas have caught up', isHealthy)
  }

  #destroy(nodes: readonly WorldNode[]): void {
    for (const node of nodes) {
      node.isWanted = false
      this.world.kill(node, this.world.random() < 0.5)
    }
  }

  /** Each disaster returns a function that resumes the consumers that it froze. */
  readonly #strike = {
    'adopted backup': () => this.#adoptBackup(),
    rescue: () => this.#rescue(),
    'adopted survivor': () => this.#adoptSurvivor(),
  }

  async #adoptBackup(): Promise<() => void> {
    const { world } = this
    const disk = new SimulatedDisk()
    const checkpoint = this.#clients.records.checkpoint()
    this.#clients.wake()
    await world.until('a backup succeeds', () => world.settled('the backup', this.#backUp(disk), 120_000))
    await this.#clients.work(1 + below(world.random, 4))
    return this.#adopt(disk, checkpoint, {})
  }

  /** Follows the runbook's procedure for losing two of three nodes. */
  async #adoptSurvivor(): Promise<() => void> {
    const { late, checkpoint } = await this.#leaveBehind()
    const { disk } = late
    this.#destroy(this.world.nodes)
    await this.#store.backUp(late).catch((error) => {
      if (!/only in the write-ahead log/.test(error.message)) throw error
      // Repair the files, as the error message and the runbook advise.
      Array.from(verifyLog({ fs: disk, directory: `/data/node-${late.id}`, repair: 'skip', nowMs: 0 }))
      return this.#store.backUp(late)
    })
    disk.removeTree('/data')
    disk.rename(path.dirname(BACKUP), '/data')
    disk.syncDirectory('/')
    return this.#adopt(disk, checkpoint, { isTorn: true })
  }

  async #adopt(disk: SimulatedDisk, checkpoint: Checkpoint, loss: Loss): Promise<() => void> {
    const { world } = this
    const { random } = world
    world.say('DISASTER: THE CLUSTER IS LOST, AND THE BACKUP IS ADOPTED')
    const thaw = this.#clients.freezeMembers()
    const lost = world.nodes.splice(0)
    this.#destroy(lost)
    this.#process!.kill()
    this.#clients.records.lose(checkpoint, world.clock.dateMs(), loss)
    const dateMs = (): number => world.clock.dateMs()
    adopt({ fs: disk, lock: NO_LOCK, dateMs }, { dataDir: '/data', namespace: 'default', node: 1, partial: false })
    world.flags.store = `${STORE_URL}-adopted`
    world.add(false, { disk, host: lost[0].host })
    await world.until('the adopted node serves', () => world.serving.length === 1)
    if (random() < 0.3) for (const { host } of lost.slice(1)) world.add(false, { host })
    // Restart the application, because a native client is bound to its first cluster. Kafka clients do not notice the change.
    await this.#startApplication()
    if (random() < 0.1) this.#clients.startKafka()
    return thaw
  }

  async #backUp(disk: SimulatedDisk): Promise<boolean> {
    const { world } = this
    const program = world.program(undefined, disk)
    const { machine } = program
    const cluster = new ClusterDestination(machine, seedsOf(world), TIMEOUT_MS)
    await new Promise<void>((resolve) => machine.soon(resolve))
    try {
      await backupCluster({ machine, cluster, target: BACKUP_FOLDER, verify: false })
      return true
    } catch (error) {
      // A request sent while the store was failing may time out after the store has recovered.
      if (!isOutage(error) && systemErrorCode(error) !== 'STORE_UNAVAILABLE') throw error
      world.say(`the backup has failed: ${error}`)
      return false
    } finally {
      program.isOver = true
      world.net.end(program, true)
    }
  }

  /** One replica is down for a while. Then the other two lose their files or, in a larger cluster, are lost entirely. */
  async #rescue(): Promise<() => void> {
    const { world } = this
    const { random } = world
    const { late, others, checkpoint } = await this.#leaveBehind()
    const topics = [TOPIC, ...[CURSOR_TOPIC, SCHEDULE_TOPIC].filter(() => random() < 0.5)]
    const keepsNodes = world.nodes.length === 3
    world.say(`DISASTER: NODES ${others.map(({ id }) => id)} ${keepsNodes ? `LOSE ${topics}` : 'ARE LOST'}`)
    const thaw = this.#clients.freezeMembers()
    this.#destroy(others)
    this.#clients.records.lose(checkpoint, world.clock.dateMs(), { isTorn: true })
    for (const node of keepsNodes ? others : []) node.disk.calmly(() => loseTopics(node, topics))
    for (const node of keepsNodes ? world.nodes : [late]) start(world, node)
    await world.until('the late node serves', () => late.node !== undefined)
    await world.until('every partition has a leader', () => this.#rescueStuck())
    // The lost nodes return, with the old history.
    for (const node of others) start(world, node)
    if (random() < 0.3) await this.#startApplication()
    return thaw
  }

  /** Stops one replica of the topic while the others continue. The stopped replica has everything in `checkpoint`. */
  async #leaveBehind(): Promise<{ late: WorldNode; others: WorldNode[]; checkpoint: Checkpoint }> {
    const { world } = this
    const checkpoint = this.#clients.records.checkpoint()
    await world.pass(REPLICATED_MS)
    await this.#untilHealthy(3)
    const { copies } = (await this.#partitions()).find(({ topic }) => topic === TOPIC)!
    const replicas = copies.map((id) => world.nodes[id - 1])
    const late = oneOf(world.random, replicas)
    this.#destroy([late])
    await this.#clients.work(2 + below(world.random, 6), 1500)
    return { late, others: replicas.filter((node) => node !== late), checkpoint }
  }

  async #partitions() {
    const { world } = this
    const { topics } = await world.settled('the status', world.at(world.serving[0]).status())
    return topics.flatMap(({ name, partitions }) =>
      partitions.map((status, index) => ({ ...status, topic: name, index })),
    )
  }

  /** Runs `walrus cluster rescue` on each partition without a leader. Resolves to true if there was none. */
  async #rescueStuck(): Promise<boolean> {
    const { world } = this
    await world.pass(1000)
    const isLost = (id: number): boolean => world.nodes[id - 1].node === undefined
    const stuck = (await this.#partitions()).filter(
      ({ next, copies }) => next === null || 2 * copies.filter(isLost).length > copies.length,
    )
    for (const { topic, index } of stuck) {
      const cluster = world.at(world.serving[0])
      const rescued = cluster
        .rescue(topic, index, null)
        .then(({ end }) => cluster.rescue(topic, index, end))
        .then(
          ({ end }) => world.say(`${topic}/${index} is rescued at ${end}`),
          (error: Error) => world.say(`${topic}/${index} is not rescued: ${error.message}`),
        )
      await world.settled('the rescue', rescued)
    }
    return stuck.length === 0
  }
}

/** Deletes the topics and their markers. If the markers remained, the node would refuse to start. */
export function loseTopics({ id, disk }: WorldNode, topics: readonly string[]): void {
  const folder = `/data/node-${id}`
  for (const topic of topics) disk.removeTree(`${folder}/${topic}`)
  for (const name of disk.list(`${folder}/.partitions`))
    if (topics.includes(path.parse(name).name)) disk.remove(`${folder}/.partitions/${name}`)
}
