import path from 'node:path'
import { ensureLogId } from '#core/log/log-id.js'
import { loadRegistry } from '#core/log/producers/producer-registry.js'
import { type TopicConfig, TopicStore } from '#core/log/topics/topic-store.js'
import type { RecoveryMode } from '#core/segment/recovery.js'
import { verifyLog } from '#core/verify/verify-log.js'
import type { Random } from '../support/random.js'
import { registerProducer } from '../support/register-producer.js'
import type { SimulatedDisk } from '../support/simulated-disk.js'
import { CopyInUse } from './copy-in-use.js'
import { CURSOR_SEGMENT_BYTES, CursorsInUse } from './cursors-in-use.js'
import { isCorrupt, isSystemError } from './failures.js'
import { Model, TopicModel } from './model.js'
import { PartitionInUse } from './partition-in-use.js'
import { require, requireEqual } from './read-partition.js'
import type { TopicInUse, TopicSettings } from './topic-in-use.js'

export const NAMESPACE = '/data/space'
const CURSORS = '__cursors'
const LOG_ID = 'a'.repeat(32)
const SEGMENT_BYTES = 4096

/**
 * A complete log on a faulty disk, with topics, named producers and cursors. It follows the steps of the host and its writers on one
 * thread, and is compared with its model after every restart and on every read.
 */
export class LogInUse {
  readonly disk: SimulatedDisk
  readonly model = new Model()
  readonly topics = new Map<string, TopicInUse>()
  readonly cursors: CursorsInUse
  readonly copy: CopyInUse
  /** The number of recoveries checked. */
  recoveries = 0
  actions = 0
  /** The recovery mode of the next open. */
  mode: RecoveryMode = 'strict'
  readonly random: Random
  readonly #store: TopicStore
  #clock = 1_000_000

  constructor(disk: SimulatedDisk, random: Random) {
    this.disk = disk
    this.random = random
    this.#store = new TopicStore(disk, NAMESPACE)
    const directory = this.#store.partitionDirectory(CURSORS, 0)
    this.cursors = new CursorsInUse(this.model, { disk, directory, now: () => this.now() })
    this.copy = new CopyInUse(disk, NAMESPACE, () => this.now())
    this.attempt(() => this.#openAll())
  }

  now(): number {
    return ++this.#clock
  }

  /** Runs an action, and handles any failure as a real log would. */
  attempt(action: () => void): void {
    let failure: unknown
    try {
      if (!this.#isOpen) this.#restart()
      action()
    } catch (error) {
      failure = error
    }
    if (failure !== undefined && !isSystemError(failure) && !this.#isCausedByDroppedPages(failure)) throw failure
    if (this.disk.isDead) this.#endProcess(this.disk.isPowerLostWithProcess)
    // Reported corruption leads to a restart, which recovers as much as possible.
    else if (isCorrupt(failure)) this.#endProcess(false)
    else if (this.#isOpen && failure !== undefined) this.#makeSure()
  }

  #isOpen = false

  /** Whether dropped pages explain a corruption error. That is possible only for data that never had to be synced. */
  #isCausedByDroppedPages(error: unknown): boolean {
    return isCorrupt(error) && [...this.#allPartitions()].some(({ mayBeDamaged }) => mayBeDamaged)
  }

  *#allPartitions(): Generator<PartitionInUse> {
    yield this.cursors.partition
    for (const { partitions } of this.topics.values()) yield* partitions
  }

  /** Finishes the work that a failure interrupted, if the disk allows it. */
  #makeSure(): void {
    for (const partition of this.#allPartitions()) {
      try {
        partition.makeSure()
      } catch (error) {
        if (!isSystemError(error) && !this.#isCausedByDroppedPages(error)) throw error
        if (this.disk.isDead) return this.#endProcess(this.disk.isPowerLostWithProcess)
        if (isCorrupt(error)) return this.#endProcess(false)
      }
    }
    this.#finishTopicChange()
  }

  losePower(): void {
    this.#endProcess(true)
  }

  kill(): void {
    this.#endProcess(false)
  }

  #endProcess(isPowerLost: boolean): void {
    for (const partition of this.#allPartitions()) partition.end(isPowerLost)
    this.#isOpen = false
    if (isPowerLost) this.disk.losePower(this.random)
    else this.disk.restart()
    this.#restart()
  }

  /** Tries to open three times with faults enabled, then once without. */
  #restart(): void {
    for (let attempt = 0; attempt < 3; attempt++) {
      try {
        return this.#openAll()
      } catch (error) {
        if (!isSystemError(error) && !this.#isCausedByDroppedPages(error)) throw error
        if (this.disk.isDead && this.disk.isPowerLostWithProcess) {
          for (const partition of this.#allPartitions()) partition.end(true)
          this.disk.losePower(this.random)
        } else if (this.disk.isDead) this.disk.restart()
        for (const partition of this.#allPartitions()) partition.openingFailed()
      }
    }
    this.disk.bytesFree = Number.POSITIVE_INFINITY
    this.disk.calmly(() => this.#openRepaired())
  }

  /** In an unsynced topic, a failed sync may corrupt sealed segments. The documented remedy is a repair. */
  #openRepaired(): void {
    try {
      this.#openAll()
    } catch (error) {
      if (!this.#isCausedByDroppedPages(error)) throw error
      for (const topic of this.topics.values())
        for (const partition of topic.partitions) partition.repair(topic.config.name)
      this.#openAll()
    }
  }

  #openAll(): void {
    this.disk.makeDirectory(NAMESPACE)
    this.#store.finishDeletions()
    ensureLogId(this.disk, NAMESPACE, LOG_ID)
    this.#settleTopics(this.#store.list())
    this.#openCursors()
    for (const topic of this.topics.values()) this.#openTopic(topic)
    this.recoveries++
    this.#isOpen = true
  }

  /** Checks that the topics on disk match the model. A topic that was being created or deleted may or may not exist. */
  #settleTopics(found: readonly TopicConfig[]): void {
    const { model } = this
    const names = new Set(found.map(({ name }) => name))
    const { making, deleting } = model
    if (making !== undefined && names.has(making.name)) model.topics.set(making.name, making)
    if (deleting !== undefined && !names.has(deleting)) model.topics.delete(deleting)
    model.making = undefined
    model.deleting = undefined
    for (const config of found) {
      if (config.name === CURSORS) continue
      const topic = model.topics.get(config.name)
      require(topic?.createdMs === config.createdMs, `topic ${config.name} of ${config.createdMs} should not exist`)
      if (this.topics.get(config.name)?.model !== topic) this.#use(config, topic!)
    }
    for (const name of model.topics.keys()) require(names.has(name), `topic ${name} is gone`)
    for (const name of this.topics.keys()) if (!names.has(name)) this.topics.delete(name)
  }

  #use(config: TopicConfig, model: TopicModel): TopicInUse {
    const partitions = model.partitions.map((partition, number) => {
      return new PartitionInUse({
        disk: this.disk,
        directory: this.#store.partitionDirectory(config.name, number),
        partition: number,
        segmentBytes: config.segmentBytes,
        segmentEntries: config.segmentEntries,
        isPowerSafe: model.isPowerSafe,
        now: () => this.now(),
        model: partition,
      })
    })
    const topic = { config, partitions, model, ids: new Map<string, number>(), opened: new Set<string>() }
    this.topics.set(config.name, topic)
    return topic
  }

  #openTopic(topic: TopicInUse): void {
    const { config, partitions, model } = topic
    topic.opened.clear()
    const registry = loadRegistry(this.disk, path.join(NAMESPACE, config.name))
    for (const [name, { id, epoch }] of Object.entries(registry?.producers ?? {})) {
      const known = model.names.get(name)
      require(known !== undefined && epoch >= known.epoch && epoch <= known.epochMax, `epoch ${epoch} of ${name}`)
      model.names.set(name, { epoch, epochMax: epoch })
      topic.ids.set(name, id)
    }
    for (const [name, { epoch }] of model.names) {
      require(epoch === 0 || registry?.producers[name] !== undefined, `producer ${name} is missing from the registry`)
    }
    for (const [number, partition] of partitions.entries()) {
      const since = registry?.since[number] ?? undefined
      const epochs = new Map(Object.values(registry?.producers ?? {}).map(({ id, epoch }) => [id, epoch]))
      partition.fences = since === undefined ? undefined : { since, epochs }
      const { isDoubtful } = partition
      const { durable } = partition.model
      partition.recover(this.mode)
      for (const [name, id] of topic.ids) {
        const last = partition.log!.producers.lastSequence(id)
        if (isDoubtful) partition.model.loseProgress(name, last + 1, durable)
        requireEqual(last, partition.model.sequenceNext(name) - 1, `last sequence of ${name}`)
      }
    }
    this.cursors.place(topic)
  }

  #openCursors(): void {
    if (!this.disk.exists(path.join(NAMESPACE, CURSORS, 'topic.json'))) {
      require(this.cursors.partition.model.acknowledged === 0, 'the cursor log is gone')
      const request = { durability: 'disk' as const, segmentBytes: CURSOR_SEGMENT_BYTES }
      this.#store.open(CURSORS, request, { durability: 'disk' }, this.now())
    }
    this.cursors.recover(this.mode)
  }

  createTopic({ name, partitions, isPowerSafe, segmentEntries }: TopicSettings): void {
    const durability = isPowerSafe ? 'disk' : 'os'
    const createdMs = this.now()
    this.model.making = new TopicModel(name, { createdMs, partitions, isPowerSafe })
    const request = { partitions, durability, segmentBytes: SEGMENT_BYTES, segmentEntries, cleanup: 'compact' } as const
    const config = this.#store.open(name, request, { durability: 'disk' }, createdMs)
    const model = this.model.making
    this.model.topics.set(name, model)
    this.model.making = undefined
    this.#openTopic(this.#use(config, model))
  }

  deleteTopic({ config, partitions }: TopicInUse): void {
    for (const partition of partitions) partition.close()
    this.model.deleting = config.name
    this.#store.delete(config.name, this.now())
    this.model.deleting = undefined
    this.model.topics.delete(config.name)
    this.topics.delete(config.name)
    this.cursors.forgetTopic(config.name)
  }

  /** Restarts the process if a failed call left part of the log closed, or if it is now unknown whether a topic exists. */
  #finishTopicChange(): void {
    const { making, deleting } = this.model
    const isOpen = [...this.#allPartitions()].every(({ isClosed }) => !isClosed)
    if (making !== undefined || deleting !== undefined || !isOpen) this.#endProcess(false)
  }

  backUp(steps: number, meanwhile: () => void): void {
    for (const partition of this.#allPartitions()) {
      if (partition.options.isPowerSafe) partition.sync()
      else partition.makeSure()
    }
    this.copy.update([...this.topics.values()], steps, meanwhile)
  }

  /** Opens a named producer, which silently fences earlier producers of that name. */
  openName(topic: TopicInUse, name: string): void {
    const { config, partitions, model, ids } = topic
    const known = model.names.get(name) ?? { epoch: 0, epochMax: 0 }
    model.names.set(name, { epoch: known.epoch, epochMax: known.epochMax + 1 })
    for (const partition of partitions) partition.makeSure()
    const directory = path.join(NAMESPACE, config.name)
    const offsets = partitions.map((partition) => partition.model.acknowledged)
    const { producer, registry } = registerProducer(this.disk, directory, name, offsets)
    require(producer.epoch > known.epoch, `epoch ${producer.epoch} of ${name} is new`)
    model.names.set(name, { epoch: producer.epoch, epochMax: producer.epoch })
    ids.set(name, producer.id)
    topic.opened.add(name)
    for (const [number, partition] of partitions.entries()) {
      partition.fences ??= { since: registry.since[number]!, epochs: new Map() }
      partition.fences.since = registry.since[number]!
      partition.fences.epochs.set(producer.id, producer.epoch)
      partition.log!.producers.fence(producer.id, producer.epoch)
      const last = partition.log!.producers.lastSequence(producer.id)
      requireEqual(last, partition.model.sequenceNext(name) - 1, `last sequence of ${name}`)
    }
  }

  /** Closes the log cleanly and verifies every byte. `isFresh` means that no fault has occurred since it was opened. */
  closeAndVerify(isFresh = false): void {
    for (const partition of this.#allPartitions()) partition.close()
    this.disk.calmly(() => {
      const reports = [...verifyLog({ fs: this.disk, directory: NAMESPACE, nowMs: this.now() })]
      const findings = reports.flatMap((report) => [
        ...report.findings,
        ...report.partitions.flatMap((partition) => partition.findings),
      ])
      // Unless the log is fresh, ignore the findings that the next open repairs. They result from a failure to write the second state slot,
      // or to create or remove a segment.
      const counted = findings.filter(({ kind }) => isFresh || (kind !== 'state' && kind !== 'header'))
      requireEqual(counted.map(({ file, what }) => `${file} ${what}`).join(), '', 'findings in an intact log')
    })
    for (const partition of this.#allPartitions()) partition.end(false)
    this.#isOpen = false
    this.disk.restart()
  }

  /** Reopens the log after `closeAndVerify`. */
  reopen(): void {
    this.#restart()
  }
}
