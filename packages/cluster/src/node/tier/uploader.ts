// Uploads the partitions that this node leads to the bucket, and applies `retention` and `localRetention` to the uploaded records.

import { backoffMs, type OpenPlace, systemErrorCode, type TopicConfig, TopicStore, trimCommand } from '@walrus-log/core'
import type { LocalTail, TailSurvey, TieredPartition } from '@walrus-log/store/internal/tier/types.js'
import { leaseKey, partitionOf, type StoredEntry, storedKey, topicKey } from '../../metadata/catalog.js'
import { isOwnTopic } from '../topics.js'
import type { TierOwnership } from './ownership.js'
import { storedPartition, type TierParts } from './tier-parts.js'

/** The limit on concurrent uploads, because each holds an object in memory. */
const UPLOADS_MAX = 4
const RETRY_MS_MIN = 500
const RETRY_MS_MAX = 10_000
/** A failure that is usually transient is reported after this many occurrences without a successful step. */
const TRANSIENT_FAILURES_MAX = 5
const NEVER = Number.POSITIVE_INFINITY

interface Led {
  dueMs: number
  isBusy: boolean
  failures: number
  /** Counts the failures that are usually transient. See `TRANSIENT_FAILURES_MAX`. */
  transientFailures: number
  lag: TailSurvey['lag']
}

/** A consistent snapshot of the state that one step works from. */
interface Step {
  stored: TieredPartition
  entry: StoredEntry
  config: TopicConfig
  topicVersion: number
  lease: number
  tail: LocalTail
  /** The first offset in the leader's files. */
  firstHere: number
}

/**
 * A partition runs one step at a time. Each step makes at most one change to its entry, conditional on the version that the step began
 * with. So if two nodes both believe that they lead, the only cost is a wasted upload.
 *
 * Invariants of an entry: `local <= next`; `root` has every offset from `trimmed` up to `next`, and only committed ones.
 */
export class Uploader {
  readonly #parts: TierParts
  readonly #ownership: TierOwnership
  readonly #led = new Map<string, Led>()
  readonly #queue: (() => void)[] = []
  #uploads = 0
  #isClosed = false

  constructor(parts: TierParts, ownership: TierOwnership) {
    this.#parts = parts
    this.#ownership = ownership
  }

  /** Schedules a step, because the partition may have new work. */
  wake(partition: string): void {
    const known = this.#led.get(partition)
    if (known !== undefined) {
      if (known.failures === 0) known.dueMs = 0
    } else if (this.#leads(partition))
      this.#led.set(partition, { dueMs: 0, isBusy: false, failures: 0, transientFailures: 0, lag: undefined })
  }

  #leads(partition: string): boolean {
    const { catalog, node } = this.#parts
    return catalog.chains.get(partition)?.at(-1)?.holder === node && !isOwnTopic(partitionOf(partition).topic)
  }

  beat(): void {
    const nowMs = this.#parts.machine.nowMs()
    for (const [partition, led] of this.#led) {
      if (led.isBusy) continue
      if (!this.#leads(partition)) this.#led.delete(partition)
      else if (led.dueMs <= nowMs) void this.#run(partition, led)
    }
  }

  /** The sealed bytes that await upload, and the time since which the oldest of them has waited. */
  get lag(): { bytes: number; sinceMs: number } {
    const lag = { bytes: 0, sinceMs: NEVER }
    for (const [partition, led] of this.#led) {
      if (led.lag === undefined || !this.#leads(partition)) continue
      lag.bytes += led.lag.bytes
      lag.sinceMs = Math.min(lag.sinceMs, led.lag.sinceMs)
    }
    return lag
  }

  async #run(partition: string, led: Led): Promise<void> {
    const { machine } = this.#parts
    led.isBusy = true
    try {
      for (let waitMs = 0; waitMs === 0 && !this.#isClosed; led.failures = 0) {
        led.dueMs = NEVER
        waitMs = await this.#step(partition, led)
        led.transientFailures = 0
        led.dueMs = Math.min(led.dueMs, machine.nowMs() + waitMs)
      }
    } catch (error) {
      led.dueMs = machine.nowMs() + backoffMs(led.failures++, RETRY_MS_MIN, RETRY_MS_MAX)
      if (!this.#isClosed) this.#report(partition, led, error as Error)
    } finally {
      led.isBusy = false
    }
  }

  #report(partition: string, led: Led, error: Error): void {
    const { onFailed } = this.#parts
    const code = systemErrorCode(error)
    // These errors are already reported by `StoreBinding` and `TierOwnership`.
    if (code === 'STORE_UNAVAILABLE' || code === 'STORE_FENCED') return
    // These errors usually mean that the replica or its files changed during the step, so report them only if they persist.
    if (!/^(ENOENT|OFFSET_OUT_OF_RANGE|ASK_TIMEOUT|ACTOR_\w+)$/.test(code)) onFailed(partition, error.message)
    else if (++led.transientFailures === TRANSIENT_FAILURES_MAX)
      onFailed(partition, `uploads keep failing, so the records stay on the replicas' disks: ${error.message}`)
  }

  /** Resolves to the delay before the next step. */
  async #step(partition: string, led: Led): Promise<number> {
    const { machine, binding, catalog, topics } = this.#parts
    const step = await this.#begin(partition)
    if (step === undefined) return RETRY_MS_MIN
    const { stored, entry, config, tail } = step
    const trimmed = catalog.trimmed(partition)
    const isTiered = config.cleanup !== 'compact'
    const survey = isTiered ? await binding.tasks.survey(tail, config.localRetention) : undefined
    led.lag = survey?.lag
    // A cluster that does not own the store keeps its local records, because the owner may have deleted their objects.
    if (!this.#ownership.mayWrite) return RETRY_MS_MAX
    const local = Math.min(entry.next, Math.max(survey?.localFirst ?? 0, step.firstHere))
    const isReleaseDue = local > catalog.localFirst(partition) && this.#canAllRead()
    if (isReleaseDue && (await this.#release(step, local))) return 0
    // Check again later, because a missing object may be restored.
    if (isReleaseDue) led.dueMs = Math.min(led.dueMs, machine.nowMs() + RETRY_MS_MAX)
    if (entry.root.length > 0 && entry.root[0].next <= trimmed) {
      const root = await binding.use('deletions', (tasks) => tasks.prune(stored, trimmed))
      await this.#commit(step, { ...entry, root })
      return 0
    }
    if (survey === undefined) return NEVER
    const expiry = await this.#planExpiry(step, survey, tail.open)
    if (expiry.before > trimmed) return (await topics.trim(partition, step.lease, expiry.before)) ? 0 : RETRY_MS_MIN
    // Skip the upload if a manual trim removed the next records from this leader's files. The leader will hand over its lease.
    if (survey.lag !== undefined && step.firstHere <= tail.from) {
      await this.#inTurn(() => this.#upload(step))
      return 0
    }
    if (survey.isCommitting) return RETRY_MS_MIN
    return Math.max(Math.min(survey.dueMs ?? NEVER, expiry.dueMs ?? NEVER) - machine.dateMs(), RETRY_MS_MIN)
  }

  /**
   * Lets the replicas drop the records before `local`, as far as the bucket still has them. If an object is missing, the index is truncated
   * there, so that its records are uploaded again. Resolves to false if this replica lacks some of those records.
   */
  async #release(step: Step, local: number): Promise<boolean> {
    const { binding, catalog, metadata, onFailed } = this.#parts
    const { stored, entry, firstHere } = step
    const { partition } = stored
    const [trimmed, from] = [catalog.trimmed(partition), catalog.localFirst(partition)]
    const { next, missing } = await binding.use('reads', (tasks) => tasks.check(stored, from, local))
    if (missing === undefined || next > from) {
      await this.#commit(step, { ...entry, local: next })
      return true
    }
    // Check that the entry is unchanged. Otherwise the object may have been deleted legitimately.
    await metadata.refresh()
    if (!this.#isCurrent(step)) return true
    const lost = `the object ${missing.key} is missing from the cluster's store`
    if (Math.max(missing.first, trimmed) < Math.max(from, firstHere)) {
      const message = `${lost}, and the leader no longer has all its records, so the replicas drop no more; put it back, or discard its records and all earlier ones with '${trimCommand(partition, missing.next)}'`
      onFailed(partition, message)
      return false
    }
    const root = await binding.use('reads', (tasks) => tasks.truncate(stored, missing.first))
    if (await this.#commit(step, { ...entry, root, next: from }))
      onFailed(partition, `${lost}, so its records are uploaded again; check that no lifecycle rule expires objects`)
    return true
  }

  /** Resolves to undefined if the replica is not the leader. */
  async #begin(partition: string): Promise<Step | undefined> {
    const { machine, directory, catalog, metadata, replicas } = this.#parts
    const replica = await replicas.existing(partition)
    const status = await replica?.ask.status()
    const open = status?.isHolding ? await replica?.ask.openPlace() : undefined
    if (open === undefined || status === undefined) return undefined
    if (status.lease !== catalog.chains.get(partition)?.at(-1)?.number) return undefined
    const { topic, partition: number } = partitionOf(partition)
    const config = catalog.configOf(topic)!
    const entry = catalog.stored(partition)
    return {
      stored: storedPartition(this.#parts, partition),
      entry,
      config,
      topicVersion: metadata.registers.versionOf(topicKey(topic)),
      lease: status.lease,
      firstHere: status.firstHere ?? 0,
      tail: {
        directory: new TopicStore(machine.fs, directory).partitionDirectory(topic, number),
        open,
        from: Math.max(entry.next, catalog.trimmed(partition)),
        times: { nowMs: machine.dateMs(), topicCreatedMs: config.createdMs },
      },
    }
  }

  /** Whether all nodes have the store. A node that was joining while the tier was activated may have registered without it. */
  #canAllRead(): boolean {
    const { catalog } = this.#parts
    return [...catalog.nodes.values()].every(({ store }) => store === catalog.store?.id)
  }

  async #planExpiry({ stored, config: { retention } }: Step, survey: TailSurvey, open: OpenPlace) {
    const { machine, binding } = this.#parts
    if (retention === undefined || stored.root.length === 0) return { before: 0, dueMs: undefined }
    const request = { retention, committed: open.offset, tailBytes: survey.storedBytes, nowMs: machine.dateMs() }
    return binding.use('deletions', (tasks) => tasks.planExpiry(stored, request))
  }

  async #inTurn(upload: () => Promise<void>): Promise<void> {
    if (this.#uploads < UPLOADS_MAX) this.#uploads++
    else await new Promise<void>((resolve) => this.#queue.push(resolve))
    try {
      await upload()
    } finally {
      const next = this.#queue.shift()
      if (next === undefined) this.#uploads--
      else next()
    }
  }

  async #upload(step: Step): Promise<void> {
    const { binding, replicas } = this.#parts
    const { stored, entry, config, tail } = step
    const { partition } = stored
    if (this.#isClosed || !this.#leads(partition) || !this.#isCurrent(step)) return
    await this.#ownership.require('uploads')
    const { root, next, objects } = await binding
      .use('uploads', (tasks) => tasks.upload(stored, { ...tail, compression: config.compression }))
      .catch(async (error) => {
        // Make the replica find the corruption too, so that it gives up its lease and is repaired from other replicas.
        if (systemErrorCode(error) === 'SEGMENT_CORRUPT')
          await (await replicas.find(partition))?.read(error.offset ?? tail.from)
        throw error
      })
    if (await this.#commit(step, { ...entry, root, next })) return
    await this.#ownership.collect(storedPartition(this.#parts, partition), objects)
  }

  #isCurrent({ stored: { partition, version }, config, topicVersion }: Step): boolean {
    const { registers } = this.#parts.metadata
    const isSameTopic = registers.versionOf(topicKey(config.name)) === topicVersion
    return isSameTopic && registers.versionOf(storedKey(partition)) === version
  }

  /**
   * Committed records are the same under every later lease, so a step survives a leader change unless a rescue has discarded some of its
   * records. The result may be false even if the change took effect; see `Metadata.change`.
   */
  async #commit(step: Step, entry: StoredEntry): Promise<boolean> {
    const { catalog, metadata } = this.#parts
    const { partition, version } = step.stored
    while (this.#isCurrent(step)) {
      const chain = catalog.chains.get(partition)!
      if (chain.some(({ number, first }) => number > step.lease && first < entry.next)) return false
      const expected: [string, number][] = [
        [storedKey(partition), version],
        [topicKey(step.config.name), step.topicVersion],
        [leaseKey(partition, chain.at(-1)!.number + 1), 0],
      ]
      if (await metadata.change({ expected, set: [[storedKey(partition), entry]] })) return true
    }
    return false
  }

  close(): void {
    this.#isClosed = true
  }
}
