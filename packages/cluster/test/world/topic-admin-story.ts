import type { DistantPartition } from '@walrus-log/actors/internal/log/forward/protocol/destination.js'
import {
  batchBaseOffset,
  encodeBatch,
  Region,
  stampBatch,
  systemErrorCode,
  type TopicRequest,
  TopicStore,
} from '@walrus-log/core'
import { ClusterDestination } from '#cluster/client/cluster-destination.js'
import { isTransient } from '#cluster/client/node-connections.js'
import { type NodeMachine, pause } from '#cluster/machine.js'
import { valuesOf } from '#cluster/replication/values.js'
import { below } from '../../../core/test/support/random.js'
import { isClusterHealthy } from './checks.js'
import { chosen, EVENTS, OUTAGES, oneOf, start } from './events.js'
import { addressOf, CLIENT_PORT, World, type WorldNode } from './world.js'

const TOPIC = 'prices'
const KEYS = 12
/** A name is pruned once every node has rewritten its register, which it does each minute. */
const PRUNING_MS = 90_000
const SMALL = { codec: 'utf8', segmentEntries: 8 } as const
const SETTINGS: TopicRequest[] = [
  { retention: {} },
  { retention: { records: 30 } },
  { cleanup: 'compact', deleteGraceMs: 0 },
  { cleanup: 'compact', compression: 'lz4' },
  { copies: 1 },
  { copies: 3 },
]
const KINDS = /dies at|with all others|restarted|is stopped|lose messages|fails at times|is cut from/
const FAULTS = [...OUTAGES, ...EVENTS.filter(([name]) => KINDS.test(name))]

/** The client's model of the topic's current incarnation. */
interface Known {
  place: DistantPartition
  producer: { id: number; epoch: number }
  sequence: number
  /** The records, by offset. Each value has the form `INCARNATION SEQUENCE`, or is null for a tombstone. */
  records: ({ key: number; value: string | null } | undefined)[]
  trimmed: number
  mayRetain: boolean
  mayCompact: boolean
}

/**
 * While nodes fail, one client appends to a topic, trims it, changes its settings, deletes it and recreates it, one operation at a time. It
 * must read back what it wrote. In the end every replica must have those records, and no node may have files of a deleted topic.
 */
export class TopicAdminStory {
  readonly world: World
  readonly counts = new Map<string, number>()
  #machine!: NodeMachine
  #cluster!: ClusterDestination
  #known!: Known
  #incarnation = 0

  constructor(seed: number, trace?: (line: string) => void) {
    this.world = new World(seed, trace)
    // Nodes keep their addresses, because the client could not find the cluster if all of them changed.
    this.world.move = () => {}
    this.world.ways.leaseEntriesMax = oneOf(this.world.random, [20, 1000])
    this.world.ways.entriesMax = oneOf(this.world.random, [3, 100_000])
  }

  run(): Promise<void> {
    return this.world.catching(() => this.#run())
  }

  async #run(): Promise<void> {
    const { world } = this
    const { random } = world
    const size = oneOf(random, [1, 3, 3, 3, 4])
    world.add()
    await world.until('the first node serves', () => world.serving.length === 1)
    while (world.nodes.length < size) world.add()
    await world.until('all nodes serve', () => world.serving.length === size)
    this.#machine = world.program().machine
    const addresses = world.nodes.map(({ host }) => ({ host: addressOf(host), port: CLIENT_PORT }))
    this.#cluster = new ClusterDestination(this.#machine, addresses, 30_000)
    await world.settled('the topic is created', this.#create())
    const activeFaults = new Set<() => void>()
    for (let count = 0; count < 14; count++) {
      if (random() < 0.3) this.#disturb(activeFaults)
      await world.settled('the client has its answer', this.#act(), 120_000 + PRUNING_MS)
      await world.pass(random() * oneOf(random, [0, 300, 1500]))
    }
    for (const endFault of activeFaults) endFault()
    for (const node of world.nodes) start(world, node)
    await world.until(
      'the cluster is healthy',
      async () => world.serving.length === size && (await world.settled('the status', isClusterHealthy(world))),
    )
    await world.settled('the client reads', this.#read())
    await this.#requireReplicas()
    await world.settled('a client of the text protocol gets the rest', this.#requireDelivered())
  }

  #disturb(activeFaults: Set<() => void>): void {
    const { world } = this
    const { random, nodes } = world
    const [name, , action] = chosen(random, FAULTS)
    const node = oneOf(random, nodes)
    const endFault = (): void => {
      if (activeFaults.delete(endFault) && typeof end === 'function') end()
    }
    let end: unknown
    world.clock.after(random() * 50, () => {
      world.say(`EVENT: node ${node.id} ${name}`)
      if (activeFaults.has(endFault))
        end = action({ world, node, other: oneOf(random, nodes), topics: [], clients: [] })
    })
    activeFaults.add(endFault)
    world.clock.after(50 + random() * oneOf(random, [2000, 8000]), endFault)
  }

  /** Retries until the cluster answers. */
  async #retry<Result>(ask: (cluster: ClusterDestination) => Promise<Result>): Promise<Result> {
    for (;;) {
      try {
        return await ask(this.#cluster)
      } catch (error) {
        if (!isTransient(error) && !['NO_QUORUM', 'UNKNOWN_OUTCOME'].includes(systemErrorCode(error))) throw error
      }
      await pause(this.#machine, 200)
    }
  }

  #act(): Promise<void> {
    const [name, action] = oneOf(this.world.random, this.#actions)
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1)
    this.world.say(`the client ${name}`)
    return action()
  }

  readonly #actions: [name: string, action: () => Promise<void>][] = [
    ...Array.from({ length: 5 }, (): [string, () => Promise<void>] => ['appends', () => this.#append()]),
    ['trims', () => this.#trim()],
    ['changes the settings', () => this.#open(oneOf(this.world.random, SETTINGS)).then(() => {})],
    ['reads', () => this.#read()],
    ['deletes', () => this.#delete()],
  ]

  async #open(settings: TopicRequest): Promise<DistantPartition> {
    if (settings.retention?.records !== undefined) this.#known.mayRetain = true
    if (settings.cleanup !== undefined) this.#known.mayCompact = true
    this.world.say(`  with ${JSON.stringify(settings)}`)
    const { config } = await this.#retry((cluster) => cluster.openTopic(TOPIC, { ...SMALL, ...settings }))
    return { topic: TOPIC, createdMs: config.createdMs, partition: 0 }
  }

  async #create(): Promise<void> {
    this.#incarnation++
    const known = { sequence: 0, records: [undefined], trimmed: 0, mayRetain: false, mayCompact: false } as Known
    this.#known = known
    known.place = await this.#open(oneOf(this.world.random, SETTINGS))
    const { lastSequences, ...producer } = await this.#retry((cluster) => cluster.openProducer('meter', [known.place]))
    if (lastSequences[0] !== -1)
      throw new Error(`a recreated topic still has ${lastSequences[0] + 1} records of its producer`)
    known.producer = producer
  }

  async #append(): Promise<void> {
    const known = this.#known
    const { random } = this.world
    for (let batches = 1 + below(random, 6); batches > 0; batches--) {
      const records = Array.from({ length: 4 }, (_, index) => ({
        key: below(random, KEYS),
        value: random() < 0.2 ? null : `${this.#incarnation} ${known.sequence + index}`,
      }))
      const { id, epoch } = known.producer
      const { region, length } = encodeBatch(
        records.map(({ key, value }) => ({
          key: Uint8Array.of(key),
          value: value === null ? null : Buffer.from(value),
        })),
        { producerId: id, producerEpoch: epoch, sequenceFirst: known.sequence, timestampMs: this.#machine.dateMs() },
      )
      stampBatch(region, 0, { baseOffset: 0, acknowledgedOffset: 0, leaseEpoch: 0, segmentId: 0 })
      known.sequence += records.length
      const batch = { batch: region.u8.slice(0, length), isFirst: true }
      const offset = await this.#retry((cluster) => cluster.append(known.place, batch))
      if (known.sequence > records.length && offset !== known.records.length)
        throw new Error(`a batch is at ${offset}, not at ${known.records.length}`)
      for (const [index, record] of records.entries()) known.records[offset + index] = record
    }
  }

  async #trim(): Promise<void> {
    const known = this.#known
    const before = below(this.world.random, known.records.length + 1)
    const { first } = await this.#retry((cluster) => cluster.trim(known.place, before))
    if (first < before) throw new Error(`a trim before ${before} has left the records from ${first} on`)
    known.trimmed = Math.max(known.trimmed, before)
  }

  async #delete(): Promise<void> {
    const { place } = this.#known
    const unknown = (error: unknown): void => {
      if (systemErrorCode(error) !== 'UNKNOWN_TOPIC') throw error
    }
    await this.#retry((cluster) => cluster.deleteTopic(TOPIC)).catch(unknown)
    if (this.world.ways.entriesMax < 100 && this.world.random() < 0.3) await this.#awaitPruning()
    await this.#create()
    const trimmed = this.#retry((cluster) => cluster.trim(place, 5))
    await trimmed.then(() => Promise.reject(new Error('a deleted topic was trimmed')), unknown)
  }

  /** Leaves the name unused until a node has forgotten it. A node that stays down prevents that. */
  async #awaitPruning(): Promise<void> {
    const isPruned = (): boolean =>
      this.world.serving.some(
        ({ node }) => !node!.parts.catalog.deleted.has(TOPIC) && node!.parts.catalog.pruned.forgotten !== undefined,
      )
    for (let ms = 0; ms < PRUNING_MS && !isPruned(); ms += 500) await pause(this.#machine, 500)
    if (isPruned()) this.counts.set('(names pruned)', (this.counts.get('(names pruned)') ?? 0) + 1)
  }

  async #read(): Promise<void> {
    const { place } = this.#known
    const { first } = await this.#retry((cluster) => cluster.trim(place, 0))
    const read = async (offset: number) => {
      const bytes = (await this.#retry((cluster) => cluster.read(place, offset, 300, offset + 1)))!
      const region = Region.allocate(bytes.length)
      region.u8.set(bytes)
      return { bytes, first: batchBaseOffset(region, 0), next: 0 }
    }
    await this.#requireRecords('the client', first, read).catch((error) => {
      if (systemErrorCode(error) !== 'OFFSET_OUT_OF_RANGE' || !this.#known.mayRetain) throw error
    })
  }

  /** Asserts that the log has exactly the expected records from `first` on. A compacted log needs only the last record of each key. */
  async #requireRecords(who: string, first: number, read: (offset: number) => Promise<Parameters<typeof valuesOf>[0]>) {
    const { records, trimmed, mayRetain, mayCompact } = this.#known
    const firstMax = mayRetain ? Math.max(records.length - 30, trimmed) : trimmed
    if (first < trimmed || first > firstMax)
      throw new Error(`${who} begins at ${first}, and ${trimmed} records were trimmed`)
    const found: (string | undefined)[] = []
    for (let offset = first; offset < records.length;) {
      const { first: from, values } = valuesOf(await read(offset))
      for (; offset < from + values.length; offset++)
        found[offset] = values[offset - from] && Buffer.from(values[offset - from]!).toString()
    }
    for (let offset = first; offset < records.length; offset++) {
      const record = records[offset]
      if (found[offset] === (record && (record.value ?? ''))) continue
      const isLast = record?.value !== null && records.findLastIndex((other) => other?.key === record?.key) === offset
      if (found[offset] !== undefined || !mayCompact || isLast)
        throw new Error(`${who} has '${found[offset]}' at ${offset}, where ${JSON.stringify(record)} was written`)
    }
  }

  async #requireReplicas(): Promise<void> {
    const { world } = this
    const { place, trimmed, records } = this.#known
    const key = `${TOPIC}${this.#incarnation > 1 ? `~${this.#incarnation - 1}` : ''}/0`
    const isClean = ({ id, disk }: WorldNode): boolean => {
      const folders = disk.list(`/data/node-${id}`).filter((name) => name.includes(TOPIC))
      return folders.every(
        // Check that `topic.json` exists, because a node may have died between creating the folder and writing that file.
        (name) =>
          name === TOPIC &&
          disk.exists(`/data/node-${id}/${name}/topic.json`) &&
          new TopicStore(disk, `/data/node-${id}`).get(name).createdMs === place.createdMs,
      )
    }
    await world.until('no node has files of a deleted topic', () => world.nodes.every(isClean))
    await world.pass(3000)
    const { copies } = await world.settled('the status', world.nodes[0].node!.parts.reads.partitionStatus(TOPIC, 0))
    for (const id of copies) {
      const { methods } = world.nodes[id - 1].node!.parts.reads
      const status = async () => (await world.settled('the status', methods.copyHere(key)))!
      await world.until(`node ${id} has all records`, async () => (await status()).committed >= records.length)
      const first = Math.max((await status()).first, trimmed)
      await world.settled(
        `node ${id} is read`,
        this.#requireRecords(`node ${id}`, first, async (offset) => (await methods.read(key, offset))!),
      )
    }
  }

  async #requireDelivered(): Promise<void> {
    const { world } = this
    const { records, trimmed, mayRetain } = this.#known
    const { text } = oneOf(world.random, world.nodes).node!.parts
    const { signal } = new AbortController()
    const delivered: string[] = []
    for (let value = await text.get(TOPIC, signal); value !== undefined; value = await text.get(TOPIC, signal))
      if (value.length > 0) delivered.push(Buffer.from(value).toString())
    // Reopening a producer uses up an offset that has no record.
    const kept = Array.from(records).slice(trimmed)
    const values = kept.map((record) => record?.value)
    if (delivered.join() !== values.filter((value) => delivered.includes(value!)).join())
      throw new Error(`GET returned ${delivered}`)
    const last = new Map(kept.slice(mayRetain ? -30 : 0).map((record) => [record?.key, record?.value]))
    for (const value of last.values())
      if (value && !delivered.includes(value)) throw new Error(`GET did not return ${value}`)
  }
}
