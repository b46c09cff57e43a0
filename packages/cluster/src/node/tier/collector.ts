// Deletes the objects that no partition uses: trimmed ones, those of deleted topics, and uploads that were never committed to the metadata.

import { backoffMs, systemErrorCode } from '@walrus-log/core'
import type { ObjectName } from '@walrus-log/store/internal/tier/names.js'
import { storedKey, topicId } from '../../metadata/catalog.js'
import type { TierOwnership } from './ownership.js'
import { isForeign, STORE_LABEL, storedPartition, type TierParts } from './tier-parts.js'

const RETRY_MS_MIN = 1000
const RETRY_MS_MAX = 30_000
const WHOLE_BUCKET = ''

/**
 * The live node with the lowest id is the collector. Several can safely run at once, even with stale metadata, because an object that has
 * been dropped from a partition's entry is never listed again. Pending work is kept only in memory, so each new collector sweeps the whole
 * bucket.
 */
export class TierCollector {
  readonly #parts: TierParts
  readonly #ownership: TierOwnership
  /** Key prefixes to sweep, each with the highest offset to examine. */
  readonly #pending = new Map<string, number>()
  /** The first object of each partition, as last seen. */
  readonly #firsts = new Map<string, string | undefined>()
  /** Undefined while another node is the collector. */
  #sweepAtMs: number | undefined
  #retryAtMs = 0
  #failures = 0
  #isBusy = false

  constructor(parts: TierParts, ownership: TierOwnership) {
    this.#parts = parts
    this.#ownership = ownership
  }

  stored(partition: string): void {
    const [first] = this.#parts.catalog.stored(partition).root
    const before = this.#firsts.get(partition)
    if (first === undefined) this.#firsts.delete(partition)
    else this.#firsts.set(partition, first.name)
    if (before !== undefined && before !== first?.name) this.#want(`${partition}/`, first?.first)
  }

  deleted(topic: string): void {
    const { count } = this.#parts.catalog.deleted.get(topic)!
    this.#want(`${topicId(topic, count - 1)}/`)
  }

  #want(prefix: string, until = Number.POSITIVE_INFINITY): void {
    if (this.#sweepAtMs !== undefined) this.#pending.set(prefix, Math.max(until, this.#pending.get(prefix) ?? 0))
  }

  beat(): void {
    const { machine, node, catalog, binding, isAlive } = this.#parts
    const nowMs = machine.nowMs()
    if (!this.#ownership.mayWrite || [...catalog.nodes.keys()].some((other) => other < node && isAlive(other))) {
      this.#sweepAtMs = undefined
      return
    }
    const { firstSweepMs, sweepMs } = binding.thread
    this.#sweepAtMs ??= nowMs + firstSweepMs
    if (nowMs >= this.#sweepAtMs) {
      this.#sweepAtMs = nowMs + sweepMs
      this.#want(WHOLE_BUCKET)
    }
    if (!this.#isBusy && this.#pending.size > 0 && nowMs >= this.#retryAtMs) void this.#run()
  }

  async #run(): Promise<void> {
    const { machine, onFailed } = this.#parts
    this.#isBusy = true
    for (const [prefix, until] of this.#pending) {
      this.#pending.delete(prefix)
      try {
        await this.#sweep(prefix, until)
        this.#failures = 0
      } catch (error) {
        this.#want(prefix, until)
        this.#retryAtMs = machine.nowMs() + backoffMs(this.#failures++, RETRY_MS_MIN, RETRY_MS_MAX)
        if (!/^(STORE_UNAVAILABLE|STORE_FENCED|CLOSED)$/.test(systemErrorCode(error)))
          onFailed(STORE_LABEL, (error as Error).message)
        break
      }
    }
    this.#isBusy = false
  }

  /** Keys begin with their offset, so trimmed objects are listed first. Objects that a server lists out of order wait for the next full sweep. */
  async #sweep(prefix: string, until: number): Promise<void> {
    const { binding } = this.#parts
    let from: string | undefined
    do {
      const { objects, next } = await binding.use('deletions', (tasks) => tasks.list(prefix, from))
      const byPartition = new Map<string, ObjectName[]>()
      for (const object of objects.filter(({ first }) => first <= until))
        byPartition.getOrInsert(object.partition, []).push(object)
      for (const [partition, found] of byPartition) await this.#collect(partition, found, prefix === WHOLE_BUCKET)
      from = objects.some(({ first }) => first > until) ? undefined : next
    } while (from !== undefined)
    await this.#forgetDeleted()
  }

  async #collect(partition: string, objects: ObjectName[], isWholeSweep: boolean): Promise<void> {
    const { catalog, metadata, onFailed } = this.#parts
    if (this.#ownership.wasTakenOver && isWholeSweep) await this.#collectForeign(partition, objects)
    const { version } = storedPartition(this.#parts, partition)
    // An upload for this version is running or was abandoned. Raise the version to invalidate it; at worst, the leader repeats the upload.
    if (isWholeSweep && catalog.chains.has(partition) && objects.some((object) => object.version === version)) {
      const key = storedKey(partition)
      await metadata.change({ expected: [[key, version]], set: [[key, catalog.stored(partition)]] })
    }
    const stored = storedPartition(this.#parts, partition)
    await this.#ownership.collect(stored, objects).catch((error) => {
      // A corrupt index page blocks collection only for its own partition.
      if (systemErrorCode(error) !== 'SEGMENT_CORRUPT') throw error
      if (storedPartition(this.#parts, partition).version !== stored.version) this.#want(`${partition}/`)
      else onFailed(partition, error.message)
    })
  }

  /** Deletes the objects that the store's former owner uploaded after this cluster was created as a copy of that owner. */
  async #collectForeign(partition: string, objects: ObjectName[]): Promise<void> {
    const foreign = (): ObjectName[] => objects.filter((object) => isForeign(this.#parts, object))
    if (foreign().length === 0) return
    await this.#parts.metadata.refresh()
    await this.#ownership.collect({ partition, version: Number.POSITIVE_INFINITY, root: [] }, foreign())
  }

  /** Removes the entries of deleted topics from the metadata. */
  async #forgetDeleted(): Promise<void> {
    const { catalog, metadata } = this.#parts
    const keys = [...this.#firsts.keys()].filter((partition) => catalog.isDeleted(partition)).map(storedKey)
    if (keys.length === 0) return
    await metadata.change({
      expected: keys.map((key) => [key, metadata.registers.versionOf(key)]),
      set: keys.map((key) => [key, null]),
    })
  }
}
