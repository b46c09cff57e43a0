// One seed of the mirror simulation. A log does random work, even between two of the mirror's reads, while the store fails, processes
// crash,
// power fails and hosts are lost. Every commit that changes the log is restored and compared with the history.

import assert from 'node:assert/strict'
import path from 'node:path'
import { CURSOR_TOPIC, readStub, type TopicRequest, type WalrusError } from '@walrus-log/core'
import { PINNED_FILES_MAX } from '#store/mirror/cut-files.js'
import { extentsOf } from '#store/protocol/index.js'
import type { TortureCounts, Trace } from '../../../core/test/simulation/run-seeds.js'
import type { Keyed } from '../../../core/test/support/keyed.js'
import { below, type Random, randomOf } from '../../../core/test/support/random.js'
import { randomFaults } from '../support/simulated-store.js'
import { History } from './history.js'
import { MirroredHost, restore, World } from './mirrored-host.js'
import { DIRECTORY, type SimulatedPartition } from './simulated-log.js'

const TOPICS: Record<string, TopicRequest> = {
  [CURSOR_TOPIC]: { segmentEntries: 3 },
  orders: { partitions: 2, segmentEntries: 6, compression: 'lz4' },
  states: { segmentEntries: 4, cleanup: 'compact' },
  brief: { segmentEntries: 8 },
  unsynced: { partitions: 2, segmentEntries: 10, durability: 'os' },
}
const NAMES = Object.keys(TOPICS)
const TURNS = 40

/** Whether a trim treats the segments as large, and so removes even the newest. */
const hasLargeSegments = (seed: number): boolean => seed % 4 === 3

export const runStory = (seed: number, counts: TortureCounts, trace?: Trace): Promise<void> =>
  new Story(randomOf(seed), counts, trace, false, hasLargeSegments(seed)).run()

/** Like `runStory`, but objects also vanish while their records are still on disk. */
export const runVanishingStory = (seed: number, counts: TortureCounts, trace?: Trace): Promise<void> =>
  new Story(randomOf(seed), counts, trace, true, hasLargeSegments(seed)).run()

class Story {
  readonly #random: Random
  readonly #counts: TortureCounts
  readonly #trace: Trace | undefined
  readonly #world: World
  readonly #isLarge: boolean
  readonly #hasLosses: boolean
  /** The bucket lacks an object, so its commits are not required to be restorable. */
  #isIncomplete = false
  #history = new History()
  #host!: MirroredHost
  #hostCount = 0
  /** Completes the write that has not been acknowledged yet. */
  #unacknowledged: (() => void) | undefined
  readonly #producers = new Map<string, { id: number; epoch: number }>()
  readonly #commits: { objects: Map<string, Uint8Array>; promised: number }[] = []
  /** The probability that the log takes a step before any given call of the mirror. */
  #busyness: number
  /** Steps that the log may still take in this turn. */
  #stepsLeft = 0

  constructor(random: Random, counts: TortureCounts, trace: Trace | undefined, hasLosses: boolean, isLarge: boolean) {
    this.#isLarge = isLarge
    this.#hasLosses = hasLosses
    this.#random = random
    this.#counts = counts
    this.#trace = trace
    this.#world = new World(random)
    this.#busyness = [0.02, 0.1, 0.3][below(random, 3)]
  }

  async run(): Promise<void> {
    const random = this.#random
    const { bucket, time } = this.#world
    this.#host = new MirroredHost(this.#world)
    // In some runs, the log already has records before it gets a store.
    for (let count = below(random, 2) * 40; count > 0; count--) this.#step()
    this.#acknowledge()
    await this.#start(this.#host)
    bucket.faults = randomFaults(random)
    for (let turn = 0; turn < TURNS; turn++) {
      this.#stepsLeft = 12
      for (let count = below(random, 6); count > 0; count--) this.#step()
      const chance = random()
      if (chance < 0.3) this.#promise()
      else if (chance < 0.4) this.#toggleOutage()
      else if (chance < 0.44) await this.#crash()
      else if (chance < 0.47) await this.#loseHost()
      else if (chance < 0.52) await this.#losePower()
      else if (chance < 0.62 && this.#hasLosses) await this.#loseObjects()
      await time.pass(below(random, 1500))
      await this.#checkCommits()
    }
    await this.#finish()
  }

  async #start(host: MirroredHost): Promise<void> {
    const { bucket } = this.#world
    const faults = { ...bucket.faults }
    // Opening fails if the store keeps failing. A separate simulation covers that.
    bucket.heal()
    this.#host = host
    this.#producers.clear()
    this.#stepsLeft = 0
    const meanwhile = (chance: number): void => {
      while (this.#stepsLeft > 0 && this.#random() < chance) {
        this.#stepsLeft--
        this.#step()
      }
    }
    host.beforeCall = () => meanwhile(this.#busyness)
    host.log.beforePoint = () => meanwhile(2 * this.#busyness)
    const { onCommit } = host.mirror.writerHooks
    host.mirror.writerHooks.onCommit = (update) => {
      if (update.partitions.size + update.state.size > 0) this.#noteCommit()
      onCommit(update)
    }
    await host.start(`host${this.#hostCount}`)
    bucket.faults = faults
  }

  #noteCommit(): void {
    if (this.#isIncomplete) return
    this.#commits.push({ objects: new Map(this.#world.bucket.objects), promised: this.#history.promised })
  }

  async #checkCommits(): Promise<void> {
    for (const { objects, promised } of this.#commits.splice(0)) {
      this.#history.check(await restore(objects, this.#world.clock), promised)
      this.#counts.recoveries++
    }
    const { counts, events } = this.#host
    assert(counts.openFilesMax <= PINNED_FILES_MAX + 2, 'the mirror holds too many files open')
    const isExpected = ({ code, message }: WalrusError): boolean =>
      code === 'STORE_UNAVAILABLE' || (this.#hasLosses && message.includes('the store has lost'))
    for (const event of events) if ('error' in event && !isExpected(event.error)) throw event.error
  }

  #promise(): void {
    const history = this.#history
    const { moment } = history
    this.#trace?.(`stored() at ${moment}`)
    const keep = (): void => {
      history.promised = Math.max(history.promised, moment)
      this.#noteCommit()
    }
    // Ignore the rejection that a crash causes.
    this.#host.mirror.stored().then(keep, () => {})
  }

  #toggleOutage(): void {
    const { bucket } = this.#world
    bucket.outage = bucket.outage === undefined ? 'transient' : undefined
    this.#count('outage begins or ends')
  }

  #kill(): void {
    // Recovery keeps the pending write, so it counts as acknowledged from now on.
    this.#acknowledge()
    this.#host.mirror.abort()
    assert.equal(this.#host.counts.openFiles, 0, 'an aborted mirror has open files')
  }

  /** The log keeps working during the repair, and `stored` must not resolve until the bucket is restorable again. */
  async #loseObjects(): Promise<void> {
    const { bucket, time } = this.#world
    const { mirror, writer, disk } = this.#host
    const history = this.#history
    const [local, stubbed] = [new Set<string>(), new Set<string>()]
    for (const { files } of writer.manifest.partitions.values()) {
      for (const file of files.values()) {
        const name = path.join(DIRECTORY, file.partition, file.name)
        for (const { key } of extentsOf(file)) (disk.exists(name) && readStub(disk, name) ? stubbed : local).add(key)
      }
    }
    const keys = [...local].filter((key) => !stubbed.has(key) && this.#random() < 0.3)
    this.#isIncomplete = true
    bucket.outage = undefined
    // Allow no more steps: the first loss starts a cut, during which the log could offload a file whose object is deleted next.
    this.#stepsLeft = 0
    for (const key of keys) {
      this.#count('object lost', key)
      bucket.objects.delete(key)
      mirror.noteMissing(key)
    }
    const { moment } = history
    this.#stepsLeft = 12
    await time.run(mirror.stored(), 600_000)
    this.#isIncomplete = false
    history.promised = Math.max(history.promised, moment)
    this.#noteCommit()
  }

  async #crash(): Promise<void> {
    this.#count('crash')
    this.#kill()
    const { disk } = this.#host
    disk.restart()
    await this.#start(new MirroredHost(this.#world, disk))
  }

  async #losePower(): Promise<void> {
    const world = this.#world
    this.#count('power failure')
    this.#kill()
    const { disk } = this.#host
    if (this.#random() < 0.5) disk.writeBack(this.#random)
    disk.losePower(this.#random)
    const faults = { ...world.bucket.faults }
    const host = new MirroredHost(world, disk)
    await this.#start(host)
    assert.deepEqual(host.openingEvents, [], 'a directory does not resume after a power failure')
    this.#noteCommit()
    await this.#checkCommits()
    const stored = await world.restore()
    // The partitions have lost different amounts, so the log matches no moment in the history. Start a new history from the next cut.
    world.bucket.heal()
    await host.stored()
    await world.restore()
    for (const { name } of host.log.topics.list()) host.log.topic(name, TOPICS[name])
    await host.stored()
    world.bucket.faults = faults
    this.#commits.length = 0
    const found = await world.restore()
    if (this.#history.checkSurvivors(found, stored) > 0) this.#count('records lost with the power')
    this.#history = new History(found)
  }

  async #loseHost(): Promise<void> {
    this.#count('host lost')
    this.#kill()
    this.#hostCount++
    const host = new MirroredHost(this.#world)
    await this.#start(host)
    // The former host is now fenced, so none of its commits can arrive late.
    this.#noteCommit()
    await this.#checkCommits()
    this.#history = new History(await this.#world.restore())
  }

  async #finish(): Promise<void> {
    const { bucket } = this.#world
    this.#stepsLeft = 0
    this.#acknowledge()
    bucket.heal()
    await this.#host.close(120_000)
    this.#history.promised = this.#history.moment
    this.#noteCommit()
    await this.#checkCommits()
    const { writer, log, counts, lag } = this.#host
    assert(writer.manifest.isClosed, 'the lease is not free')
    assert.deepEqual([counts.openFiles, lag], [0, { seconds: 0, bytes: 0 }])
    for (const partition of [...log.open.values()].flat()) assert.deepEqual(partition.committed, partition.point)
    for (const { partition, files } of writer.manifest.partitions.values()) {
      const local = log.fs.list(`${log.topics.partitionDirectory(partition.split('/')[0], Number(partition.at(-1)))}`)
      for (const name of files.keys()) assert(local.includes(name), `${partition}/${name} is only in the bucket`)
    }
  }

  #step(): void {
    const random = this.#random
    const history = this.#history
    const { log, mirror } = this.#host
    this.#counts.actions++
    this.#acknowledge()
    const name = NAMES[below(random, NAMES.length)]
    const chance = random()
    if (chance < 0.04 && name !== CURSOR_TOPIC && history.live(name) !== undefined) {
      this.#count('topic deleted', name)
      log.deleteTopic(name)
      this.#producers.delete(name)
      history.live(name)!.deleted = ++history.moment
      return
    }
    const partitions = log.topic(name, TOPICS[name])
    const topic = history.live(name) ?? history.create(log.topics.get(name))
    const index = below(random, partitions.length)
    const partition = partitions[index]
    const isCompacted = topic.config.cleanup === 'compact'
    if (chance < 0.08) this.#producers.set(name, log.openProducer(name))
    else if (chance < 0.2) partition.seal()
    else if (chance < 0.3 && isCompacted) {
      this.#count('compaction', name)
      partition.seal()
      partition.compact()
    } else if (chance < 0.3) {
      const offset = partition.offsetFirst + below(random, partition.point.offset - partition.offsetFirst + 1)
      this.#count('trim', `${name}/${index} at ${offset}`)
      partition.trim(offset, this.#isLarge)
      const { trims } = topic.partitions[index]
      trims.set(offset, trims.get(offset) ?? ++history.moment)
    } else if (chance < 0.4) {
      const bases = partition.fullBases()
      if (topic.config.compression !== undefined) for (const base of bases) partition.compress(base)
      if (isCompacted || name === CURSOR_TOPIC) return
      const ask = () => mirror[this.#hasLosses ? 'offloadable' : 'settled'](name, index, bases)
      for (const settled of this.#settled(ask))
        if (partition.stub(settled)) this.#count('stub', `${name}/${index} at ${settled.baseOffset}`)
    } else this.#write(name, index, partition)
  }

  /** The mirror's thread replies between cuts, so the log takes no steps during the call. */
  #settled<Result>(ask: () => Result): Result {
    const stepsLeft = this.#stepsLeft
    this.#stepsLeft = 0
    const result = ask()
    this.#stepsLeft = stepsLeft
    return result
  }

  #write(name: string, index: number, partition: SimulatedPartition): void {
    const random = this.#random
    const history = this.#history
    const topic = history.live(name)!
    const isCompacted = topic.config.cleanup === 'compact'
    const records = Array.from({ length: 1 + below(random, 3) }, (): Keyed => {
      const value = `${history.moment} `.repeat(1 + below(random, 60))
      return isCompacted ? { key: `k${below(random, 4)}`, value: random() < 0.3 ? null : value } : { key: null, value }
    })
    const producer = this.#producers.get(name)
    assert.equal(
      partition.log.offsetNext,
      topic.partitions[index].records.length,
      `${name}/${index} reuses or skips offsets`,
    )
    partition.write(records, producer)
    this.#unacknowledged = () => {
      partition.acknowledge()
      const moment = ++history.moment
      this.#trace?.(`${moment}: ${name}/${index} has ${JSON.stringify(partition.point)}`)
      topic.partitions[index].records.push(...records.map((record) => ({ ...record, moment })))
      if (producer !== undefined && !topic.epochs.has(producer.epoch)) topic.epochs.set(producer.epoch, moment)
    }
    const chance = random()
    if (chance < 0.7) this.#acknowledge()
    else if (chance < 0.75) {
      this.#unacknowledged = () => {
        this.#count('failed write', name)
        partition.discard()
      }
    }
  }

  #acknowledge(): void {
    this.#unacknowledged?.()
    this.#unacknowledged = undefined
  }

  #count(what: string, detail = ''): void {
    this.#trace?.(`${this.#history.moment}: ${what} ${detail}`)
    this.#counts.faults.set(what, (this.#counts.faults.get(what) ?? 0) + 1)
  }
}
