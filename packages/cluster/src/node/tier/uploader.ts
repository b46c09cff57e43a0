// Moves the partitions that this node leads into the bucket, and applies `retention` and `localRetention` to what is there.

import { backoffMs, type OpenPlace, systemErrorCode, type TopicConfig, TopicStore } from '@walrus-log/core'
import type { LocalTail, StoredPartition, TailSurvey } from '@walrus-log/store/internal/tier/types.js'
import { leaseKey, partitionOf, type StoredEntry, storedKey, topicKey } from '../../metadata/catalog.js'
import { isOwnTopic } from '../topics.js'
import type { Ownership } from './ownership.js'
import { storedPartition, type TierParts } from './tier-parts.js'

/** Each one holds an object in memory. */
const UPLOADS_MAX = 4
const AGAIN_MS_MIN = 500
const AGAIN_MS_MAX = 10_000
/** A failure that is most often passing is reported when it has come this many times without a step that succeeds. */
const PASSING_FAILURES_MAX = 5
const NEVER = Number.POSITIVE_INFINITY

interface Led {
  dueMs: number
  isBusy: boolean
  failures: number
  /** Those of them that have not been reported at once, nor by the binding. */
  passingFailures: number
  lag: TailSurvey['lag']
}

/** What one step goes by. It was all true at one moment. */
interface Step {
  stored: StoredPartition
  entry: StoredEntry
  config: TopicConfig
  topicVersion: number
  lease: number
  tail: LocalTail
  /** Where the leader's files begin. */
  firstHere: number
}

/**
 * A partition takes one step at a time, and each step makes at most one change of its entry, which expects the version that the step began
 * with. So two nodes that both take themselves for the leader waste an upload, and no more.
 *
 * Invariants of an entry: `local <= next`; `root` has every offset from `trimmed` up to `next`, and only committed ones.
 */
export class Uploader {
  readonly #parts: TierParts
  readonly #ownership: Ownership
  readonly #led = new Map<string, Led>()
  readonly #queue: (() => void)[] = []
  #uploads = 0
  #isClosed = false

  constructor(parts: TierParts, ownership: Ownership) {
    this.#parts = parts
    this.#ownership = ownership
  }

  /** Something has happened that may give the partition work. */
  look(partition: string): void {
    const known = this.#led.get(partition)
    if (known !== undefined) {
      if (known.failures === 0) known.dueMs = 0
    } else if (this.#leads(partition))
      this.#led.set(partition, { dueMs: 0, isBusy: false, failures: 0, passingFailures: 0, lag: undefined })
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

  /** Sealed bytes that wait for their upload, and since which date the oldest of them does. */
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
        led.passingFailures = 0
        led.dueMs = Math.min(led.dueMs, machine.nowMs() + waitMs)
      }
    } catch (error) {
      led.dueMs = machine.nowMs() + backoffMs(led.failures++, AGAIN_MS_MIN, AGAIN_MS_MAX)
      if (!this.#isClosed) this.#report(partition, led, error as Error)
    } finally {
      led.isBusy = false
    }
  }

  #report(partition: string, led: Led, error: Error): void {
    const { onFailed } = this.#parts
    const code = systemErrorCode(error)
    // The binding and the ownership report these.
    if (code === 'STORE_UNAVAILABLE' || code === 'STORE_FENCED') return
    // These mean that the replica or its files have changed under the step, unless they persist.
    if (!/^(ENOENT|OFFSET_OUT_OF_RANGE|ASK_TIMEOUT|ACTOR_\w+)$/.test(code)) onFailed(partition, error.message)
    else if (++led.passingFailures === PASSING_FAILURES_MAX)
      onFailed(partition, `uploads keep failing, so the records stay on the replicas' disks: ${error.message}`)
  }

  /** Resolves to the delay before the next step. */
  async #step(partition: string, led: Led): Promise<number> {
    const { machine, binding, catalog, topics } = this.#parts
    const step = await this.#begin(partition)
    if (step === undefined) return AGAIN_MS_MIN
    const { stored, entry, config, tail } = step
    const trimmed = catalog.trimmed(partition)
    const isTiered = config.cleanup !== 'compact'
    const survey = isTiered ? await binding.tasks.survey(tail, config.localRetention) : undefined
    led.lag = survey?.lag
    // A copy also keeps its local records, because the owner may have deleted their objects.
    if (!this.#ownership.mayWrite) return AGAIN_MS_MAX
    const local = Math.min(entry.next, Math.max(survey?.localFirst ?? 0, step.firstHere))
    const isReleaseDue = local > catalog.localFirst(partition) && this.#canAllRead()
    if (isReleaseDue && (await this.#release(step, local))) return 0
    // A missing object may be put back.
    if (isReleaseDue) led.dueMs = Math.min(led.dueMs, machine.nowMs() + AGAIN_MS_MAX)
    if (entry.root.length > 0 && entry.root[0].next <= trimmed) {
      const root = await binding.use('deletions', (tasks) => tasks.prune(stored, trimmed))
      await this.#commit(step, { ...entry, root })
      return 0
    }
    if (survey === undefined) return NEVER
    const expiry = await this.#planExpiry(step, survey, tail.open)
    if (expiry.before > trimmed) return (await topics.trim(partition, step.lease, expiry.before)) ? 0 : AGAIN_MS_MIN
    // A leader that was trimmed by hand lacks the next records, and hands its lease over.
    if (survey.lag !== undefined && step.firstHere <= tail.from) {
      await this.#inTurn(() => this.#upload(step))
      return 0
    }
    if (survey.isCommitting) return AGAIN_MS_MIN
    return Math.max(Math.min(survey.dueMs ?? NEVER, expiry.dueMs ?? NEVER) - machine.dateMs(), AGAIN_MS_MIN)
  }

  /**
   * Lets the replicas drop the records before `local`, as far as the bucket still has them. The index is cut at an object that has
   * vanished, so that its records are uploaded again. False: this replica lacks some of those, so nothing can be done.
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
    // It is rightly missing if the entry has changed since.
    await metadata.refresh()
    if (!this.#isCurrent(step)) return true
    const lost = `the object ${missing.key} is missing from the cluster's store`
    if (Math.max(missing.first, trimmed) < Math.max(from, firstHere)) {
      const message = `${lost}, and the leader no longer has all its records, so the replicas drop no more; put it back, or give up its records and all earlier ones with 'walrus trim --before ${missing.next} --cluster'`
      onFailed(partition, message)
      return false
    }
    const root = await binding.use('reads', (tasks) => tasks.truncate(stored, missing.first))
    if (await this.#commit(step, { ...entry, root, next: from }))
      onFailed(partition, `${lost}, so its records are uploaded again; check that no lifecycle rule expires objects`)
    return true
  }

  /** Undefined: the replica does not lead now. */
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

  /** A node that was joining while the tier was activated may have registered without the store. */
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
        // The replica finds the damage too, gives up its lease, and is fetched again.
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
   * Committed records are the same under every later lease, so a step outlasts a change of leader, unless a rescue has given some of
   * its records up. False may also follow a change that took effect: see `Metadata.change`.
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
