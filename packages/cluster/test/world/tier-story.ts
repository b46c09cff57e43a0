import { systemErrorCode, type TopicRequest } from '@walrus-log/core'
import { below, type Random } from '../../../core/test/support/random.js'
import type { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { randomFaults } from '../../../store/test/support/simulated-store.js'
import { isClusterHealthy } from './checks.js'
import { chosen, EVENTS, moveReplicas, OUTAGES, oneOf, start, type WorldEvent } from './events.js'
import { firstOnDisk, TierClient, TOPIC } from './tier-client.js'
import { World } from './world.js'
import { BACKUP, WorldStore } from './world-store.js'

const RETAINED = 40
const SETTINGS: TopicRequest[] = [
  { compression: 'none' },
  { compression: 'lz4' },
  { retention: { records: RETAINED } },
  { segmentEntries: 5, segmentMs: 2000 },
  { copies: 1 },
  { copies: 3 },
]
const KINDS = /dies at|with all others|restarted|is stopped|lose messages|fails at times|is cut from|data thread/
const FAULTS = [...OUTAGES, ...EVENTS.filter(([name]) => KINDS.test(name))]

const LATE_MS_MAX = 8000

const faultsOf = (random: Random) => ({ ...randomFaults(random), lateMsMax: LATE_MS_MAX, timeoutMs: 5000 })

const untilHealthy = (world: World): Promise<void> =>
  world.until(
    'the cluster is healthy',
    async () =>
      world.serving.length === world.nodes.length && (await world.settled('the status', isClusterHealthy(world))),
  )

/** All nodes' disks at one moment, and the story's state at that moment. */
interface Snapshot {
  disks: SimulatedDisk[]
  client: TierClient
  deletions: number
  trimmed: number
  mayRetain: boolean
}

/**
 * A client appends to a tiered topic, reads, seeks, trims and deletes it, while nodes and the store fail. In the end the client must be
 * able to read every record that it has not discarded. The bucket must contain each of those offsets once and nothing else, and the disks
 * must contain only the tail.
 *
 * Meanwhile the disks are copied, and the copies are started for trial runs, which must not change the bucket. The last copy then takes
 * over the store while the original is running, and must satisfy the same checks.
 */
export class TierStory {
  /** The cluster that owns the store. */
  world: World
  readonly counts = new Map<string, number>()
  #store: WorldStore
  #snapshot: Snapshot | undefined
  #client!: TierClient
  #deletions = 0
  #trimmed = 0
  #mayRetain = false

  constructor(seed: number, trace?: (line: string) => void) {
    const world = new World(seed, trace)
    this.world = world
    // Nodes keep their addresses, because the client could not find the cluster if all of them changed.
    world.move = () => {}
    world.ways.leaseEntriesMax = oneOf(world.random, [10, 1000])
    world.ways.entriesMax = oneOf(world.random, [5, 100_000])
    world.ways.threads = oneOf(world.random, [1, 2])
    this.#store = new WorldStore(world)
    this.#store.sweepMs = 10_000
  }

  get #key(): string {
    return `${TOPIC}${this.#deletions > 0 ? `~${this.#deletions}` : ''}/0`
  }

  run(): Promise<void> {
    return this.world.catching(() => this.#run())
  }

  async #run(): Promise<void> {
    const { world } = this
    const { random } = world
    const { bucket } = this.#store
    const size = oneOf(random, [1, 3, 3, 4])
    await world.grow(size)
    this.#client = new TierClient(world)
    await world.settled('the topic is created', this.#client.create(oneOf(random, SETTINGS.slice(0, 2))))
    bucket.faults = faultsOf(random)
    const activeFaults = new Set<() => void>()
    for (let count = 0; count < 14; count++) {
      if (random() < 0.4) this.#disturb(activeFaults)
      if (world.ways.threads > 1 && random() < 0.3) moveReplicas(world, [this.#key], 1000)
      const [name, action] = oneOf(random, this.#actions)
      this.#count(`the client ${name}`)
      await world.settled('the client has its answer', action(), 120_000)
      await world.pass(random() * oneOf(random, [0, 1000, 3000]))
      // A cluster can be distinguished from its copies only after its first claim.
      if (random() < 0.1 && bucket.keys('shop/owners/').length > 0) this.#copyDisks()
      if (this.#snapshot !== undefined && random() < 0.08) await this.#tryCopy(this.#snapshot)
    }
    for (const endFault of activeFaults) endFault()
    bucket.heal()
    for (const node of world.nodes) start(world, node)
    await this.#finish()
    if (this.#snapshot !== undefined) await this.#restore(this.#snapshot)
    await this.#backUpNode()
  }

  async #finish(): Promise<void> {
    const { world } = this
    await untilHealthy(world)
    await world.settled('the client appends', this.#client.append(12))
    // Let delayed requests arrive.
    await world.pass(LATE_MS_MAX)
    await this.#requireClean()
    await world.settled('the client reads', this.#read())
  }

  #count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1)
    this.world.say(what)
  }

  #copyDisks(): void {
    this.#count('the disks are copied')
    this.#snapshot = {
      disks: this.world.nodes.map(({ disk }) => disk.clone()),
      client: this.#client.in(this.world),
      deletions: this.#deletions,
      trimmed: this.#trimmed,
      mayRetain: this.#mayRetain,
    }
  }

  /** Starts a copy, and appends and trims in it, which would normally cause uploads and deletions. */
  async #tryCopy({ disks, client: original }: Snapshot): Promise<void> {
    this.#count('a copy is started for a trial')
    const { world, store } = this.#store.startCopy(disks)
    store.bucket.onChange = (key) => world.fail(new Error(`a copy has changed ${key}`))
    const client = original.in(world)
    const end = client.records.length
    await untilHealthy(world)
    await world.settled('the copy is written', client.append(6))
    await world.settled(
      'the copy is trimmed',
      client.insist((cluster) => cluster.trim(client.place, end)),
    )
    await world.pass(store.sweepMs + 2000)
  }

  async #restore(snapshot: Snapshot): Promise<void> {
    this.#count('a copy takes the store over')
    const [original, originalStore, client] = [this.world, this.#store, this.#client]
    const { world, store } = originalStore.startCopy(snapshot.disks)
    const { random } = world
    await untilHealthy(world)
    for (const { bucket } of [store, originalStore]) bucket.faults = faultsOf(random)
    const passBoth = async (isOver: () => boolean): Promise<void> => {
      for (let steps = 0; !isOver(); steps++) {
        if (steps === 10_000) throw new Error('the takeover does not end')
        for (const each of [original, world]) await each.pass(random() * 100)
      }
    }
    const trimmed = below(random, client.records.length)
    const busy = [client.append(10), client.insist((cluster) => cluster.trim(client.place, trimmed))]
    const beginMs = world.clock.nowMs() + random() * 3000
    await passBoth(() => world.clock.nowMs() >= beginMs)
    const takeOver = () => world.at(oneOf(random, world.nodes)).takeOverStore(true)
    let isOwner = false
    const insist = (): void =>
      void takeOver().then(
        () => {
          isOwner = true
        },
        (error) => {
          if (random() < 0.3) store.bucket.heal()
          if (/^(STORE_UNAVAILABLE|SEGMENT_CORRUPT|ASK_TIMEOUT)$/.test(systemErrorCode(error))) insist()
          else world.fail(error)
        },
      )
    insist()
    await passBoth(() => isOwner)
    // Let the original finish the work that it began before the takeover, which may delete more trimmed objects.
    for (const { bucket } of [store, originalStore]) bucket.heal()
    const endMs = original.clock.nowMs() + 2 * LATE_MS_MAX
    await passBoth(() => original.clock.nowMs() >= endMs)
    await original.settled('the original is written', Promise.all(busy))
    originalStore.bucket.onChange = (key) => original.fail(new Error(`the fenced original has changed ${key}`))
    await world.settled('the takeover is repeated', takeOver())

    const given = await original.settled(
      'the ends',
      client.insist((cluster) => cluster.ends(client.place)),
    )
    const firstMax = this.#deletions > snapshot.deletions ? Number.POSITIVE_INFINITY : given.first
    this.world = world
    this.#store = store
    this.#client = snapshot.client.in(world)
    this.#deletions = snapshot.deletions
    this.#trimmed = snapshot.trimmed
    this.#mayRetain = snapshot.mayRetain
    const { first } = await world.settled(
      'the ends',
      this.#client.insist((cluster) => cluster.ends(this.#client.place)),
    )
    if (first > firstMax || first < snapshot.trimmed) this.#requireFirst(first)
    this.#trimmed = first
    await world.catching(() => this.#finish())
    await original.settled('the original is written', client.append(6))
    await original.pass(originalStore.sweepMs)
  }

  async #backUpNode(): Promise<void> {
    const { world } = this
    const { first, copies } = await world.settled(
      'the status',
      world.nodes[0].node!.parts.reads.partitionStatus(TOPIC, 0),
    )
    const node = world.nodes[oneOf(world.random, copies) - 1]
    await world.settled('the node has stopped', world.stop(node))
    await this.#store.backUp(node)
    const found = this.#client.readBackup(node.disk, BACKUP)
    if (found.first !== first || found.next !== this.#client.records.length)
      throw new Error(`the backup of node ${node.id} has offsets ${found.first} to ${found.next}`)
  }

  #disturb(activeFaults: Set<() => void>): void {
    const { world } = this
    const { random, nodes } = world
    const [name, , action] = chosen(random, [...FAULTS, this.#outage])
    const node = oneOf(random, nodes)
    let end: unknown
    const endFault = (): void => {
      if (activeFaults.delete(endFault) && typeof end === 'function') end()
    }
    world.clock.after(random() * 1000, () => {
      world.say(`EVENT: node ${node.id} ${name}`)
      if (activeFaults.has(endFault))
        end = action({ world, node, other: oneOf(random, nodes), topics: [], clients: [] })
    })
    activeFaults.add(endFault)
    world.clock.after(1000 + random() * oneOf(random, [2000, 8000]), endFault)
  }

  readonly #outage: WorldEvent = [
    'and all others lose the store',
    5,
    () => {
      this.#store.bucket.outage = 'transient'
      return () => {
        this.#store.bucket.outage = undefined
      }
    },
  ]

  readonly #actions: [name: string, action: () => Promise<void>][] = [
    ...Array.from({ length: 7 }, (): [string, () => Promise<void>] => [
      'appends',
      () => this.#client.append(1 + below(this.world.random, 14)),
    ]),
    ['reads', () => this.#read()],
    ['reads', () => this.#read()],
    ['seeks', () => this.#seek()],
    ['trims', () => this.#trim()],
    ['changes the settings', () => this.#configure()],
    ['deletes', () => this.#delete()],
  ]

  async #configure(): Promise<void> {
    const settings = oneOf(this.world.random, SETTINGS)
    this.#mayRetain ||= settings.retention !== undefined
    await this.#client.insist((cluster) => cluster.openTopic(TOPIC, settings))
  }

  async #trim(): Promise<void> {
    const { place, records } = this.#client
    this.#trimmed = Math.max(this.#trimmed, below(this.world.random, records.length + 1))
    this.#requireFirst((await this.#client.insist((cluster) => cluster.trim(place, this.#trimmed))).first)
  }

  async #delete(): Promise<void> {
    await this.#client
      .insist((cluster) => cluster.deleteTopic(TOPIC))
      .catch((error) => (systemErrorCode(error) === 'UNKNOWN_TOPIC' ? undefined : Promise.reject(error)))
    this.#deletions++
    this.#trimmed = 0
    this.#mayRetain = false
    await this.#client.create()
  }

  async #read(): Promise<void> {
    await this.#client.readAll().then(
      (first) => this.#requireFirst(first),
      (error) => {
        if (systemErrorCode(error) !== 'OFFSET_OUT_OF_RANGE') throw error
        this.#requireFirst(error.first)
      },
    )
  }

  async #seek(): Promise<void> {
    const { place, records } = this.#client
    const timestampMs = oneOf(this.world.random, records)?.timestampMs
    if (timestampMs === undefined || this.#mayRetain) return
    const found = await this.#client.insist((cluster) => cluster.offsetOfTime(place, timestampMs))
    const wanted = records.findIndex((record) => record !== undefined && record.timestampMs >= timestampMs)
    if (found !== Math.max(wanted, this.#trimmed)) throw new Error(`a seek has found offset ${found}, not ${wanted}`)
  }

  #requireFirst(first: number): void {
    const firstMax = Math.max(this.#trimmed, this.#mayRetain ? this.#client.records.length - RETAINED : 0)
    if (first < this.#trimmed || first > firstMax)
      throw new Error(`the partition begins at ${first}, and ${this.#trimmed} records were trimmed`)
  }

  async #requireClean(): Promise<void> {
    const { world } = this
    let garbage: string | undefined
    const isClean = async (): Promise<boolean> => {
      garbage = await this.#findGarbage()
      return garbage === undefined
    }
    await world.until('the bucket has no garbage', isClean).catch((cause) => {
      throw new Error(`${cause.message}: ${garbage}`, { cause })
    })
  }

  async #findGarbage(): Promise<string | undefined> {
    const { world } = this
    const end = this.#client.records.length
    const { first, copies } = await world.settled(
      'the status',
      world.nodes[0].node!.parts.reads.partitionStatus(TOPIC, 0),
    )
    if (first === null) return 'the partition has no leader'
    const objects = this.#store.objects()
    const stray = objects.find(({ partition }) => partition !== this.#key)
    if (stray !== undefined) return `${stray.key} belongs to a deleted topic`
    let next: number | undefined
    for (const object of objects.filter(({ level }) => level === 0)) {
      if (object.next! <= first) return `${object.key} is trimmed`
      if (next === undefined ? object.first > first : object.first !== next)
        return `${object.key} does not continue from ${next ?? first}`
      next = object.next
    }
    const listed = objects.flatMap(({ head }) => ('entries' in head ? (head.entries as { name: string }[]) : []))
    const lost = listed.find(
      ({ name }, at) => !objects.some((one) => one.name === name) || listed.findIndex((one) => one.name === name) < at,
    )
    if (lost !== undefined) return `an unused page lists ${lost.name}`
    // A segment has up to 10 records. The open segment and the last sealed segment stay on disk.
    if ((next ?? first) < end - 10) return `the bucket ends at ${next}, and the log at ${end}`
    const fat = copies.find((id) => firstOnDisk(world.nodes[id - 1]) < end - 20)
    return fat === undefined
      ? undefined
      : `node ${fat} still has local records from offset ${firstOnDisk(world.nodes[fat - 1])}`
  }
}
