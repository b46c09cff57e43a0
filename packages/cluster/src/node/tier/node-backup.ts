// Backs up a tiered node's folder while its cluster is unavailable. Records that are no longer on disk are read from the bucket, using the
// index in the node's Raft log, so the result is an ordinary cluster backup.

import path from 'node:path'
import {
  type BackupReport,
  encodeProducers,
  type FileSystem,
  findReadable,
  type History,
  loadState,
  missingPartitions,
  nodeFolderOf,
  type PartitionView,
  producersAt,
  remoteOf,
  stoppedNodeWarning,
  type TopicConfig,
  TopicStore,
  viewTopic,
  WalrusError,
} from '@walrus-log/core'
import type { TierTasks } from '@walrus-log/store/internal/tier/tier-tasks.js'
import type { IndexEntry, TieredPartition } from '@walrus-log/store/internal/tier/types.js'
import { warningOf } from '../../backup/backup-folder.js'
import { backupCluster, type ClusterBackupOptions } from '../../backup/cluster-backup.js'
import type { BackupSource } from '../../backup/source.js'
import { Metadata } from '../../controller/metadata.js'
import type { Machine } from '../../machine.js'
import { Catalog, storedKey } from '../../metadata/catalog.js'
import type { NodeCalls } from '../../net/calls/node-calls.js'
import { Packr } from '../../packr.js'
import { type RaftWrite, restore } from '../../raft/raft.js'
import { isCopiedForward } from '../../replication/copied-forward.js'
import { type Batches, PIECE_BYTES, ReplicaReader } from '../../replication/storage/replica-reader.js'
import { valuesOf } from '../../replication/values.js'
import type { LogEnds } from '../../replication/waiting-calls.js'
import { type NodeStoreNote, readIdentity } from '../membership/identity.js'
import { isOwnTopic } from '../topics.js'

type Bucket = Pick<TierTasks, 'identify' | 'survivors' | 'read' | 'producersAt'>

export interface NodeBackupOptions extends Omit<ClusterBackupOptions, 'cluster' | 'caveat'> {
  /** The node's folder, which is only read. */
  directory: string
  /** Continue without the unavailable records, and mark the backup as incomplete. */
  partial: boolean
  /** Called at most once, and only if the node's files lack records. */
  openBucket(store: NodeStoreNote): Bucket
}

/** The sources of one partition's records. */
interface Sources extends LogEnds {
  replica: PartitionView | undefined
  /** The partition's index in the store. Its root lists only objects that exist. */
  stored: TieredPartition
}

/** The operator can fix these faults, so even a partial backup fails on them. */
const WRONG_SETTINGS = ['credentials', 'permission', 'region']
const OMISSIONS_LISTED_MAX = 8

const packr = new Packr({ useRecords: false, moreTypes: false })

export async function backupTieredNode(options: NodeBackupOptions): Promise<BackupReport | 'stopped'> {
  const { machine, directory, target, partial } = options
  const node = new TieredNode(options)
  await node.prepare()
  const omitted = node.omitted
  if (omitted !== undefined && !partial) {
    const message = `a backup of ${directory} would lack ${omitted}; restore the missing objects, or pass --partial to continue without these records`
    throw new WalrusError('SEGMENT_CORRUPT', message)
  }
  const isOfStoppedNode = !partial && !nodeFolderOf(machine.fs, directory)!.isAlone
  const lacks = omitted ?? node.withoutTails
  const omission = lacks && `this backup of a node lacks ${lacks}`
  // Do not update a more complete backup, because it would lose the records that this source lacks.
  const hasOtherBackup = machine.fs.exists(target) && new TopicStore(machine.fs, target).list().length > 0
  if (omitted !== undefined && hasOtherBackup && warningOf(machine.fs, target, undefined) !== omission) {
    const message = `${target} has an earlier backup, and this one would lack ${omitted}; back up to an empty directory`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'target' })
  }
  const report = await backupCluster({
    ...options,
    cluster: node,
    caveat: { isPartial: partial, isOfStoppedNode, omission },
  })
  const warnings = [...(isOfStoppedNode ? [stoppedNodeWarning(target)] : []), ...(omission ? [omission] : [])]
  return report === 'stopped' || warnings.length === 0 ? report : { ...report, warning: warnings.join('; ') }
}

class TieredNode implements BackupSource {
  readonly clusterId: string
  readonly #options: NodeBackupOptions
  readonly #fs: FileSystem
  readonly #note: NodeStoreNote
  readonly #topics = new Map<string, { config: TopicConfig; partitions: Sources[]; histories: History[] | undefined }>()
  readonly #readers = new Map<Sources, ReplicaReader>()
  readonly #omissions: string[] = []
  /** Topics that exist only in the bucket. */
  readonly #withoutReplica: string[] = []
  #bucket: Promise<Bucket | undefined> | undefined

  constructor(options: NodeBackupOptions) {
    const { cluster, store } = readIdentity(options.machine.fs, options.directory)!
    this.clusterId = cluster
    this.#options = options
    this.#fs = options.machine.fs
    this.#note = store!
  }

  /** Describes the records in the cluster's store that the backup will lack. */
  get omitted(): string | undefined {
    const more = this.#omissions.length - OMISSIONS_LISTED_MAX
    const listed = this.#omissions.slice(0, OMISSIONS_LISTED_MAX).join(', ') + (more > 0 ? ` and ${more} more` : '')
    return listed === '' ? undefined : `records of the object store ${this.#note.url}: ${listed}`
  }

  get withoutTails(): string | undefined {
    if (this.#withoutReplica.length === 0) return undefined
    return `the newest records of ${this.#withoutReplica.join(', ')}, because the node has no replica and the object store has only sealed segments`
  }

  async prepare(): Promise<void> {
    const { directory } = this.#options
    const { catalog, versionOf } = this.#loadMetadata()
    const local = new Map(new TopicStore(this.#fs, directory).list().map((config) => [config.name, config]))
    const missing = new Set(missingPartitions(this.#fs, directory))
    for (const name of new Set([...local.keys(), ...catalog.topics.keys()])) {
      const [here, known] = [local.get(name), catalog.configOf(name)]
      // The node may have stopped before it removed the files of a deleted topic.
      const isHere = here !== undefined && here.createdMs > (catalog.deletionsOf(name)?.untilMs ?? -1)
      const config = known ?? (isHere ? here : undefined)
      if (config === undefined) continue
      const views = isHere ? viewTopic(this.#fs, directory, name, false, true).partitions : []
      const partitions: Sources[] = []
      for (let number = 0; number < config.partitions; number++) {
        const partition = catalog.keyOf(name, number)
        const stored = { partition, version: versionOf(storedKey(partition)), root: catalog.stored(partition).root }
        const replica = missing.has(`${name}/${number}`) ? undefined : views[number]
        // Ignore the trim if the log is copied forward, because this replica may lack the records that were copied before the trim.
        const trimmed = isCopiedForward(config, true) ? 0 : catalog.trimmed(partition)
        partitions.push(await this.#sourcesOf(`${name}/${number}`, replica, stored, trimmed))
      }
      if (!isHere && partitions.every(({ next }) => next === 0)) continue
      if (!isHere) this.#withoutReplica.push(name)
      const histories = known && partitions.map(({ stored }) => catalog.historyOf(stored.partition))
      this.#topics.set(name, { config, partitions, histories })
    }
  }

  /** Applies the whole Raft log, because the node does not store its commit index. */
  #loadMetadata(): { catalog: Catalog; versionOf(key: string): number } {
    const { machine, directory, partial } = this.#options
    const unused = (): Promise<never> => Promise.reject(new Error('a backup changes no metadata'))
    const group = { propose: unused, readIndex: unused, compact() {} }
    const onChange = (keys: readonly string[]): void => void catalog.update(keys)
    const metadata = new Metadata({ machine, node: 0, generation: 0, group, onChange })
    const catalog = new Catalog(metadata.registers)
    try {
      const { snapshot, entries } = restore(raftWrites(machine, path.join(directory, 'raft')))
      metadata.restored(snapshot)
      metadata.appliedEntries(entries)
      if (this.#note.isActive && catalog.store === undefined) throw new Error('it does not name the store')
    } catch (cause) {
      const reason = `the folder raft, which has their index, cannot be read (${(cause as Error).message})`
      if (!partial) {
        const message = `a backup of ${directory} would lack the records in the object store ${this.#note.url}, because ${reason}; back up another node, or pass --partial to continue without them`
        throw new WalrusError('SEGMENT_CORRUPT', message, { cause })
      }
      this.#omissions.push(`all, because ${reason}`)
    }
    return { catalog, versionOf: (key) => metadata.registers.versionOf(key) }
  }

  async #sourcesOf(
    name: string,
    replica: PartitionView | undefined,
    stored: TieredPartition,
    trimmed: number,
  ): Promise<Sources> {
    const { offsetFirst = 0, offset = 0 } = replica?.readable ?? {}
    const storedNext = stored.root.at(-1)?.next ?? 0
    const needsBucket = storedNext > trimmed && (offsetFirst > trimmed || offset < storedNext)
    const root = needsBucket ? await this.#survivors(stored, trimmed, offsetFirst) : []
    let [first, next] = [offsetFirst, offset]
    // The objects are useless if a manual trim has left a gap after them.
    if (root.length > 0 && root.at(-1)!.next >= offsetFirst) {
      first = root[0].first > offset ? root[0].first : Math.min(root[0].first, offsetFirst)
      next = Math.max(offset, root.at(-1)!.next)
    }
    first = Math.min(Math.max(first, trimmed), next)
    if (needsBucket && first > trimmed) this.#omissions.push(`offsets ${trimmed} to ${first - 1} of ${name}`)
    if (needsBucket && next < storedNext)
      this.#omissions.push(`offsets ${Math.max(next, trimmed)} to ${storedNext - 1} of ${name}`)
    return { first, next, replica, stored: { ...stored, root } }
  }

  async #survivors(stored: TieredPartition, trimmed: number, localFirst: number): Promise<IndexEntry[]> {
    this.#bucket ??= this.#open()
    const bucket = await this.#bucket
    if (bucket === undefined) return []
    const root = await bucket.survivors(stored)
    if (root[0]?.first <= Math.max(trimmed, localFirst - 1)) return root
    // Leave out objects whose records the replica still has, because the last upload may never have been committed.
    const earlier = await bucket.survivors({ ...stored, root: stored.root.filter(({ first }) => first < localFirst) })
    return earlier.length > 0 ? earlier : root
  }

  /** Resolves to undefined if a partial backup continues without the store. */
  async #open(): Promise<Bucket | undefined> {
    const { directory, partial, openBucket } = this.#options
    const { id, url } = this.#note
    const bucket = openBucket(this.#note)
    try {
      if ((await bucket.identify()) === id) return bucket
      throw new WalrusError('STORE_UNAVAILABLE', "the prefix does not have this cluster's object 'cluster'")
    } catch (cause) {
      const isFixable = WRONG_SETTINGS.includes((cause as { fault?: string }).fault ?? '')
      if (partial && !isFixable) return undefined
      const lastResort = isFixable ? '' : '. If the store is lost, --partial continues without its records'
      const message = `older records of ${directory} are in the object store ${url}, which cannot be read (${(cause as Error).message}); run the backup with the node's AWS_ variables in the environment${lastResort}`
      throw new WalrusError('STORE_UNAVAILABLE', message, { cause })
    }
  }

  async topics(): Promise<TopicConfig[]> {
    return [...this.#topics.values()].map(({ config }) => config).filter(({ name }) => !isOwnTopic(name))
  }

  async ends({ topic, partition }: { topic: string; partition: number }): Promise<LogEnds> {
    const { first, next } = this.#topics.get(topic)!.partitions[partition]
    return { first, next }
  }

  async histories({ name }: Pick<TopicConfig, 'name'>): Promise<History[]> {
    const { histories } = this.#topics.get(name)!
    if (histories === undefined) throw new WalrusError('UNKNOWN_TOPIC', `this node's metadata has no topic ${name}`)
    return histories
  }

  readonly askLeader: BackupSource['askLeader'] = async (place, call) => {
    const found = this.#topics.get(place.topic)
    if (found === undefined) throw new WalrusError('UNKNOWN_TOPIC', `this node has no topic ${place.topic}`)
    const sources = found.partitions[place.partition]
    const answers: Record<string, (...args: number[]) => unknown> = {
      whereIs: () => found.config,
      ends: () => this.ends(place),
      read: (offset, bytesMax) => this.#read(sources, offset, bytesMax),
      producersAt: (offset) => this.#producersAt(sources, offset),
      purged: () => (sources.replica && loadState(this.#fs, sources.replica.directory).offsetPurged) ?? 0,
    }
    const leader = remoteOf<NodeCalls>(async (name, args) => answers[name](...(args as number[]).slice(1)))
    return call(leader, sources.stored.partition)
  }

  /** Answers every call with null, because a stopped node has no writes to hold. */
  readonly askAny: BackupSource['askAny'] = (_what, call) => call(remoteOf<NodeCalls>(async () => null))
  readonly askEach: BackupSource['askEach'] = async () => {}

  async #read(sources: Sources, offset: number, bytesMax: number): Promise<Batches | null> {
    const { replica, stored } = sources
    if (replica === undefined || offset < replica.readable.offsetFirst || offset >= replica.readable.offset)
      return (await this.#bucket)!.read(stored, offset, bytesMax)
    const reader = this.#readers.getOrInsertComputed(sources, () => new ReplicaReader(this.#fs, replica.directory))
    try {
      const batches = reader.read(offset, replica.readable.offset, bytesMax, replica.readable)
      return batches === undefined ? null : { ...batches, bytes: batches.bytes.slice() }
    } finally {
      reader.closeFile()
    }
  }

  async #producersAt({ replica, stored }: Sources, offset: number): Promise<Uint8Array> {
    const isStored = stored.root[0]?.first <= offset && offset <= stored.root.at(-1)!.next
    const producers = isStored
      ? await (await this.#bucket)!.producersAt(stored, offset)
      : replica && producersAt(this.#fs, replica.directory, offset)
    return encodeProducers({ segmentId: 0, baseOffset: 0, offsetEnd: offset, producers: producers ?? [] })
  }
}

/** Like `RaftStore.stored`, but without writing to the folder. */
function* raftWrites({ fs }: Machine, directory: string): Generator<RaftWrite> {
  const readable = findReadable({ fs, directory, partition: 0, watermark: undefined, isLive: false, skip: false })
  const reader = new ReplicaReader(fs, directory)
  try {
    for (let offset = readable.offsetFirst; offset < readable.offset;) {
      const batches = reader.read(offset, readable.offset, PIECE_BYTES, readable)!
      for (const value of valuesOf({ ...batches, bytes: batches.bytes.slice() }).values)
        yield packr.unpack(value!) as RaftWrite
      offset = batches.next
    }
  } finally {
    reader.close()
  }
}
