// A namespace directory that reflects a manifest, with a stub for every segment. Readers and backups use it during updates, so each file is
// replaced by a rename, and changes are applied in the same order as in a writable log:
//
// 1. Deleted topics are removed. New topics and partitions are created, without records.
// 2. Segments are added and extended.
// 3. All watermarks advance atomically, so that they always form one cut.
// 4. Compactions and trims follow, because they depend on the records below those watermarks.
//
// Nothing is synced, because the directory does not outlive its process.

import path from 'node:path'
import {
  CONFIG_FILE,
  encodePartitionState,
  type FileSystem,
  LOG_ID_FILE,
  STATE_FILE,
  segmentBases,
  TopicStore,
  WATERMARKS_FILE,
} from '@walrus-log/core'
import { offsetEndOf, type PartitionRange, partitionPath } from '../mirror/layout.js'
import type { Manifest, StoredFile } from '../protocol/index.js'
import {
  encodeWatermarks,
  filesOf,
  NO_RECORDS,
  type StoredTopic,
  segmentsOf,
  storedTopics,
  stubOf,
  type TopicPartition,
  writeFile,
} from './stored-log.js'

const TEMPORARY_FILE = '.writing'
const DELETED_FOLDER = '.deleting'

/** A topic's state in the directory. It is updated along with the files, so that a failed update can be retried. */
interface LocalTopic extends StoredTopic {
  partitions: LocalPartition[]
}

interface LocalPartition extends TopicPartition {
  /** For adopted files, only the name is known. */
  files: Map<string, StoredFile>
  /** The contents of the partition's state file. */
  begin?: string
}

export class StubDirectory {
  readonly #fs: FileSystem
  readonly #directory: string
  readonly #topics = new Map<string, LocalTopic>()
  #logId: string | undefined
  #watermarks: Uint8Array = new Uint8Array(0)
  /** The directory's watermarks were written by an earlier follower, and are unknown. */
  #isAdopted = false

  /** `fs` is the real file system, and `directory` exists. */
  constructor(fs: FileSystem, directory: string) {
    this.#fs = fs
    this.#directory = directory
  }

  /** Adopts an earlier follower's files, so that the next update replaces or removes each of them in the usual order. */
  adopt(): void {
    const store = new TopicStore(this.#fs, this.#directory)
    for (const { name, createdMs, partitions } of store.list()) {
      const partitionAt = (_: unknown, partition: number): LocalPartition => {
        const names = this.#fs.list(store.partitionDirectory(name, partition))
        const range = { ...NO_RECORDS, baseOffset: segmentBases(names).at(-1) ?? 0 }
        const files = new Map(names.map((name) => [name, { name } as StoredFile]))
        return { path: partitionPath(name, partition), range, files }
      }
      const local = Array.from({ length: partitions }, partitionAt)
      this.#topics.set(name, { name, createdMs, staysLocal: false, files: new Map(), partitions: local })
    }
    this.#isAdopted = true
  }

  update(manifest: Manifest): void {
    const topics = storedTopics(manifest)
    const logId = manifest.tenure?.logId
    if (logId !== this.#logId) this.#replace(LOG_ID_FILE, Buffer.from(`${logId}\n`))
    this.#logId = logId
    const createdMs = new Map(topics.map((topic) => [topic.name, topic.createdMs]))
    for (const topic of this.#topics.values()) if (createdMs.get(topic.name) !== topic.createdMs) this.#delete(topic)
    for (const topic of topics) this.#create(topic)
    if (!this.#isAdopted) {
      this.#writeWatermarks([...this.#topics.values()])
      for (const topic of topics) this.#writeSettings(topic)
    }

    const pairs = topics.flatMap(({ name, partitions }) =>
      partitions.map((stored, index) => [this.#topics.get(name)!.partitions[index], stored] as const),
    )
    for (const [local, stored] of pairs) this.#writeStubs(local, stored, local.range.baseOffset)
    this.#writeWatermarks(topics)
    for (const [local, stored] of pairs) local.range = stored.range
    if (this.#isAdopted) for (const topic of topics) this.#writeSettings(topic)
    this.#isAdopted = false
    for (const [local, stored] of pairs) {
      this.#writeStubs(local, stored, 0)
      this.#trim(local, stored)
    }
  }

  #delete({ name }: LocalTopic): void {
    const doomed = path.join(this.#directory, DELETED_FOLDER)
    this.#fs.removeTree(doomed)
    this.#fs.rename(path.join(this.#directory, name), doomed)
    this.#topics.delete(name)
    this.#fs.removeTree(doomed)
  }

  /** Creates the topic if it is new, and the partitions that it lacks. */
  #create(topic: StoredTopic): void {
    const known: LocalTopic = this.#topics.get(topic.name) ?? { ...topic, files: new Map(), partitions: [] }
    for (const { path: partition, range } of topic.partitions.slice(known.partitions.length)) {
      this.#fs.makeDirectory(path.join(this.#directory, partition))
      const empty = { ...range, offset: range.offsetFirst, baseOffset: 0, position: 0 }
      const local: LocalPartition = { path: partition, range: empty, files: new Map() }
      this.#writeBegin(local, range)
      known.partitions.push(local)
    }
    this.#topics.set(topic.name, known)
  }

  #writeSettings({ name, files }: StoredTopic): void {
    const local = this.#topics.get(name)!.files
    for (const file of new Set([...[...files.keys()].filter((file) => file !== CONFIG_FILE), CONFIG_FILE])) {
      const text = files.get(file)!
      if (local.get(file) !== text) this.#replace(path.join(name, file), Buffer.from(text))
      local.set(file, text)
    }
  }

  #writeStubs(local: LocalPartition, { files }: TopicPartition, baseMin: number): void {
    const changed = [...files.values()].filter((file) => local.files.get(file.name) !== file)
    const segments = segmentsOf(changed)
    // The segment of `baseMin` may have been merged into an earlier one.
    for (const segment of segments.filter(
      ({ base, log }) => base >= baseMin || (log !== undefined && offsetEndOf(log) > baseMin),
    )) {
      for (const file of filesOf(segment)) {
        if (!isSameStub(local.files.get(file.name), file)) this.#replace(path.join(local.path, file.name), stubOf(file))
        local.files.set(file.name, file)
      }
    }
  }

  #trim(local: LocalPartition, { range, files }: TopicPartition): void {
    this.#writeBegin(local, range)
    const removed = [...local.files.values()].filter(({ name }) => !files.has(name))
    for (const { name } of segmentsOf(removed).flatMap(filesOf)) {
      this.#fs.remove(path.join(this.#directory, local.path, name))
      local.files.delete(name)
    }
  }

  #writeBegin(local: LocalPartition, { offsetFirst, producersSince }: PartitionRange): void {
    const begin = `${offsetFirst} ${producersSince}`
    if (local.begin === begin) return
    this.#replace(
      path.join(local.path, STATE_FILE),
      encodePartitionState({ offsetFirst, producersSince, epochFenced: 0 }),
    )
    local.begin = begin
  }

  #writeWatermarks(topics: readonly StoredTopic[]): void {
    const bytes = encodeWatermarks([...topics].sort((left, right) => (left.name < right.name ? -1 : 1)))
    if (Buffer.compare(bytes, this.#watermarks) !== 0) this.#replace(WATERMARKS_FILE, bytes)
    this.#watermarks = bytes
  }

  #replace(name: string, bytes: Uint8Array): void {
    const file = path.join(this.#directory, name)
    const temporary = path.join(path.dirname(file), TEMPORARY_FILE)
    writeFile(this.#fs, temporary, bytes)
    this.#fs.rename(temporary, file)
  }
}

/** Compares by value, because a reloaded manifest has new `StoredFile` instances for the same files. */
function isSameStub(known: StoredFile | undefined, file: StoredFile): boolean {
  return known?.isSettled === file.isSettled && known.locations.join() === file.locations.join()
}
