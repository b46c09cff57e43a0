// A node's store operations and the related file I/O. Runs on the node's tier thread, and contains no policy: see README.md.

import {
  assert,
  batchBaseOffset,
  batchLength,
  batchRecordCount,
  batchTimestampMax,
  type FileSystem,
  isBatchOfNamed,
  noteBatch,
  ProducerTable,
  pushAll,
  Region,
  type Retention,
  recordOffsets,
  type StoredProducer,
  WalrusError,
} from '@walrus-log/core'
import { CHECKS_PREFIX } from '../check-store.js'
import type { ObjectListing, ObjectStore } from '../object-store.js'
import { faultOf } from '../store-faults.js'
import {
  isReachable,
  type LoadChildren,
  objectEntry,
  objectsOf,
  pageEntry,
  planExpiry,
  survivorsOf,
  withObject,
  withoutBefore,
  withoutFrom,
} from './index-tree.js'
import { readSlice, surveyTail } from './local-tail.js'
import { CLAIM_KEY, keyOf, nameOf, type ObjectName, OWNERS_PREFIX, ownerKey, parseKey, TOPICS_PREFIX } from './names.js'
import { ObjectCache } from './object-cache.js'
import {
  advisingTrim,
  damagedObjectError,
  decodeHead,
  encodeHead,
  headBytesOf,
  type PageHead,
  type RecordsHead,
} from './object-format.js'
import type {
  IndexEntry,
  LocalTail,
  RetentionRequest,
  TailSurvey,
  TieredBatches,
  TieredPartition,
  UploadRequest,
  UploadResult,
} from './types.js'

export interface TierLimits {
  /** An object is complete once it reaches this size, at a block boundary. It is held in memory until it is uploaded. */
  objectBytes: number
  /** The size of one GET, unless a batch is larger. */
  blockBytes: number
  /** Entries per index page. A root has up to twice this many entries on each level. */
  fanout: number
}

export interface TierTasksOptions {
  store: ObjectStore
  fs: FileSystem
  randomBytes(count: number): Buffer
  folderId(directory: string): string
  limits?: TierLimits | undefined
}

const LIMITS: TierLimits = { objectBytes: 16 * 1024 * 1024, blockBytes: 1024 * 1024, fanout: 16 }
const CLAIM = /^walrus cluster (\w+\.\w+)\n$/
const CLAIM_BYTES_MAX = 1024
const DELETES_AT_ONCE = 8
/** Limit on objects per `check` call, so that a long backlog is offloaded in steps. */
const CHECKED_MAX = 64
/** Ample for the head of an object, which lists at most a few dozen blocks. */
const HEAD_BYTES_MAX = 64 * 1024
/** Limit on partitions whose producers are cached between uploads. */
const CARRIED_MAX = 64

export class TierTasks {
  readonly #options: TierTasksOptions
  readonly #limits: TierLimits
  readonly #cache: ObjectCache
  /** The producer table at the end of an uploaded object, keyed by that object. */
  readonly #carried = new Map<string, readonly StoredProducer[]>()
  #window: Region | undefined

  constructor(options: TierTasksOptions) {
    this.#options = options
    this.#limits = options.limits ?? LIMITS
    this.#cache = new ObjectCache(options.store)
  }

  /** The id of the cluster that has claimed the prefix, or undefined if it is empty. Rejects with `INVALID_ARGUMENT` for other content. */
  async identify(): Promise<string | undefined> {
    const { store } = this.#options
    // List before reading the claim. A cluster writes its claim first, so if the listing shows any of its objects, the claim exists.
    const other = await this.#anyKey()
    const claim = await store.get(CLAIM_KEY, { bytesMax: CLAIM_BYTES_MAX }).catch((error) => {
      if (faultOf(error) !== 'damaged') throw error
    })
    const id = claim ? CLAIM.exec(Buffer.from(claim).toString())?.[1] : undefined
    if (id !== undefined || other === undefined) return id
    const message = `the store's prefix has objects that belong to no cluster, such as ${other}; give the cluster an empty prefix of its own`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'store' })
  }

  /** Ignores the leftovers of an interrupted `walrus store check`. */
  async #anyKey(): Promise<string | undefined> {
    for (let from: string | undefined; ;) {
      const { objects, next } = await this.#options.store.list('', { from, keysMax: 100 })
      const found = objects.find(({ key }) => !key.startsWith(CHECKS_PREFIX))
      if (found !== undefined || next === undefined) return found?.key
      from = next
    }
  }

  /** Claims the prefix, and returns the id of its owner, which is another cluster if that one claimed it first. */
  async claim(id: string): Promise<string | undefined> {
    await this.#options.store.put(CLAIM_KEY, [Buffer.from(`walrus cluster ${id}\n`)], { ifAbsent: true })
    return this.identify()
  }

  /** Returns an id that stays the same as long as the folder is not moved. A copy of the folder gets a different id. */
  folderId(directory: string): string {
    return this.#options.folderId(directory)
  }

  /** The numbers of the owners' claims, ascending. The highest is never deleted. */
  async owners(): Promise<number[]> {
    const keys = (await this.#listAll(OWNERS_PREFIX)).map(({ key }) => key.slice(OWNERS_PREFIX.length))
    return keys
      .filter((key) => /^\d{16}$/.test(key))
      .map(Number)
      .sort((one, other) => one - other)
  }

  async #listAll(prefix: string): Promise<ObjectListing['objects']> {
    const found: ObjectListing['objects'] = []
    let from: string | undefined
    do {
      const { objects, next } = await this.#options.store.list(prefix, { from })
      pushAll(found, objects)
      from = next
    } while (from !== undefined)
    return found
  }

  /** Writes the claim unless it exists. Resolves to true if the stored claim has this token. */
  async claimOwner(number: number, token: string): Promise<boolean> {
    await this.#options.store.put(ownerKey(number), [Buffer.from(token)], { ifAbsent: true })
    return this.isOwner(number, token)
  }

  async isOwner(number: number, token: string): Promise<boolean> {
    const claim = await this.#options.store.get(ownerKey(number), { bytesMax: CLAIM_BYTES_MAX })
    return claim !== undefined && Buffer.from(claim).toString() === token
  }

  removeOwners(numbers: readonly number[]): Promise<void> {
    return this.remove(numbers.map(ownerKey))
  }

  survey(tail: LocalTail, localRetention?: Retention): TailSurvey {
    return surveyTail(this.#options.fs, tail, localRetention)
  }

  /** Writes the next object, and the index pages that it completes. */
  async upload({ partition, version, root }: TieredPartition, request: UploadRequest): Promise<UploadResult> {
    const { store, fs, randomBytes } = this.#options
    const { objectBytes, blockBytes, fanout } = this.#limits
    const last = root.at(-1)
    this.#window ??= Region.allocate(blockBytes)
    const known = last && this.#carried.get(keyOf(partition, last.name))
    const slice = readSlice(fs, request, { objectBytes, window: this.#window }, known)
    assert(last === undefined || slice.first === last.next, 'an object continues the one before')
    const objects: ObjectName[] = []
    const write = async (
      first: number,
      level: number,
      content: Parameters<typeof encodeHead>[1],
      parts = slice.parts,
    ) => {
      const name = nameOf(first, version, randomBytes(8).toString('hex'), level)
      const key = keyOf(partition, name)
      const head = encodeHead(key, content)
      objects.push({ partition, name, first, version, level })
      await store.put(key, [head, ...parts])
      return { name, headBytes: head.length }
    }
    const { first, next, latestMs, head } = slice
    const object = objectEntry(await write(first, 0, head), first, head.blocks, latestMs)
    const grown = await withObject(root, object, fanout, (entries, from, level) => write(from, level, { entries }, []))
    this.#carried.set(keyOf(partition, grown.at(-1)!.name), slice.producers)
    if (this.#carried.size > CARRIED_MAX) this.#carried.delete(this.#carried.keys().next().value!)
    return { root: grown, next, objects }
  }

  /** Returns the root without the objects that end at or before `offset`. */
  prune({ partition, root }: TieredPartition, offset: number): Promise<IndexEntry[]> {
    return withoutBefore(root, offset, this.#childrenIn(partition))
  }

  /** Returns the root without the entry that begins at `offset` and all later entries. */
  truncate({ partition, root }: TieredPartition, offset: number): Promise<IndexEntry[]> {
    return withoutFrom(root, offset, this.#childrenIn(partition))
  }

  /**
   * Checks that the objects and pages needed to read `[from, to)` exist, with one request each. The check may stop early even if nothing is
   * missing, so `next` gives the end of the range that was checked.
   */
  async check(
    { partition, root }: TieredPartition,
    from: number,
    to: number,
  ): Promise<{ next: number; missing?: IndexEntry & { key: string } }> {
    const isNeeded = ({ first, next }: IndexEntry): boolean => next > from && first < to
    let entries = root.filter(isNeeded)
    for (let count = 0, entry = entries.shift(); entry !== undefined; entry = entries.shift()) {
      const next = Math.max(entry.first, from)
      if (count === CHECKED_MAX) return { next }
      if (!(await this.#exists(partition, entry)))
        return { next, missing: { ...entry, key: keyOf(partition, entry.name) } }
      if (entry.level === 0) count++
      else entries = [...(await this.#cache.children(partition, entry)).filter(isNeeded), ...entries]
    }
    return { next: to }
  }

  /** A truncated object counts as missing. */
  async #exists(partition: string, { name, level, headBytes, storedBytes }: IndexEntry): Promise<boolean> {
    const range = { position: headBytes + (level === 0 ? storedBytes : 0) - 1, length: 1 }
    const last = await this.#options.store.get(keyOf(partition, name), { range, bytesMax: 1 }).catch((error) => {
      if (faultOf(error) !== 'damaged') throw error
    })
    return last !== undefined
  }

  planExpiry({ partition, root }: TieredPartition, request: RetentionRequest): ReturnType<typeof planExpiry> {
    return planExpiry(root, request, this.#childrenIn(partition))
  }

  /** Reads batches, starting with the one that contains `offset`: at most `bytesMax`, but at least one batch. Prefetches the next block. */
  async read(stored: TieredPartition, offset: number, bytesMax: number): Promise<TieredBatches> {
    const { partition } = stored
    const object = await this.#objectAt(stored, offset)
    const head = await this.#cache.head(partition, object).catch(advisingTrim(object.next))
    const index = head.blocks.findIndex(({ next }) => next > offset)
    const isSequential = offset === (head.blocks[index - 1]?.next ?? object.first)
    const fetched = this.#cache.block(partition, object, head, index)
    if (isSequential && index + 1 < head.blocks.length) void this.#cache.block(partition, object, head, index + 1)
    const region = await fetched.catch(advisingTrim(head.blocks[index].next))
    const endOf = (at: number): number => batchBaseOffset(region, at) + batchRecordCount(region, at)
    let begin = 0
    while (endOf(begin) <= offset) begin += batchLength(region, begin)
    let last = begin
    let end = begin + batchLength(region, begin)
    for (
      ;
      end < region.byteLength && end + batchLength(region, end) <= begin + bytesMax;
      end += batchLength(region, end)
    )
      last = end
    return { first: batchBaseOffset(region, begin), next: endOf(last), bytes: region.u8.slice(begin, end) }
  }

  /** The first offset in `[from, end)` with a timestamp at or after `timeMs`; `end` if there is none. */
  async offsetOfTime({ partition, root }: TieredPartition, from: number, end: number, timeMs: number): Promise<number> {
    const matches = ({ first, next, timestampMax }: IndexEntry): boolean =>
      next > from && first < end && timestampMax >= timeMs
    for await (const object of objectsOf(root, matches, this.#childrenIn(partition))) {
      const head = await this.#cache.head(partition, object)
      for (const [index, { next, timestampMax }] of head.blocks.entries()) {
        if (next <= from || timestampMax < timeMs) continue
        const region = await this.#cache.block(partition, object, head, index)
        for (let at = 0; at < region.byteLength; at += batchLength(region, at)) {
          if (batchTimestampMax(region, at) < timeMs) continue
          for (const { offset, timestamp } of recordOffsets(region, at))
            if (offset >= from && timestamp >= timeMs) return Math.min(offset, end)
        }
      }
    }
    return end
  }

  /** The producer table after applying all batches that begin below `offset`. The offset may be the end of the last object. */
  async producersAt(stored: TieredPartition, offset: number): Promise<StoredProducer[]> {
    const { partition } = stored
    const object = await this.#objectAt(stored, Math.min(offset, stored.root.at(-1)!.next - 1))
    const head = await this.#cache.head(partition, object)
    const table = new ProducerTable()
    table.restore(await this.#cache.producers(partition, object, head))
    for (let index = 0; (head.blocks[index - 1]?.next ?? object.first) < offset; index++) {
      const region = await this.#cache.block(partition, object, head, index)
      for (let at = 0; at < region.byteLength && batchBaseOffset(region, at) < offset; at += batchLength(region, at))
        if (isBatchOfNamed(region, at)) noteBatch(table, region, at, offset)
    }
    return table.states()
  }

  /** Lists one page of objects, from the partitions whose keys begin with `prefix`. */
  async list(prefix: string, from: string | undefined): Promise<{ objects: ObjectName[]; next: string | undefined }> {
    const { objects, next } = await this.#options.store.list(TOPICS_PREFIX + prefix, { from })
    return { objects: objects.flatMap(({ key }) => parseKey(key) ?? []), next }
  }

  /** Returns the longest suffix of the root in which all objects still exist. See `survivorsOf`. */
  async survivors({ partition, version, root }: TieredPartition): Promise<IndexEntry[]> {
    const listed = await this.#listAll(keyOf(partition, ''))
    const sizes = new Map(listed.map(({ key, bytes }) => [key, bytes]))
    // Ignore uploads based on this version or a later one, because this root cannot contain them.
    const present = listed.flatMap(({ key }) => parseKey(key) ?? []).filter((object) => object.version < version)
    return survivorsOf(root, present, this.#childrenIn(partition), async ({ name, first, level }, latestMs) => {
      const key = keyOf(partition, name)
      const length = Math.min(sizes.get(key)!, HEAD_BYTES_MAX)
      const start = await this.#options.store.get(key, { range: { position: 0, length }, bytesMax: length })
      if (start === undefined) throw damagedObjectError(key, 'is missing')
      const written = { name, headBytes: headBytesOf(key, start, level) }
      const head = decodeHead<RecordsHead | PageHead>(key, start.subarray(0, written.headBytes))
      return 'entries' in head ? pageEntry(written, head.entries) : objectEntry(written, first, head.blocks, latestMs)
    })
  }

  /** Returns the keys of the given objects that neither this root nor any later root can reference. */
  async garbage({ partition, version, root }: TieredPartition, objects: readonly ObjectName[]): Promise<string[]> {
    const garbage: string[] = []
    for (const object of objects) {
      const isDead = object.version < version && !(await isReachable(root, object, this.#childrenIn(partition)))
      if (isDead) garbage.push(keyOf(partition, object.name))
    }
    return garbage
  }

  async remove(keys: readonly string[]): Promise<void> {
    for (let at = 0; at < keys.length; at += DELETES_AT_ONCE)
      await Promise.all(keys.slice(at, at + DELETES_AT_ONCE).map((key) => this.#options.store.delete(key)))
  }

  async #objectAt({ partition, root }: TieredPartition, offset: number): Promise<IndexEntry> {
    const matches = ({ first, next }: IndexEntry): boolean => first <= offset && offset < next
    const { value } = await objectsOf(root, matches, this.#childrenIn(partition)).next()
    assert(value !== undefined, 'the index has each stored offset')
    return value
  }

  #childrenIn(partition: string): LoadChildren {
    return (page) => this.#cache.children(partition, page).catch(advisingTrim(page.next))
  }
}
