import {
  CURSOR_TOPIC,
  type Divergence,
  decodeCursor,
  encodeCursor,
  isDivergence,
  systemErrorCode,
  WalrusError,
} from '@walrus-log/core'
import { HEADER_LOSSES_AT } from '../../runtime/memory/layout.js'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import { ringClients } from '../client/ring-clients.js'
import { endReading, SharedPartition } from '../common/shared-partition.js'
import type { TransactionReply, TransactionRequest } from '../transaction/protocol.js'
import type { ForwardedPartition } from './messages.js'
import type { Destination, DistantPartition, OpenedTopic } from './protocol/destination.js'
import { lossEpochOf, storedGeneration } from './protocol/losses.js'

type TopicKey = Pick<DistantPartition, 'topic' | 'createdMs'>

export interface CheckedTopic extends TopicKey {
  /** By partition. */
  readonly places: ForwardedPartition[]
  /** Whether this process may commit cursors of the topic. */
  isConsumed: boolean
  /** The last connection whose owner has reported the topic's histories. */
  checkedAt?: object | undefined
  /** The last connection whose owner could not open the topic. It may succeed at any moment. */
  refusedAt?: object | undefined
  /** The last connection whose owner does not have the topic. */
  missingAt?: object | undefined
  checking?: Promise<void> | undefined
}

/** Ends an attempt that had to wait for a check. Nothing was sent, and the next attempt may follow at once. */
export const CHECKED = new WalrusError('NOT_CONNECTED', 'the owner of the log has changed; send it again')
const keyText = ({ topic, createdMs }: TopicKey): string => `${topic}/${createdMs}`

/**
 * Finds out that partitions have lost records since this process opened them, and resets their words in shared memory. It compares the
 * partitions' divergences, because new records may already have passed the old end. A cluster reports them with each end. A shared log loses
 * records only between two owners, so each new owner is asked for a topic's histories. Owned by the forwarding thread.
 *
 * Invariant: an owner that has a topic gets no idempotent batch, commit or trim of that topic before the topic has been checked with it.
 */
export class LossWatch {
  readonly #memory: SharedMemory
  readonly #destination: Destination
  readonly #onLost: (slot: number) => void
  readonly #topics = new Map<string, CheckedTopic>()
  /** The last connection at which no consumed topic was waiting for its check. */
  #commitsAt: object | undefined

  constructor(memory: SharedMemory, destination: Destination, onLost: (slot: number) => void) {
    this.#memory = memory
    this.#destination = destination
    this.#onLost = onLost
  }

  /** Like `Destination.openTopic`. The ends of a topic that is not open yet include its divergences, from the same owner. */
  async openTopic(...args: Parameters<Destination['openTopic']>): Promise<OpenedTopic> {
    const destination = this.#destination
    for (;;) {
      const connection = destination.connection?.()
      const opened = await destination.openTopic(...args)
      const { name: topic, createdMs } = opened.config
      const key = { topic, createdMs }
      if (!this.#needsChecks(key) || this.find(key)?.places.length) return opened
      const divergences = await this.#divergencesOf(key, opened.ends.length).catch((error) => {
        if (systemErrorCode(error) !== 'UNKNOWN_TOPIC') throw error
      })
      if (divergences === undefined || !this.#isConnectedBy(connection)) continue
      this.#topicOf(key).checkedAt = connection
      return { ...opened, ends: opened.ends.map((ends, at) => ({ ...ends, divergences: divergences[at] })) }
    }
  }

  find(key: TopicKey): CheckedTopic | undefined {
    return this.#topics.get(keyText(key))
  }

  #topicOf({ topic, createdMs }: TopicKey): CheckedTopic {
    const known = this.find({ topic, createdMs }) ?? { topic, createdMs, places: [], isConsumed: false }
    this.#topics.set(keyText(known), known)
    return known
  }

  /** Returns the same object for all partitions of a topic. */
  opened(place: ForwardedPartition): CheckedTopic {
    const topic = this.#topicOf(place)
    topic.places[place.partition] = place
    return topic
  }

  /** Call when the topic's partitions are closed. */
  closed(topic: CheckedTopic): void {
    if (this.find(topic) === topic) this.#topics.delete(keyText(topic))
  }

  noteConsumed(key: TopicKey): void {
    const topic = this.find(key)
    if (topic === undefined || topic.isConsumed) return
    topic.isConsumed = true
    this.#commitsAt = undefined
    for (const { topic, places } of this.#topics.values())
      if (topic === CURSOR_TOPIC && places.length > 0) new SharedPartition(this.#memory, places[0].slot).directKey = 0
  }

  /** Lets the main thread use a partition directly, if no check is outstanding. Call it after an answer about that partition. */
  allowDirect(topic: CheckedTopic, shared: SharedPartition): void {
    const key = this.#destination.directKey?.()
    if (key === undefined) return
    if (topic.topic === CURSOR_TOPIC ? this.#isConnectedBy(this.#commitsAt) : this.isChecked(topic))
      shared.directKey = key
  }

  /** The cursor log has no history. */
  #needsChecks({ topic }: TopicKey): boolean {
    return this.#destination.connection !== undefined && topic !== CURSOR_TOPIC
  }

  #isConnectedBy(connection: object | undefined): boolean {
    return connection !== undefined && connection === this.#destination.connection!()
  }

  /** Whether an answer about the topic that arrives now can be compared with what this process knows. */
  isChecked(topic: CheckedTopic): boolean {
    return !this.#needsChecks(topic) || this.#isConnectedBy(topic.checkedAt)
  }

  /** Resolves once the topic has been checked with the current owner. */
  check(topic: CheckedTopic): Promise<void> {
    topic.checking ??= this.#check(topic).finally(() => {
      topic.checking = undefined
    })
    return topic.checking
  }

  async #check(topic: CheckedTopic): Promise<void> {
    while (!this.isChecked(topic)) {
      const connection = this.#destination.connection!()
      const divergences = await this.#divergencesOf(topic, topic.places.length).catch((error) => {
        if (this.#isConnectedBy(connection)) this.#noteFailure(topic, systemErrorCode(error), connection)
        throw error
      })
      if (!this.#isConnectedBy(connection)) continue
      const places = topic.places.filter(Boolean)
      // All partitions of one host's topic have the same loss epoch, so the first one's also applies to those that were added.
      const known = places[0] && new SharedPartition(this.#memory, places[0].slot).lossEpoch
      const lost = places.filter(({ slot, partition }) => this.#reset(slot, divergences[partition] ?? [], known))
      // The log has lost the addition of partitions. No handle can have fewer, so the topic must be opened again.
      if (lost.length > 0 && places.length > divergences.length) endReading(this.#memory, places)
      topic.checkedAt = connection
      this.#announce(lost)
    }
  }

  #noteFailure(topic: CheckedTopic, code: string, connection: object | undefined): void {
    if (code === 'UNKNOWN_TOPIC') topic.missingAt = connection
    else if (code !== 'NO_QUORUM' && topic.refusedAt !== connection) {
      topic.refusedAt = connection
      // This refuses the commits in the lanes. Their writers repeat only those whose topics pass a check.
      Atomics.add(this.#memory.words, HEADER_LOSSES_AT, 1)
    }
  }

  async #divergencesOf({ topic: name, createdMs }: TopicKey, partitions: number): Promise<Divergence[][]> {
    const histories = await this.#destination.histories({ name, createdMs, partitions })
    return histories.map((history) => history.filter(isDivergence))
  }

  /** Takes note of the divergences that a cluster has reported with a partition's ends. */
  observe(place: ForwardedPartition, divergences: readonly Divergence[]): void {
    if (this.#reset(place.slot, divergences)) this.#announce([place])
  }

  /** Returns whether the partition has lost records since the loss epoch `known`. */
  #reset(slot: number, divergences: readonly Divergence[], known?: number): boolean {
    const shared = new SharedPartition(this.#memory, slot)
    const epochKnown = shared.lossEpoch ?? known
    const loss = divergences.find(({ leaderEpoch }) => leaderEpoch > (epochKnown ?? Number.POSITIVE_INFINITY))
    if (loss !== undefined) shared.noteLoss(loss.offset)
    shared.lossEpoch = Math.max(epochKnown ?? 0, lossEpochOf(divergences))
    return loss !== undefined
  }

  #announce(lost: readonly ForwardedPartition[]): void {
    if (lost.length === 0) return
    Atomics.add(this.#memory.words, HEADER_LOSSES_AT, 1)
    ringClients(this.#memory)
    for (const { slot } of lost) this.#onLost(slot)
  }

  /**
   * Returns undefined if a change of the topic may be sent now. Otherwise resolves when that should be asked again, or rejects if the owner
   * cannot open the topic. A change that `survivesLoss` is sent even then, because the owner's refusal says more than the failed check.
   */
  beforeChange(topic: CheckedTopic, survivesLoss = false): Promise<unknown> | undefined {
    if (topic.topic === CURSOR_TOPIC) return this.#beforeCommit()
    if (this.isChecked(topic) || this.#isConnectedBy(topic.missingAt)) return undefined
    if (survivesLoss && this.#isConnectedBy(topic.refusedAt)) return undefined
    return this.check(topic).catch((error) => {
      if (!survivesLoss && this.#isConnectedBy(topic.refusedAt)) throw error
    })
  }

  /** All groups of a thread share one lane, so a commit waits until every consumed topic has passed or failed its check. */
  #beforeCommit(): Promise<unknown> | undefined {
    if (this.#destination.connection === undefined || this.#isConnectedBy(this.#commitsAt)) return undefined
    const consumed = [...this.#topics.values()].filter(({ topic, isConsumed }) => isConsumed && topic !== CURSOR_TOPIC)
    const checks = consumed.flatMap((topic) => this.beforeChange(topic, true) ?? [])
    if (checks.length > 0) return Promise.all(checks)
    this.#commitsAt = this.#destination.connection()
    return undefined
  }

  /** Like `Destination.transact`, for cursors with local generations. Those from before a loss are refused, as a coordinator would. */
  async transact(request: TransactionRequest): Promise<TransactionReply> {
    const source = request.source && this.find(request.source)
    if (!source) return this.#destination.transact(request)
    const cursors = request.cursors.map((cursor) => decodeCursor(cursor, 0))
    const generationOf = ({ partition, generation }: (typeof cursors)[number]): number | undefined =>
      storedGeneration(generation, new SharedPartition(this.#memory, source.places[partition].slot).losses)
    const lost = (): number[] => cursors.filter((cursor) => generationOf(cursor) === undefined).map((c) => c.partition)
    if (lost().length > 0) return lost()
    const stored = cursors.map((cursor, at) => {
      const generation = generationOf(cursor)!
      return generation === cursor.generation ? request.cursors[at] : encodeCursor({ ...cursor, generation })
    })
    const beforeSend = (): Promise<unknown> | undefined =>
      lost().length > 0 ? Promise.reject(CHECKED) : this.beforeChange(source)
    return this.#destination
      .transact({ ...request, cursors: stored }, beforeSend)
      .catch((error) => (error === CHECKED || error.cause === CHECKED ? lost() : Promise.reject(error)))
  }
}
