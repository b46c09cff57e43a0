// The group coordinator of one listener. It caches the groups of the current term, and drops them when the term ends.

import { GROUP_ID_BYTES_MAX, type PoolGauge, type PoolGauges, RunningClock } from '@walrus-log/core'
import type { Backend } from '../backend.js'
import type { GroupListing, GroupStore, GroupTerm } from '../group-store.js'
import { ErrorCode } from '../wire/index.js'
import { KafkaConsumerGroup } from './consumer-group.js'
import { CONSUMER_PROTOCOL_TYPE } from './consumer-metadata.js'
import {
  type CoordinatorTenure,
  DurableGroup,
  type FindRedriven,
  type GroupOutcome,
  type GroupStep,
} from './durable-group.js'
import { type KafkaGroup, type OffsetCommitter, textBytes } from './group.js'
import { COORDINATOR_BYTES_MAX, GROUPS_MAX } from './limits.js'

/** From this version of OffsetCommit on, the generation may be a member's epoch. */
const COMMIT_VERSION_WITH_EPOCH = 9
/** How many group records to try to evict before a new group is refused. */
const EVICTION_ATTEMPTS_MAX = 8

/** If a request names at least this many groups, one store call lists all groups instead of querying each. */
const LISTED_GROUPS_MIN = 16

/** The delay before groups are reloaded after a store failure, unless a request reloads them first. */
const RELOAD_MS = 10_000

const NOT_COORDINATOR = { error: ErrorCode.NOT_COORDINATOR }

const flatten = <T>(outcome: GroupOutcome<GroupOutcome<T>>): GroupOutcome<T> =>
  'error' in outcome ? outcome : outcome.value

/** The error code for a commit from this sender, or 0. */
function commitError(group: KafkaGroup | undefined, sender: OffsetCommitter, nowMs: number): number {
  const { version, memberId, generation } = sender
  const isTransactional = version === 'transactional'
  // Transactional producers that do not name a member, such as KafkaJS, commit for groups that have members.
  if (isTransactional && generation < 0 && memberId === '') return ErrorCode.NONE
  const hasEpochs = !isTransactional && version >= COMMIT_VERSION_WITH_EPOCH
  // The group may have expired, or been lost when the log lost its tail. The Java client rejoins only on UNKNOWN_MEMBER_ID.
  const missing = memberId === '' ? ErrorCode.GROUP_ID_NOT_FOUND : ErrorCode.UNKNOWN_MEMBER_ID
  const unknown = hasEpochs ? missing : ErrorCode.ILLEGAL_GENERATION
  const error = group?.checkCommit(sender, nowMs) ?? (generation < 0 && !isTransactional ? 0 : unknown)
  if (error === ErrorCode.REBALANCE_IN_PROGRESS && isTransactional) return ErrorCode.NONE
  if (error !== ErrorCode.STALE_MEMBER_EPOCH || hasEpochs) return error
  return isTransactional ? ErrorCode.ILLEGAL_GENERATION : ErrorCode.UNSUPPORTED_VERSION
}

export type GroupBackend = Pick<Backend, 'clock' | 'brokers' | 'topic' | 'topics'>

export class KafkaGroupCoordinator {
  readonly store: GroupStore
  readonly backend: GroupBackend
  /** The clock of the groups' deadlines, so that a pause of this thread expires no member. */
  readonly clock: RunningClock
  readonly #onError: (error: unknown) => void
  readonly #findRedriven: FindRedriven | undefined
  #current: { tenure: CoordinatorTenure; isReady: Promise<boolean> } | undefined
  #reload: { cancel(): void } | undefined
  #gauges: PoolGauge[] = []
  #isClosed = false

  /** `onError` receives the failures of background work. */
  constructor(
    store: GroupStore,
    backend: GroupBackend,
    onError: (error: unknown) => void = () => {},
    findRedriven?: FindRedriven,
  ) {
    this.#findRedriven = findRedriven
    this.#onError = onError
    this.store = store
    this.backend = backend
    this.clock = new RunningClock(backend.clock)
  }

  /** Adds the limits to the pools. Empty groups do not count, because new groups replace them. */
  measure(pools: PoolGauges): void {
    const groups = () => [...(this.#current?.tenure.groups ?? [])]
    const topicsOf = ({ group }: DurableGroup) =>
      new Set(group?.claims().flatMap((member) => member.map(({ topic }) => topic)))
    this.#gauges = [
      pools.add({
        name: 'kafka_groups',
        what: 'Kafka groups',
        max: GROUPS_MAX,
        used: () => this.#current?.tenure.groups.size ?? 0,
        users: () =>
          groups().flatMap(([, durable]) => [...topicsOf(durable)].map((topic) => [`topic '${topic}'`, 1] as const)),
        remedy: 'close the consumers that are no longer needed',
      }),
      pools.add({
        name: 'kafka_group_bytes',
        what: 'bytes for the members of Kafka groups',
        max: COORDINATOR_BYTES_MAX,
        used: () => this.#current?.tenure.bytes ?? 0,
        users: () => groups().map(([id, { group }]) => [`group '${id}'`, group?.bytes ?? 0]),
        remedy: 'close the consumers that are no longer needed, or subscribe to fewer topics',
      }),
    ]
  }

  /** Answers waiting requests with NOT_COORDINATOR, and cancels all timers. The groups stay stored. */
  close(): void {
    this.#isClosed = true
    for (const gauge of this.#gauges) gauge.remove()
    this.#resign()
  }

  /** Queues the step on the group, if this listener is the coordinator. */
  async run<T>(groupId: string, step: GroupStep<T>): Promise<GroupOutcome<T>> {
    if (textBytes(groupId) > GROUP_ID_BYTES_MAX) return { error: ErrorCode.INVALID_GROUP_ID }
    const tenure = await this.#tenure()
    if (tenure === undefined || tenure !== this.#current?.tenure) return NOT_COORDINATOR
    return tenure.groups.getOrInsertComputed(groupId, () => new DurableGroup(groupId, tenure)).run(step)
  }

  /**
   * Validates the sender and calls `write` in the same tick, so that no later generation is stored before the commit. Topics in `takenOver`
   * are first claimed and checked for redriven dead letters, as they are for a join.
   */
  async commit<T>(
    groupId: string,
    sender: OffsetCommitter,
    write: (term: GroupTerm) => Promise<T>,
    takenOver?: readonly string[],
  ): Promise<GroupOutcome<T>> {
    const commit: GroupStep<GroupOutcome<T> | Promise<GroupOutcome<T>>> = ({ group, term }, reply) => {
      const error = commitError(group, sender, this.clock.nowMs())
      if (error !== ErrorCode.NONE) return reply({ error })
      reply(
        write(term).then(
          (value) => ({ value }),
          () => NOT_COORDINATOR,
        ),
      )
    }
    const takeOver: typeof commit = async (durable, reply) => {
      const error = await durable.claim(takenOver!, 0)
      if (error === ErrorCode.NONE) return commit(durable, reply)
      // Clients do not expect INCONSISTENT_GROUP_PROTOCOL from a commit, so report native consumers as UNKNOWN_MEMBER_ID.
      reply({ error: error === ErrorCode.INCONSISTENT_GROUP_PROTOCOL ? ErrorCode.UNKNOWN_MEMBER_ID : error })
    }
    const outcome = await this.run(groupId, takenOver === undefined ? commit : takeOver)
    return 'error' in outcome ? outcome : outcome.value
  }

  /** The error code for an OffsetFetch, or 0. Only members of the consumer protocol identify themselves in that request. */
  async checkFetch(groupId: string, sender: { memberId: string | null; memberEpoch: number }): Promise<number> {
    const { memberId, memberEpoch: generation } = sender
    const outcome = await this.run<number>(groupId, ({ group }, reply) => {
      if (!(group instanceof KafkaConsumerGroup) || (!memberId && generation < 0)) return reply(ErrorCode.NONE)
      reply(group.checkCommit({ memberId: memberId ?? '', instanceId: null, generation }))
    })
    return 'error' in outcome ? outcome.error : outcome.value
  }

  /** The topics whose offsets are in use. Fails with NON_EMPTY_GROUP if the members are not consumers, as their topics are unknown. */
  async subscribedTopics(groupId: string): Promise<GroupOutcome<ReadonlySet<string>>> {
    const outcome = await this.run<GroupOutcome<ReadonlySet<string>>>(groupId, ({ group }, reply) => {
      if (group?.memberCount && group.protocolType !== CONSUMER_PROTOCOL_TYPE)
        reply({ error: ErrorCode.NON_EMPTY_GROUP })
      else reply({ value: new Set(group?.claims().flatMap((member) => member.map(({ topic }) => topic))) })
    })
    return flatten(outcome)
  }

  /** Lists every group that has a record, members or cursors, with its listing from the cursor log. Empty if this is not the coordinator. */
  async list(): Promise<GroupOutcome<Map<string, GroupListing | undefined>>> {
    const tenure = await this.#tenure()
    if (tenure === undefined) return { value: new Map() }
    const listings = await tenure.term.list(null).catch(() => undefined)
    if (listings === undefined) return { error: ErrorCode.COORDINATOR_NOT_AVAILABLE }
    const groups = new Map<string, GroupListing | undefined>()
    for (const id of [...tenure.recorded, ...tenure.groups.keys()]) groups.set(id, undefined)
    for (const listing of listings) groups.set(listing.group, listing)
    return { value: groups }
  }

  /** Uses one store call to list all groups that have cursors. Returns undefined if the caller must query each group separately. */
  async listings(groupCount: number): Promise<ReadonlyMap<string, GroupListing> | undefined> {
    if (groupCount < LISTED_GROUPS_MIN) return undefined
    const listings = await (await this.#tenure())?.term.list(null).catch(() => undefined)
    return listings && new Map(listings.map((listing) => [listing.group, listing]))
  }

  /** Whether the group may grow by `bytes`, or be created if it is new. Call it from one of the group's steps. */
  async hasRoom({ group }: DurableGroup, bytes: number): Promise<boolean> {
    const tenure = this.#current?.tenure
    for (const gauge of this.#gauges) gauge.check()
    if (tenure === undefined || (bytes > 0 && tenure.bytes + bytes > COORDINATOR_BYTES_MAX)) return false
    if (group !== undefined) return true
    for (let attempt = 0; attempt < EVICTION_ATTEMPTS_MAX && tenure.recorded.size >= GROUPS_MAX; attempt++) {
      const oldest = [...tenure.recorded].find((id) => !tenure.groups.has(id))
      if (oldest === undefined) break
      await this.run<void>(oldest, (durable, reply) => reply(durable.group?.memberCount ? undefined : durable.forget()))
    }
    return tenure.recorded.size < GROUPS_MAX && tenure.groups.size <= GROUPS_MAX
  }

  async #tenure(): Promise<CoordinatorTenure | undefined> {
    const term = await this.store.term().catch(() => undefined)
    if (term !== this.#current?.tenure.term) this.#resign()
    if (term === undefined || this.#isClosed) return undefined
    this.#current ??= this.#begin(term)
    const present = this.#current
    if (await present.isReady) return present.tenure
    if (present === this.#current) this.#resign()
    return undefined
  }

  #begin(term: GroupTerm): { tenure: CoordinatorTenure; isReady: Promise<boolean> } {
    const { clock } = this
    const tenure: CoordinatorTenure = {
      term,
      clock,
      groups: new Map(),
      recorded: new Set(),
      sinceMs: clock.nowMs(),
      bytes: 0,
      failed: new Set(),
      onFailure: () => this.#reloadSoon(tenure),
      onError: this.#onError,
      findRedriven: this.#findRedriven,
    }
    const note = (ids: string[]): boolean => {
      for (const id of ids) tenure.recorded.add(id)
      return true
    }
    return { tenure, isReady: term.recorded().then(note, () => false) }
  }

  #reloadSoon({ clock, failed }: CoordinatorTenure): void {
    this.#reload ??= clock.after(RELOAD_MS, () => {
      this.#reload = undefined
      for (const id of failed) this.run<void>(id, (_, reply) => reply()).catch(this.#onError)
    })
  }

  #resign(): void {
    this.#reload?.cancel()
    this.#reload = undefined
    for (const durable of this.#current?.tenure.groups.values() ?? []) durable.drop()
    this.#current = undefined
  }
}
