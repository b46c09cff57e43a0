// A cut is a consistent snapshot of the log: if it contains a record, it contains everything acknowledged before that record was written.
//
// 1. Scan the folders that have changed. Every trim and compaction found there depends only on records that are already acknowledged.
// 2. Read the ends of all open partitions, as of a single instant.
// 3. Read the notices again, and restart if a topic was opened or closed: a record may depend on a partition that was not read.
// 4. Plan the changes, using the current producers. A file that is read later must still be the one that was scanned.
//
// A damaged topic is skipped, and the cut covers all other topics.
//
// `core/backup/cut.ts` does the same from another process, and therefore has to scan every file.

import type { LogLink, LogNotice } from '@walrus-log/actors/internal/log/store/store.js'
import { CURSOR_TOPIC, type FileSystem, isName, logFlags, STAGING_TOPIC, WalrusError } from '@walrus-log/core'
import type { Manifest, ManifestChanges } from '../protocol/index.js'
import { BatchVerifier } from './batch-verifier.js'
import { CutFiles, isOutdated, outdatedError } from './cut-files.js'
import { DamagedTopics, isDamage } from './damaged-topics.js'
import { DAMAGED_KEY, mirroredTopics, parsePartitionPath } from './layout.js'
import type { MirroredPartition, PartitionChanges, Point, Upload } from './mirrored-partition.js'
import { type LogFolder, MirroredTopic, type TopicChanges } from './mirrored-topic.js'

export type LogSource = Pick<LogLink, 'localPoint' | 'takeNotices'>

export interface MirrorCut {
  /** Undefined if the bucket is up to date. */
  changes: ManifestChanges | undefined
  bytes: number
  /** The error of each damaged topic that was skipped. */
  damage: ReadonlyMap<string, unknown>
  /**
   * Call this once the cut is committed. Returns the partition ends that have moved since the last call, omitting new records in topics for
   * which `isHeld` is true. A newly opened partition's first end is always returned, so that its topic can be opened and trimmed.
   */
  confirm(isHeld: (topic: string) => boolean): { slot: number; point: Point }[]
}

interface OpenPartition {
  readonly slot: number
  readonly point: Point
  partition: MirroredPartition
  topic: MirroredTopic
  /** The last point known to be in the bucket. Undefined until a cut that includes this slot is committed. */
  confirmed: Point | undefined
}

/** Limit on attempts per cut. Few are needed, because each one scans only what has changed since the previous one. */
const ATTEMPTS_MAX = 100

/** Ignores errors while computing an estimate. Retention may just have removed a file, and the next cut reports real disk errors. */
function unlessFailing<Result>(action: () => Result): Result | undefined {
  try {
    return action()
  } catch {
    return undefined
  }
}

/**
 * Takes cuts of a log that this process writes, one at a time. A cut makes no system call for an unchanged partition.
 *
 * Invariant: for a topic not in `#dirty`, or a partition not in `#active`, the bucket matches the last scan.
 */
export class Cutter {
  readonly #log: LogFolder
  readonly #source: LogSource
  readonly #onRead: (bytes: number) => void
  readonly #topics = new Map<string, MirroredTopic>()
  /** Topics whose identity, settings or producers may differ from the bucket's. */
  readonly #dirty = new Set<MirroredTopic>()
  readonly #active = new Map<MirroredPartition, MirroredTopic>()
  /** `opened` notices whose topics have not been scanned yet. */
  readonly #opening = new Map<string, { createdMs: number; slots: number[] }>()
  readonly #open = new Map<MirroredPartition, OpenPartition>()
  /** The values of `#open`, in the order in which `readSteadyPoints` reads them. */
  #slots: OpenPartition[] | undefined
  readonly #damaged = new DamagedTopics((name) => this.#topics.has(name))
  readonly holdsBack = this.#damaged.holdsBack
  #isRetryDue = false
  /** The last topic whose files changed during a cut. */
  #changedTopic: string | undefined
  #hasListed = false

  constructor(
    { fs, directory }: { fs: FileSystem; directory: string },
    source: LogSource,
    manifest: () => Manifest,
    onRead: (bytes: number) => void,
  ) {
    let serial = 0
    const newId = (): string => `${manifest().epoch}.${serial++}`
    const uploads = { files: new CutFiles(fs), verifier: new BatchVerifier(), newId }
    this.#log = { fs, directory, manifest, uploads }
    this.#source = source
    this.#onRead = onRead
  }

  /**
   * Pins some of the cut's files until `release`. The first cut reads the open segment of every closed partition, which can be slow, so it
   * returns undefined when `mustPause` is true; call it again to continue. Rethrows disk errors, except for damage to a single topic.
   */
  take(mustPause: () => boolean): MirrorCut | undefined {
    this.takeNotices()
    if (this.#isRetryDue) this.#damaged.retry()
    this.#isRetryDue = false
    let cause: unknown
    const changed = new Set<string | undefined>()
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const damagedCount = this.#damaged.errors.size
      this.#changedTopic = undefined
      try {
        if (!this.#scan(mustPause)) return undefined
        const cut = this.#maybeCut()
        if (cut !== undefined) return cut
      } catch (error) {
        this.release()
        if (!isOutdated(error)) throw error
        cause = error
      }
      if (this.#damaged.errors.size > damagedCount) attempt--
      else changed.add(this.#changedTopic)
    }
    const error = new WalrusError(
      'STORE_UNAVAILABLE',
      `no consistent cut of ${this.#log.directory} could be taken, because its files keep changing or one is missing; this will be retried. If it persists, close the log and run 'walrus verify ${logFlags(this.#log.directory)}'`,
      { cause },
    )
    const [topic] = changed
    if (topic === undefined || changed.size > 1) throw error
    this.#damaged.add(topic, error)
    return undefined
  }

  /** Makes the next cut retry the damaged topics. */
  retryDamaged(): void {
    this.#isRetryDue = true
  }

  /** Closes the pinned files. The cut remains usable as long as its files exist. */
  release(): void {
    this.#log.uploads.files.unpinAll()
  }

  /** Makes the next cut reread the JSON files of all open topics, even idle ones, because no notice is sent when they change. */
  recheckOpenTopics(): void {
    for (const { topic } of this.#open.values()) this.#dirty.add(topic)
  }

  /** An estimate of the record bytes that are not in the bucket yet. */
  lagBytes(): number {
    let bytes = 0
    const add = (partition: MirroredPartition, end?: Point): void => {
      bytes += unlessFailing(() => partition.lagBytes(end)) ?? 0
    }
    // Include topics that were opened while a commit was pending.
    for (const name of this.#opening.keys()) unlessFailing(() => this.#scanTopic(this.#topicOf(name)))
    const now: Point = { baseOffset: 0, position: 0, offset: 0 }
    for (const { partition, slot, confirmed } of this.#open.values())
      if (this.#source.localPoint(slot, now).offset !== confirmed?.offset) add(partition, now)
    for (const partition of this.#active.keys()) if (!this.#open.has(partition)) add(partition)
    return bytes
  }

  /** Processes the log's notices. Returns whether a topic was opened or closed. */
  takeNotices(): boolean {
    let hasSlotsChanged = false
    for (const notice of this.#source.takeNotices()) {
      this.#note(notice)
      hasSlotsChanged ||= notice.type === 'opened' || notice.type === 'closed'
    }
    return hasSlotsChanged
  }

  #note(notice: LogNotice): void {
    const topic = this.#topicOf(notice.topic)
    // A trim, a deletion or a recovery may have removed the damage.
    this.#isRetryDue ||= this.#damaged.isHeld(topic.name)
    if (notice.type === 'partition') {
      const partition = topic.partitions[notice.partition]
      if (partition === undefined) return
      partition.noteChange(notice.rewritten)
      this.#active.set(partition, topic)
      return
    }
    this.#dirty.add(topic)
    if (notice.type === 'topic') return
    this.#damaged.delete(topic.name)
    if (notice.type === 'opened') this.#opening.set(topic.name, notice)
    else this.#opening.delete(topic.name)
    for (const partition of topic.partitions) {
      partition.noteRecovery()
      this.#active.set(partition, topic)
      this.#open.delete(partition)
    }
    this.#slots = undefined
  }

  #topicOf(name: string): MirroredTopic {
    let topic = this.#topics.get(name)
    if (topic === undefined) {
      topic = new MirroredTopic(this.#log, name)
      this.#topics.set(name, topic)
      this.#dirty.add(topic)
    }
    return topic
  }

  #listTopics(): void {
    const { fs, directory, manifest } = this.#log
    for (const { name, files } of mirroredTopics(manifest())) this.#topicOf(name).noteStored(files.keys())
    for (const name of fs.list(directory)) if (isName(name)) this.#topicOf(name)
    this.#hasListed = true
  }

  /** Returns false if it paused before finishing. */
  #scan(mustPause: () => boolean): boolean {
    if (!this.#hasListed) this.#listTopics()
    this.takeNotices()
    for (const topic of this.#dirty)
      if (!this.#damaged.isHeld(topic.name)) this.#inTopic(topic, () => this.#scanTopic(topic))
    for (const [partition, { name }] of this.#active) {
      if (this.#damaged.isHeld(name)) continue
      this.#guarded(partition, () => partition.scan())
      if (this.#open.has(partition) || partition.knowsEndAtRest) continue
      this.#guarded(partition, () => partition.endAtRest())
      if (mustPause()) return false
    }
    return true
  }

  #maybeCut(): MirrorCut | undefined {
    this.#slots ??= [...this.#open.values()]
    if (!readSteadyPoints(this.#slots, (slot, into) => this.#source.localPoint(slot, into))) return undefined
    if (this.takeNotices()) return undefined
    return this.#plan(this.#slots)
  }

  #scanTopic(topic: MirroredTopic): void {
    const before = topic.partitions
    topic.scan()
    if (topic.partitions !== before) {
      for (const [index, partition] of before.entries()) {
        if (topic.partitions[index] === partition) continue
        this.#active.delete(partition)
        if (this.#open.delete(partition)) this.#slots = undefined
      }
      for (const partition of topic.partitions) this.#active.set(partition, topic)
    }
    const opened = this.#opening.get(topic.name)
    if (opened === undefined || opened.createdMs !== topic.createdMs) return
    this.#opening.delete(topic.name)
    // Skip partitions that are still being added. They have no slots or records yet.
    for (const [index, partition] of topic.partitions.slice(0, opened.slots.length).entries()) {
      const point = { baseOffset: 0, position: 0, offset: 0 }
      this.#open.set(partition, { slot: opened.slots[index], point, partition, topic, confirmed: undefined })
    }
    this.#slots = undefined
  }

  /** After a failure, discards everything cached about the partition and its topic. */
  #guarded<Result>(partition: MirroredPartition, action: () => Result, probe?: () => void): Result {
    try {
      return action()
    } catch (error) {
      partition.noteChange('all')
      if (isDamage(error)) partition.noteDamage()
      const topic = this.#topicOf(parsePartitionPath(partition.path).topic)
      this.#dirty.add(topic)
      throw this.#blame(topic, error, probe)
    }
  }

  #inTopic(topic: MirroredTopic, action: () => void): void {
    try {
      action()
    } catch (error) {
      throw this.#blame(topic, error)
    }
  }

  /** Records damage in the topic and converts the error to `outdatedError`, so that the cut is retaken without that topic. */
  #blame({ name }: MirroredTopic, error: unknown, probe?: () => void): unknown {
    this.#changedTopic = name
    if (!isDamage(error)) return error
    this.#damaged.add(name, error, probe)
    return outdatedError(name)
  }

  #endOf(partition: MirroredPartition): Point {
    return this.#open.get(partition)?.point ?? partition.endAtRest()
  }

  #plan(slots: readonly OpenPartition[]): MirrorCut {
    const moved = slots.filter(
      ({ point, confirmed, topic }) =>
        (point.offset !== confirmed?.offset || point.baseOffset !== confirmed.baseOffset) &&
        !this.#damaged.isHeld(topic.name),
    )
    for (const { partition, topic } of moved) this.#active.set(partition, topic)
    const changes: PartitionChanges & TopicChanges = {
      removePartitions: [],
      removeFiles: [],
      state: [],
      partitions: [],
      files: [],
    }
    const touched = new Set(this.#dirty)
    const byPath = new Map<string, MirroredPartition>()
    for (const [partition, topic] of this.#active) {
      if (this.#damaged.isHeld(topic.name)) continue
      touched.add(topic)
      byPath.set(partition.path, partition)
      const plan = (): boolean => partition.plan(this.#endOf(partition), this.#open.has(partition), changes)
      if (!this.#guarded(partition, plan)) this.#active.delete(partition)
    }
    for (const topic of touched)
      if (!this.#damaged.isHeld(topic.name)) this.#inTopic(topic, () => this.#planTopic(topic, changes))
    const damage = this.#damaged.errors
    const names = [...damage.keys()].sort().join(' ') || null
    if (names !== (this.#log.manifest().state.get(DAMAGED_KEY) ?? null)) changes.state.push([DAMAGED_KEY, names])
    const isEmpty = Object.values(changes).every((list) => list.length === 0)
    // Pin the files of the cursor log first, and then those of the staging topic, because both are trimmed constantly.
    const rankOf = ({ partition }: Upload): number => [`${STAGING_TOPIC}/0`, `${CURSOR_TOPIC}/0`].indexOf(partition)
    changes.files.sort((left, right) => rankOf(right) - rankOf(left))
    changes.files = changes.files.map((file) => this.#pinned(file, byPath.get(file.partition)!))
    const points = moved.map(({ slot, point }) => ({ slot, point: { ...point } }))
    return {
      changes: isEmpty ? undefined : changes,
      bytes: changes.files.reduce((sum, { bytesNew }) => sum + bytesNew, 0),
      damage,
      confirm: (isHeld) =>
        points.filter(({ point }, index) => {
          const { confirmed = point, topic } = moved[index]
          if (confirmed.offset !== point.offset && isHeld(topic.name)) return false
          moved[index].confirmed = point
          return true
        }),
    }
  }

  #planTopic(topic: MirroredTopic, changes: TopicChanges): void {
    const isDirty = this.#dirty.has(topic)
    const ends = isDirty ? topic.partitions.map((partition) => this.#endOf(partition).offset) : undefined
    this.#dirty.add(topic)
    if (topic.plan(ends, changes)) return
    this.#dirty.delete(topic)
    if (topic.createdMs === undefined && !this.#opening.has(topic.name)) this.#topics.delete(topic.name)
  }

  #pinned(file: Upload, partition: MirroredPartition): Upload {
    const { files } = this.#log.uploads
    if (file.bytesNew > 0) this.#guarded(partition, () => files.maybePin(file.source))
    const read = (position: number, into: Uint8Array): void => {
      const { length } = into
      const probe = (): void => {
        if (!partition.isNewlyTrimmed(file)) void file.read(position, Buffer.allocUnsafe(length))
      }
      // biome-ignore lint/nursery/noFloatingPromises: the mirror's own uploads read synchronously
      this.#guarded(partition, () => file.read(position, into), probe)
      if (position + into.length === file.bytes) files.unpin(file.source)
      this.#onRead(into.length)
    }
    return { ...file, read }
  }
}

/** A safety limit. Two passes over the busy slots take only microseconds, so their results match long before it is reached. */
const PASSES_MAX = 100_000

/**
 * Reads all points as of a single instant. Returns false if they never stopped changing.
 *
 * Points only increase, so a point that is equal in two reads was constant between them. The second pass runs backwards, and slots that
 * changed move to the end of `slots`. The two reads of a busy slot are therefore close together, however many slots are idle.
 */
function readSteadyPoints(slots: OpenPartition[], read: (slot: number, into: Point) => Point): boolean {
  const again: Point = { baseOffset: 0, position: 0, offset: 0 }
  for (let pass = 0; pass < PASSES_MAX; pass++) {
    for (const { slot, point } of slots) read(slot, point)
    let movedCount = 0
    for (let index = slots.length - 1; index >= 0; index--) {
      const open = slots[index]
      if (read(open.slot, again).offset === open.point.offset) continue
      const last = slots.length - ++movedCount
      slots[index] = slots[last]
      slots[last] = open
    }
    if (movedCount === 0) return true
  }
  return false
}
