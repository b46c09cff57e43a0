import type { TargetedRecords } from '@walrus-log/actors/internal/log/transaction/protocol.js'
import { BATCH_HEADER_BYTES, encodeBatch, systemErrorCode } from '@walrus-log/core'
import { below } from '../../../core/test/support/random.js'
import { oneOf } from '../world/events.js'
import type { World } from '../world/world.js'
import { type Load, WorldStory } from '../world/world-story.js'
import { ConnectedProgram, type Setting, type Topic } from './connected-program.js'
import { seedsOf, settingOf } from './programs.js'

const KIB = 1024
/** The sizes at which a payload is not copied, is sent alone, is not prefetched, and needs a call of its own. */
const SIZES = [0, 16 * KIB, 32 * KIB, 64 * KIB, 200 * KIB]
/** The ends of the range, and the distances from them at which a record needs a new batch. */
const TIMESTAMPS = [0, 1, 2 ** 31 - 1, 2 ** 31, 2 ** 32, 8.64e15 - 2 ** 31 - 1, 8.64e15 - 2 ** 31, 8.64e15]
/** More batches than a node would unpack as a list. */
const MANY_BATCHES = 29_000
const ROUNDS = 4

/** A story whose client sends input at the limits. */
export class LimitsStory extends WorldStory {
  readonly #batchesMax: number

  constructor(seed: number, trace?: (line: string) => void) {
    super(seed, trace)
    this.#batchesMax = seed % 8 === 1 ? MANY_BATCHES : 200
    if (this.#batchesMax < MANY_BATCHES) return
    // Thousands of segments and leases would take minutes.
    this.sizes = [1]
    Object.assign(this.world.ways, { segmentBytes: 1024 * KIB, leaseEntriesMax: 100_000 })
  }

  override run(): Promise<void> {
    return super.run((world) => new Extremes(world, this.#batchesMax))
  }
}

interface Sent {
  timestamp: number
  bytes: number
  /** Undefined if the outcome is unknown. */
  isStored?: boolean
}

/**
 * Appends large records, many records with distant timestamps, and transactions of many batches, and makes calls that are too large.
 *
 * Invariants:
 * - Once the faults have ended, every call ends, and every transaction commits.
 * - A call that is too large is refused for its size.
 * - A record is stored at most once, with its size and timestamp; exactly once if it was acknowledged, and never if it was refused.
 */
class Extremes implements Load {
  readonly #world: World
  readonly #setting: Setting
  readonly #client: ConnectedProgram
  /** By the number at the start of the value. */
  readonly #sent: Sent[] = []
  readonly #done: Promise<void>
  #wake: () => void = () => {}
  #isEnding = false

  constructor(world: World, batchesMax: number) {
    this.#world = world
    this.#setting = settingOf(world, oneOf(world.random, [2000, 8000, 30_000]))
    this.#client = new ConnectedProgram(this.#setting)
    this.#done = this.#run(batchesMax).catch((error) => world.fail(error))
  }

  async #run(batchesMax: number): Promise<void> {
    const { random } = this.#world
    const topic = await this.#client.open('bulk', { partitions: oneOf(random, [1, 2, 5]) })
    const longest = below(random, ROUNDS)
    for (let round = 0; round < ROUNDS; round++) {
      if (!this.#isEnding) await new Promise<void>((wake) => (this.#wake = wake))
      if (round === longest) await this.#transact(topic, round, batchesMax)
      else if (random() < 0.4)
        await this.#append(topic, 4, () => Math.max(oneOf(random, SIZES) - below(random, 200), 0))
      else if (random() < 0.8) await this.#append(topic, 1 + below(random, 100), () => 0)
      else await this.#callTooLarge()
    }
  }

  #newRecord(bytesMin: number): { value: string; sent: Sent } {
    const value = `${this.#sent.length}:`.padEnd(bytesMin, 'x')
    const sent = { timestamp: oneOf(this.#world.random, TIMESTAMPS), bytes: value.length }
    this.#sent.push(sent)
    return { value, sent }
  }

  async #append(topic: Topic, count: number, bytesOf: () => number): Promise<void> {
    const producer = topic.producer()
    const append = async (): Promise<void> => {
      const { value, sent } = this.#newRecord(bytesOf())
      const code = await producer.append(value, { timestamp: sent.timestamp }).then(() => undefined, systemErrorCode)
      if (code === undefined) sent.isStored = true
      else if (code === 'NO_QUORUM' || code === 'NOT_CONNECTED') sent.isStored = false
      else if (code !== 'UNKNOWN_OUTCOME') throw new Error(`an append has failed with ${code}`)
    }
    await Promise.all(Array.from({ length: count }, append))
    await producer[Symbol.asyncDispose]()
  }

  /** Each record is a batch, as if its timestamp were far from the last one. */
  async #transact({ config }: Topic, number: number, count: number): Promise<void> {
    const batches = Array.from({ length: count }, (_, index): TargetedRecords => {
      const { value, sent } = this.#newRecord(0)
      const origin = { producerId: 0, producerEpoch: 0, sequenceFirst: 0, timestampMs: sent.timestamp }
      const { region, length } = encodeBatch([{ value: Buffer.from(value) }], origin)
      sent.isStored = true
      return {
        topic: config.name,
        createdMs: config.createdAt,
        partition: index % config.partitions,
        records: region.u8.slice(BATCH_HEADER_BYTES, length),
        recordCount: 1,
        timestampFirst: sent.timestamp,
        timestampMax: sent.timestamp,
      }
    })
    const request = { name: 'bulk', number, dateMs: this.#world.clock.dateMs(), batches, source: null, cursors: [] }
    const transact = () => this.#client.destination.transact({ ...request, awaitsRecords: true })
    await this.#client.insist(transact, 'UNKNOWN_OUTCOME')
  }

  async #callTooLarge(): Promise<void> {
    const open = () => this.#client.destination.openTopic('bulk', { rows: Array(600_000).fill({}) } as never)
    const code = await this.#client.insist(open).then(() => 'no error', systemErrorCode)
    if (code !== 'RECORD_TOO_LARGE') throw new Error(`a call that is too large has ended with ${code}`)
  }

  wake(): void {
    this.#setting.seeds.splice(0, Number.POSITIVE_INFINITY, ...seedsOf(this.#world))
    this.#client.program.machine.soon(this.#wake)
  }

  end(): Promise<void> {
    this.#isEnding = true
    this.wake()
    return this.#done
  }

  async check(): Promise<void> {
    this.#client.log.kill()
    const reader = new ConnectedProgram(settingOf(this.#world, 30_000))
    const found = new Set<Sent>()
    for await (const batch of (await reader.open('bulk')).read()) {
      for (const { value, timestamp } of batch) {
        const number = Number.parseInt(value, 10)
        const sent = this.#sent[number]
        if (sent?.isStored === false || found.has(sent)) throw new Error(`record ${number} was refused, or is doubled`)
        if (sent?.bytes !== value.length || sent.timestamp !== timestamp)
          throw new Error(`record ${number} has changed`)
        found.add(sent)
      }
    }
    const lost = this.#sent.findIndex((sent) => sent.isStored && !found.has(sent))
    if (lost >= 0) throw new Error(`record ${lost} was acknowledged, but is not stored`)
    reader.log.kill()
  }
}
