import path from 'node:path'
import {
  CONFIG_FILE,
  clampRegistry,
  type FileSystem,
  loadRegistry,
  REGISTRY_FILE,
  readWholeFile,
  type TopicConfig,
  TopicStore,
} from '@walrus-log/core'
import type { Manifest } from '../protocol/index.js'
import { outdatedError } from './cut-files.js'
import { partitionPath, TOPIC_FILE } from './layout.js'
import { MirroredPartition } from './mirrored-partition.js'
import type { UploadContext } from './segment-upload.js'

export interface LogFolder {
  fs: FileSystem
  /** The namespace directory. */
  directory: string
  manifest(): Manifest
  uploads: UploadContext
}

export interface TopicChanges {
  state: [name: string, value: string | null][]
  removePartitions: string[]
}

type TopicIdentity = Pick<TopicConfig, 'createdMs' | 'partitions'>

const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes)

/** Tracks one topic name on the disk and in the bucket. The two may refer to different topics, and either may be missing. */
export class MirroredTopic {
  readonly name: string
  partitions: MirroredPartition[] = []
  /** Undefined if the topic does not exist on the disk. */
  createdMs: number | undefined
  readonly #log: LogFolder
  readonly #directory: string
  /** Names of JSON files that the bucket may have. */
  readonly #fileNames = new Set<string>()
  #parsed: { text: string; identity: TopicIdentity } | undefined

  constructor(log: LogFolder, name: string) {
    this.name = name
    this.#log = log
    this.#directory = path.join(log.directory, name)
  }

  noteStored(fileNames: Iterable<string>): void {
    for (const name of fileNames) this.#fileNames.add(name)
  }

  /** Before a cut: detects whether the topic was created, deleted or recreated, or has gained partitions. */
  scan(): void {
    const { fs, manifest, uploads } = this.#log
    const config = this.#loadConfig()
    if (this.#isKnown(config)) return
    const kept = config?.createdMs === this.createdMs ? this.partitions : []
    this.createdMs = config?.createdMs
    this.partitions = Array.from({ length: config?.partitions ?? 0 }, (_, partition) => {
      if (partition < kept.length) return kept[partition]
      const directory = path.join(this.#directory, String(partition))
      const location = { fs, directory, path: partitionPath(this.name, partition) }
      // Ignore the stored files of an earlier topic with the same name.
      const stored = () => (this.#isStored() ? manifest().partitions.get(location.path) : undefined)
      return new MirroredPartition(location, uploads, stored)
    })
  }

  /**
   * Runs after a cut, so that every producer with records in the cut is included. Reads the settings and producers only if `ends`, the
   * partitions' ends in the cut, is given. Returns whether it added any changes.
   */
  plan(ends: readonly number[] | undefined, { state, removePartitions }: TopicChanges): boolean {
    const { fs, manifest } = this.#log
    const countBefore = state.length
    const texts = new Map<string, string | null>()
    const isOwn = (name: string): boolean => ends !== undefined || (name !== CONFIG_FILE && name !== REGISTRY_FILE)
    for (const name of this.#fileNames) if (isOwn(name)) texts.set(name, null)
    for (const name of this.createdMs === undefined ? [] : fs.list(this.#directory)) {
      if (!TOPIC_FILE.test(name) || !isOwn(name)) continue
      const registry = name === REGISTRY_FILE ? loadRegistry(fs, this.#directory) : undefined
      const bytes = registry ? clampRegistry(registry, ends!) : readWholeFile(fs, path.join(this.#directory, name))
      texts.set(name, text(bytes))
      this.#fileNames.add(name)
    }
    // Loading the config also verifies the settings file.
    if (ends !== undefined && !this.#isKnown(this.#loadConfig())) throw outdatedError(this.#directory)
    for (const [name, value] of texts) {
      const key = `${this.name}/${name}`
      if ((manifest().state.get(key) ?? null) !== value) state.push([key, value])
    }
    const replaced = this.#isStored() ? 0 : (this.#storedIdentity()?.partitions ?? 0)
    for (let partition = 0; partition < replaced; partition++)
      removePartitions.push(partitionPath(this.name, partition))
    return state.length > countBefore
  }

  #loadConfig(): TopicConfig | undefined {
    const { fs, directory } = this.#log
    const topics = new TopicStore(fs, directory)
    if (topics.has(this.name)) return topics.get(this.name)
    // A lost settings file must not delete the topic from the bucket.
    topics.requireSettings(this.name)
    return undefined
  }

  #isKnown(config: TopicConfig | undefined): boolean {
    return config?.createdMs === this.createdMs && (config?.partitions ?? 0) === this.partitions.length
  }

  #isStored(): boolean {
    return this.#storedIdentity()?.createdMs === this.createdMs
  }

  #storedIdentity(): TopicIdentity | undefined {
    const text = this.#log.manifest().state.get(`${this.name}/${CONFIG_FILE}`)
    if (text === undefined) return undefined
    if (this.#parsed?.text !== text) this.#parsed = { text, identity: JSON.parse(text) }
    return this.#parsed.identity
  }
}
