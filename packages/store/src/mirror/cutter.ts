// A cut is the whole log at one moment: whatever was acknowledged before one of its records was written is in it too.
//
// 1. Look at the folders that have changed. Every trim and compaction that they show rests on records that are acknowledged already.
// 2. Read the ends of all open partitions, as of one moment.
// 3. Take the notices again, and begin again if a topic was opened or closed: a cause may be in a partition that was not read.
// 4. Plan the changes, with the producers as they are now. A file that is needed later must still be the one that was seen.
//
// A damaged topic is left out, and the cut is that of all others.
//
// `core/backup/cut.ts` does the same from another process, and therefore has to look at every file.

import type { LogLink, LogNotice } from '@walrus-log/actors'
import { CURSOR_TOPIC, type FileSystem, isName, WalrusError } from '@walrus-log/core'
import type { Changes, Manifest } from '../protocol/index.js'
import { BatchVerifier } from './batch-verifier.js'
import { CutFiles, isOutdated, outdated } from './cut-files.js'
import { DamagedTopics, isDamage } from './damaged-topics.js'
import { DAMAGED_KEY, mirroredTopics, parsePartitionPath } from './layout.js'
import type { MirroredPartition, PartitionChanges, Point, Upload } from './mirrored-partition.js'
import { type LogFolder, MirroredTopic, type TopicChanges } from './mirrored-topic.js'
import { type OpenSlot, readSteadyPoints } from './steady-points.js'

export type LogSource = Pick<LogLink, 'localPoint' | 'takeNotices'>

export interface Cut {
  /** Undefined: the bucket has all of it. */
  changes: Changes | undefined
  /** To be uploaded. */
  bytes: number
  /** Why topics are left out, by the damaged topic. */
  damage: ReadonlyMap<string, unknown>
  /**
   * Call it once the bucket has the cut. Returns the ends that have moved since the last such call, except those with new records
   * in a topic that `isHeld`. The first end of an opened partition is never held, or its topic could not be opened for a trim.
   */
  confirm(isHeld: (topic: string) => boolean): { slot: number; point: Point }[]
}

interface OpenPartition extends OpenSlot {
  partition: MirroredPartition
  topic: MirroredTopic
  /** Undefined until the first cut with this slot is in the bucket. */
  confirmed: Point | undefined
}

/** Each attempt looks only at what has changed since the one before, so few are needed. */
const ATTEMPTS_MAX = 100

/** For estimates: retention has just removed a file, or the next cut reports what is wrong with the disk. */
function unlessFailing<Result>(action: () => Result): Result | undefined {
  try {
    return action()
  } catch {
    return undefined
  }
}

/**
 * Takes cuts of a log that this process writes, one at a time. A cut makes no system call for a partition that has not changed.
 *
 * Invariant: a topic that is not in `#dirty`, and a partition that is not in `#active`, is in the bucket as it was last seen.
 */
export class Cutter {
  readonly #log: LogFolder
  readonly #source: LogSource
  readonly #onRead: (bytes: number) => void
  readonly #topics = new Map<string, MirroredTopic>()
  /** Topics whose identity, settings or producers may differ from the bucket's. */
  readonly #dirty = new Set<MirroredTopic>()
  readonly #active = new Map<MirroredPartition, MirroredTopic>()
  /** `opened` notices whose topics have not been looked at yet. */
  readonly #opening = new Map<string, { createdMs: number; slots: number[] }>()
  readonly #open = new Map<MirroredPartition, OpenPartition>()
  /** The values of `#open`, in the order of `readSteadyPoints`. */
  #slots: OpenPartition[] | undefined
  readonly #damaged = new DamagedTopics()
  #isRetryDue = false
  /** The topic whose files have last changed under a cut. */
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
   * Pins some of the cut's files until `release`. The first cut reads the open segment of every partition that is not open, so it
   * returns undefined when `mustPause` says so: call it again. Throws what the disk throws, unless that is one topic's damage.
   */
  take(mustPause: () => boolean): Cut | undefined {
    this.takeNotices()
    if (this.#isRetryDue) this.#damaged.retry()
    this.#isRetryDue = false
    let cause: unknown
    const changed = new Set<string | undefined>()
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const damagedCount = this.#damaged.errors.size
      this.#changedTopic = undefined
      try {
        if (!this.#look(mustPause)) return undefined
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
      `no consistent cut of ${this.#log.directory} could be taken, because its files keep changing or one is missing; this is retried. If it lasts, close the log and run 'walrus verify'`,
      { cause },
    )
    const [topic] = changed
    if (topic === undefined || changed.size > 1) throw error
    this.#damaged.add(topic, error)
    return undefined
  }

  /** The next cut tries the damaged topics again. */
  retryDamaged(): void {
    this.#isRetryDue = true
  }

  /** Closes the pinned files. The cut stays usable for as long as its files stay. */
  release(): void {
    this.#log.uploads.files.unpinAll()
  }

  /** The next cut also reads the JSON files of open topics without new records, which change without a notice. */
  recheckOpenTopics(): void {
    for (const { topic } of this.#open.values()) this.#dirty.add(topic)
  }

  /** About how many bytes of records the bucket lacks now. */
  lagBytes(): number {
    let bytes = 0
    const add = (partition: MirroredPartition, end?: Point): void => {
      bytes += unlessFailing(() => partition.lagBytes(end)) ?? 0
    }
    // Topics that were opened while a commit has been waiting.
    for (const name of this.#opening.keys()) unlessFailing(() => this.#lookAtTopic(this.#topicOf(name)))
    const now: Point = { baseOffset: 0, position: 0, offset: 0 }
    for (const { partition, slot, confirmed } of this.#open.values())
      if (this.#source.localPoint(slot, now).offset !== confirmed?.offset) add(partition, now)
    for (const partition of this.#active.keys()) if (!this.#open.has(partition)) add(partition)
    return bytes
  }

  /** Takes in the log's notices. Returns whether a topic was opened or closed. */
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

  /** Returns false if it has paused. */
  #look(mustPause: () => boolean): boolean {
    if (!this.#hasListed) this.#listTopics()
    this.takeNotices()
    for (const topic of this.#dirty)
      if (!this.#damaged.isHeld(topic.name)) this.#inTopic(topic, () => this.#lookAtTopic(topic))
    for (const [partition, { name }] of this.#active) {
      if (this.#damaged.isHeld(name)) continue
      this.#guarded(partition, () => partition.look())
      if (this.#open.has(partition) || partition.knowsEndAtRest) continue
      this.#guarded(partition, () => partition.endAtRest())
      if (mustPause()) return false
    }
    return true
  }

  #maybeCut(): Cut | undefined {
    this.#slots ??= [...this.#open.values()]
    if (!readSteadyPoints(this.#slots, (slot, into) => this.#source.localPoint(slot, into))) return undefined
    if (this.takeNotices()) return undefined
    return this.#plan(this.#slots)
  }

  #lookAtTopic(topic: MirroredTopic): void {
    const before = topic.partitions
    topic.look()
    if (topic.partitions !== before) {
      for (const [place, partition] of before.entries()) {
        if (topic.partitions[place] === partition) continue
        this.#active.delete(partition)
        if (this.#open.delete(partition)) this.#slots = undefined
      }
      for (const partition of topic.partitions) this.#active.set(partition, topic)
    }
    const opened = this.#opening.get(topic.name)
    if (opened === undefined || opened.createdMs !== topic.createdMs) return
    this.#opening.delete(topic.name)
    // Partitions that are being added have no slots yet, and no records.
    for (const [place, partition] of topic.partitions.slice(0, opened.slots.length).entries()) {
      const point = { baseOffset: 0, position: 0, offset: 0 }
      this.#open.set(partition, { slot: opened.slots[place], point, partition, topic, confirmed: undefined })
    }
    this.#slots = undefined
  }

  /** After a failure, nothing that was seen of the partition or its topic is trusted. */
  #guarded<Result>(partition: MirroredPartition, action: () => Result, probe?: () => void): Result {
    try {
      return action()
    } catch (error) {
      partition.noteChange('all')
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

  /** Damage only outdates the cut: the next one leaves the topic out. */
  #blame({ name }: MirroredTopic, error: unknown, probe?: () => void): unknown {
    this.#changedTopic = name
    if (!isDamage(error)) return error
    this.#damaged.add(name, error, probe)
    return outdated(name)
  }

  #endOf(partition: MirroredPartition): Point {
    return this.#open.get(partition)?.point ?? partition.endAtRest()
  }

  #plan(slots: readonly OpenPartition[]): Cut {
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
    const owners = new Map<string, MirroredPartition>()
    for (const [partition, topic] of this.#active) {
      if (this.#damaged.isHeld(topic.name)) continue
      touched.add(topic)
      owners.set(partition.path, partition)
      const plan = (): boolean => partition.plan(this.#endOf(partition), this.#open.has(partition), changes)
      if (!this.#guarded(partition, plan)) this.#active.delete(partition)
    }
    for (const topic of touched)
      if (!this.#damaged.isHeld(topic.name)) this.#inTopic(topic, () => this.#planTopic(topic, changes))
    const damage = this.#damaged.errors
    const names = [...damage.keys()].sort().join(' ') || null
    if (names !== (this.#log.manifest().state.get(DAMAGED_KEY) ?? null)) changes.state.push([DAMAGED_KEY, names])
    const isEmpty = Object.values(changes).every((list) => list.length === 0)
    // The cursors first, to be sure of a pin: their log is shortened all the time.
    const isCursors = ({ partition }: Upload): number => Number(partition.startsWith(`${CURSOR_TOPIC}/`))
    changes.files.sort((left, right) => isCursors(right) - isCursors(left))
    changes.files = changes.files.map((file) => this.#pinned(file, owners.get(file.partition)!))
    const points = moved.map(({ slot, point }) => ({ slot, point: { ...point } }))
    return {
      changes: isEmpty ? undefined : changes,
      bytes: changes.files.reduce((sum, { bytesNew }) => sum + bytesNew, 0),
      damage,
      confirm: (isHeld) =>
        points.filter(({ point }, place) => {
          const { confirmed = point, topic } = moved[place]
          if (confirmed.offset !== point.offset && isHeld(topic.name)) return false
          moved[place].confirmed = point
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
      const probe = (): void => void file.read(position, Buffer.allocUnsafe(length))
      this.#guarded(partition, () => file.read(position, into), probe)
      if (position + into.length === file.bytes) files.unpin(file.source)
      this.#onRead(into.length)
    }
    return { ...file, read }
  }
}
