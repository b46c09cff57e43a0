import type { ApiName, ClientRequest, ClientResponse, ErrorName } from '#kafka/wire/index.js'
import { decodeBatches } from '../../../../kafka/test/support/batches.js'
import { type Brokers, LEADER_ERRORS, type ResultName, TOPIC } from './brokers.js'
import type { GroupLedger, Ownership } from './ledger.js'
import { INPUT } from './transaction-ledger.js'
import type { TransactionalProducer } from './transactional-producer.js'

const FETCH_WAIT_MS = 1500
const LATEST = -1
const EARLIEST = -2
/** These errors make a client look up its coordinator again. */
const COORDINATOR_ERRORS = ['NOT_COORDINATOR', 'COORDINATOR_NOT_AVAILABLE'] as const

interface Owned extends Ownership {
  /** The next offset, once fetched from the coordinator. `EARLIEST` if the group has no commit, and `LATEST` if it was out of range. */
  position?: number
  /** Undefined while it must be fetched from the coordinator. */
  committed?: number | undefined
  /** The leader epoch of the last record read, and the epoch of the latest leader that confirmed that record. */
  recordEpoch: number
  validatedEpoch: number
  /** True until `recordEpoch` is validated with the leader that sent the record. The Java client is less strict: it asks only later leaders. */
  isEpochNew?: boolean
  isRevoking: boolean
}

/** The `group.instance.id` of a static member, which a process shares with its successors. */
export interface Instance {
  readonly id: string
  /** Counts its processes, and their first joins that got no response. Each may take the id from another. */
  claims: number
  /** If it leads a classic group, the number of partitions that it last assigned. */
  assigned?: number | undefined
}

/** These errors end a Java consumer. Its supervisor then restarts it. */
const REPLACED = ['FENCED_INSTANCE_ID', 'UNRELEASED_INSTANCE_ID'] as const

/** The logic shared by both Java consumer protocols: find the coordinator, resume, fetch and commit. */
export abstract class KafkaConsumer {
  readonly brokers: Brokers
  readonly ledger: GroupLedger
  readonly instance: Instance | undefined
  /** The partitions that this member owns. */
  readonly owned = new Map<number, Owned>()
  /** If set, the member copies its inputs, and commits its offsets in the same transaction. */
  transactions: TransactionalProducer | undefined
  protected memberId = ''
  /** The classic protocol's generation, or the member's epoch. */
  protected generation = -1
  readonly #fetching = new Set<number>()
  readonly #bytesMax: number
  #coordinator: number | undefined
  #failures = 0
  protected isRestarting = false
  #isClosing = false
  #wake = (): void => {}

  constructor(brokers: Brokers, ledger: GroupLedger, instance?: Instance) {
    this.brokers = brokers
    this.ledger = ledger
    this.instance = instance
    if (instance !== undefined) instance.claims++
    this.#bytesMax = brokers.setting.world.random() < 0.5 ? 1 : 1024 * 1024
  }

  /** Joins the group or sends a heartbeat, if due. Resolves to the maximum delay before the next call. */
  protected abstract attend(): Promise<number>
  protected abstract leave(): Promise<void>
  /** Commit errors that mean that the member's id or generation is stale. */
  protected abstract readonly commitErrors: readonly ErrorName[]
  protected abstract readonly resumeErrors: readonly ErrorName[]
  protected abstract get identity(): { memberId?: string; memberEpoch?: number }

  /** Resolves after `close`. */
  async run(): Promise<void> {
    const { brokers } = this
    await brokers.awaitTopic()
    while (!this.#isClosing) {
      const waitMs = await this.attend()
      await this.#resume()
      this.#fetchAll()
      await this.commit()
      await new Promise<void>((resolve) => {
        this.#wake = resolve
        brokers.program.machine.after(Math.min(waitMs, 1500), resolve)
      })
    }
    await this.revoke([...this.owned.keys()])
    await this.leave()
  }

  /** Wakes the loop, so that it commits immediately. */
  wake(): void {
    this.#wake()
  }

  /** A static member that restarts leaves its partitions to its successor. */
  close(isRestarting = false): void {
    this.isRestarting = isRestarting && this.instance !== undefined
    this.#isClosing = true
    this.wake()
  }

  hasCommitted(partition: number, end: number): boolean {
    // A stage does not commit for an empty partition.
    return (this.owned.get(partition)?.committed ?? -1) >= end || (end === 0 && this.transactions !== undefined)
  }

  /** Sends a request to the coordinator. Resolves to the error name and the response, if any. */
  protected async ask<Name extends ApiName>(
    name: Name,
    request: ClientRequest<Name>,
    codeOf: (response: ClientResponse<Name>) => number,
    harmless: readonly ErrorName[],
    timeoutMs = Math.min(this.brokers.setting.requestMs, 10_000),
  ): Promise<[ResultName, ClientResponse<Name>]> {
    const { brokers } = this
    if (this.#failures > 0) await brokers.backOff(this.#failures - 1)
    this.#coordinator ??= await this.#findCoordinator()
    const response = await brokers.call(this.#coordinator, name, request, { lane: 'coordinator', timeoutMs })
    const replaced = (this.instance?.claims ?? 0) > 1 ? REPLACED : []
    const result = brokers.checkResult(name, response && codeOf(response), [
      ...COORDINATOR_ERRORS,
      ...replaced,
      ...harmless,
    ])
    const isGone = ['NO_ANSWER', 'REQUEST_TIMED_OUT', ...COORDINATOR_ERRORS].includes(result)
    if (isGone) this.#coordinator = undefined
    this.#failures = isGone || ['COORDINATOR_LOAD_IN_PROGRESS', ...REPLACED].includes(result) ? this.#failures + 1 : 0
    return [result, response!]
  }

  async #findCoordinator(): Promise<number> {
    const { brokers } = this
    for (let failures = 0; ; await brokers.backOff(failures++)) {
      const options = { lane: 'metadata', timeoutMs: Math.min(brokers.setting.requestMs, 10_000) }
      const request = { coordinatorKeys: [this.ledger.name] }
      const found = (await brokers.call(brokers.any(), 'FindCoordinator', request, options))?.coordinators[0]
      if (brokers.checkResult('FindCoordinator', found?.errorCode, COORDINATOR_ERRORS) !== 'NONE') continue
      brokers.learn(found!.nodeId, found!.host)
      return found!.nodeId
    }
  }

  protected assign(partitions: readonly number[], askedMs: number): void {
    const { program, nowMs } = this.brokers
    for (const partition of partitions.filter((one) => !this.owned.has(one))) {
      this.brokers.say(`gets partition ${partition} of ${this.ledger.name} in generation ${this.generation}`)
      const ownership = { partition, host: program.host, askedMs, gotMs: nowMs, unanswered: Number.POSITIVE_INFINITY }
      const owned = { ...ownership, recordEpoch: -1, validatedEpoch: -1, isRevoking: false }
      this.owned.set(partition, owned)
      this.ledger.assigned(owned)
      if ((this.instance?.claims ?? 0) > 1) this.brokers.setting.count('(partitions of restarted static members)')
    }
  }

  /** Stops reading the partitions, tries once to commit, and releases them. */
  protected async revoke(partitions: readonly number[]): Promise<void> {
    if (partitions.length === 0) return
    for (const partition of partitions) this.owned.get(partition)!.isRevoking = true
    await this.commit()
    for (const partition of partitions) this.owned.delete(partition)
  }

  protected confirm(sentMs: number): void {
    for (const owned of this.owned.values()) this.ledger.confirmed(owned, sentMs)
  }

  async #transform(producer: TransactionalProducer): Promise<void> {
    const { brokers, ledger, memberId, generation: generationId } = this
    const commits = [...this.owned.values()]
      .filter(({ position = -1, committed = position }) => position > Math.max(committed, 0))
      .map((owned) => ({ owned, offset: owned.position! }))
    if (commits.length === 0) return
    const inputs = commits
      .flatMap(({ owned, offset }) => ledger.handledOf(owned.partition).slice(Math.max(owned.committed!, 0), offset))
      .filter((value) => value?.startsWith(INPUT))
    const partitions = commits.map(({ owned, offset }) => ({
      partitionIndex: owned.partition,
      committedOffset: offset,
    }))
    let sentMs = 0
    let acknowledgements: (() => void)[] = []
    const onCommitting = (): void => {
      sentMs = brokers.nowMs
      acknowledgements = commits.map(({ owned, offset }) => ledger.committing(owned, offset))
    }
    const offsets = { groupId: ledger.name, memberId, generationId, partitions, onCommitting }
    const outcome = await producer.transact(inputs, offsets)
    if (outcome === 'aborted') return
    await producer.open()
    for (const { owned, offset } of commits) owned.committed = outcome === 'committed' ? offset : undefined
    if (outcome !== 'committed') return
    for (const acknowledge of acknowledgements) acknowledge()
    for (const { owned } of commits) ledger.confirmed(owned, sentMs)
    brokers.setting.count('(commits of the stage)')
  }

  protected async commit(): Promise<void> {
    if (this.transactions !== undefined) return this.#transform(this.transactions)
    const commits = [...this.owned.values()]
      .filter(({ position = -1, committed }) => position >= 0 && position !== committed)
      .map((owned) => ({ owned, offset: owned.position!, onAcknowledged: () => {} }))
    if (commits.length === 0) return
    for (const commit of commits) commit.onAcknowledged = this.ledger.committing(commit.owned, commit.offset)
    const partitions = commits.map(({ owned, offset }) => ({
      partitionIndex: owned.partition,
      committedOffset: offset,
      committedMetadata: '',
    }))
    const member = { groupId: this.ledger.name, memberId: this.memberId, generationIdOrMemberEpoch: this.generation }
    const [result, response] = await this.ask(
      'OffsetCommit',
      { ...member, groupInstanceId: this.instance?.id ?? null, topics: [{ name: TOPIC, partitions }] },
      ({ topics }) => topics[0].partitions.find(({ errorCode }) => errorCode !== 0)?.errorCode ?? 0,
      ['COORDINATOR_LOAD_IN_PROGRESS', 'REQUEST_TIMED_OUT', 'UNKNOWN_TOPIC_OR_PARTITION', ...this.commitErrors],
    )
    for (const [index, { owned, offset, onAcknowledged }] of commits.entries()) {
      if (result === 'NO_ANSWER') owned.unanswered = Math.min(owned.unanswered, offset)
      else if (response.topics[0].partitions[index].errorCode === 0) {
        this.brokers.say(`has committed ${offset} of partition ${owned.partition} for ${this.ledger.name}`)
        this.brokers.setting.count('(commits)')
        owned.committed = offset
        onAcknowledged()
      }
    }
  }

  async #resume(): Promise<void> {
    const waiting = [...this.owned.values()].filter(({ committed }) => committed === undefined)
    if (waiting.length === 0) return
    const checks = waiting.map(({ partition }) => this.ledger.resuming(partition))
    const topics = [{ name: TOPIC, partitionIndexes: waiting.map(({ partition }) => partition) }]
    const [result, response] = await this.ask(
      'OffsetFetch',
      { groups: [{ groupId: this.ledger.name, ...this.identity, topics }], requireStable: true },
      ({ groups }) => groups[0].errorCode,
      ['COORDINATOR_LOAD_IN_PROGRESS', ...this.resumeErrors],
    )
    if (result !== 'NONE') return
    for (const [index, owned] of waiting.entries()) {
      const { errorCode, committedOffset } = response.groups[0].topics[0].partitions[index]
      const unstable = this.transactions === undefined ? [] : (['UNSTABLE_OFFSET_COMMIT'] as const)
      if (this.brokers.checkResult('OffsetFetch', errorCode, unstable) !== 'NONE') continue
      this.brokers.say(`resumes partition ${owned.partition} of ${this.ledger.name} at ${committedOffset}`)
      checks[index](Math.max(committedOffset, 0))
      owned.position ??= committedOffset < 0 ? EARLIEST : committedOffset
      owned.committed = committedOffset
    }
  }

  /** Keeps one request in flight to each leader. */
  #fetchAll(): void {
    const { brokers } = this
    const byLeader = new Map<number, Owned[]>()
    for (const owned of this.owned.values()) {
      const { id = -1 } = brokers.leaders[owned.partition] ?? {}
      if (owned.position !== undefined && !owned.isRevoking && !this.#fetching.has(id))
        byLeader.set(id, [...(byLeader.get(id) ?? []), owned])
    }
    for (const [leader, partitions] of byLeader) {
      this.#fetching.add(leader)
      const fetch = async (): Promise<void> => {
        if (leader === -1 || !(await this.#fetchFrom(leader, partitions))) await brokers.refresh()
        this.#fetching.delete(leader)
        this.#fetchAll()
      }
      brokers.start(fetch())
    }
  }

  /** Resolves to false if the metadata may be out of date. */
  async #fetchFrom(leader: number, all: readonly Owned[]): Promise<boolean> {
    const { brokers } = this
    const ready: Owned[] = []
    for (const owned of all) if (await this.#locate(leader, owned)) ready.push(owned)
    if (ready.length === 0) return false
    const partitions = ready.map(({ partition, position, validatedEpoch }) => ({
      partition,
      currentLeaderEpoch: validatedEpoch,
      fetchOffset: position!,
      partitionMaxBytes: this.#bytesMax,
    }))
    const request = { maxWaitMs: FETCH_WAIT_MS, minBytes: 1, topics: [{ topicId: brokers.topicId!, partitions }] }
    const timeoutMs = brokers.setting.requestMs + FETCH_WAIT_MS
    const response = await brokers.call(leader, 'Fetch', request, { timeoutMs })
    if (brokers.checkResult('Fetch', response?.errorCode, []) !== 'NONE') return false
    for (const { nodeId, host } of response!.nodeEndpoints) brokers.learn(nodeId, host)
    let isCurrent = ready.length === all.length
    for (const { partitionIndex, errorCode, currentLeader, records } of response!.responses[0].partitions) {
      const index = ready.findIndex(({ partition }) => partition === partitionIndex)
      const owned = ready[index]
      if (currentLeader.leaderId !== -1)
        brokers.learnLeader(partitionIndex, currentLeader.leaderId, currentLeader.leaderEpoch)
      const outOfRange = brokers.setting.mayShorten ? (['OFFSET_OUT_OF_RANGE'] as const) : []
      const result = brokers.checkResult('Fetch', errorCode, [...LEADER_ERRORS, 'UNKNOWN_TOPIC_ID', ...outOfRange])
      isCurrent &&= result === 'NONE'
      const isStale = this.owned.get(partitionIndex) !== owned || owned.position !== partitions[index].fetchOffset
      if (isStale || owned.isRevoking) continue
      if (result === 'NONE') this.#handle(owned, records)
      // Reset to the end, which is the default for `auto.offset.reset` and skips the most records.
      else if (result === 'OFFSET_OUT_OF_RANGE') Object.assign(owned, { position: LATEST, recordEpoch: -1 })
    }
    return isCurrent
  }

  #handle(owned: Owned, records: Buffer | null): void {
    for (const { offset, value, leaderEpoch } of decodeBatches(records)) {
      if (offset < owned.position!) continue
      this.ledger.handle(owned.partition, owned.position!, offset, `${value}`)
      owned.position = offset + 1
      owned.isEpochNew ||= leaderEpoch !== owned.recordEpoch
      owned.recordEpoch = leaderEpoch
    }
  }

  /** Resolves the start offset, or validates the position with a new leader. Resolves to whether the partition can be fetched. */
  async #locate(leader: number, owned: Owned): Promise<boolean> {
    const { brokers } = this
    const { partition, position, recordEpoch } = owned
    const currentLeaderEpoch = brokers.leaders[partition].epoch
    const harmless = [...LEADER_ERRORS, 'LEADER_NOT_AVAILABLE', 'REQUEST_TIMED_OUT'] as const
    if (position === EARLIEST || position === LATEST) {
      const topics = [
        { name: TOPIC, partitions: [{ partitionIndex: partition, currentLeaderEpoch, timestamp: position }] },
      ]
      const found = (await brokers.call(leader, 'ListOffsets', { replicaId: -1, topics }))?.topics[0].partitions[0]
      if (brokers.checkResult('ListOffsets', found?.errorCode, harmless) !== 'NONE') return false
      if (position === EARLIEST && found!.offset !== 0)
        throw new Error(`partition ${partition} is reported to start at ${found!.offset}`)
      if (owned.position === position) owned.position = found!.offset
    } else if (recordEpoch >= 0 && (owned.validatedEpoch < currentLeaderEpoch || owned.isEpochNew)) {
      const topics = [{ topic: TOPIC, partitions: [{ partition, currentLeaderEpoch, leaderEpoch: recordEpoch }] }]
      const response = await brokers.call(leader, 'OffsetForLeaderEpoch', { replicaId: -1, topics })
      const found = response?.topics[0].partitions[0]
      if (brokers.checkResult('OffsetForLeaderEpoch', found?.errorCode, harmless) !== 'NONE') return false
      // The Java client treats an earlier end offset as a truncation, and rewinds to it. If there is no end offset, it resets its position.
      if (found!.endOffset < position!) {
        const what = `epoch ${recordEpoch} of partition ${partition} ends at ${found!.endOffset}, before ${position}`
        if (!brokers.setting.mayShorten || owned.validatedEpoch === currentLeaderEpoch) throw new Error(what)
        brokers.say(`learns that ${what}`)
        brokers.setting.count('(truncations detected)')
        if (owned.position === position)
          Object.assign(owned, { position: Math.max(found!.endOffset, LATEST), recordEpoch: found!.leaderEpoch })
        return false
      }
    }
    Object.assign(owned, { validatedEpoch: currentLeaderEpoch, isEpochNew: false })
    return true
  }
}
