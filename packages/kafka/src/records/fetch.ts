// Fetch. Responses carry session id 0, so clients never use incremental fetch sessions. A long poll keeps what it has read, and continues
// from there each time it wakes.

import type { Backend, BackendPartition, BackendTopic } from '../backend.js'
import { type Context, ErrorCode, type Handler, type Item, type Request, type Response } from '../wire/index.js'
import { findPartition, findTopic, Redirects, requireRejoin, requireSameTopic } from './lookup.js'
import { ReadPace } from './pacing.js'
import { FetchReadAhead } from './read-ahead.js'
import { codeOf, PartitionRefusal } from './refusal.js'
import { toKafka } from './to-kafka.js'
import { trimmedGapStart } from './trimmed-gap.js'
import { forgetVisibleEnd, noteVisibleEnd, visibleEnd } from './visible-end.js'

type AskedTopic = Item<Request<'Fetch'>['topics']>
type AskedPartition = Item<AskedTopic['partitions']>
type PartitionResponse = Item<Item<Response<'Fetch'>['responses']>['partitions']>

/** Limit on the record bytes in a response, unless its first record alone is larger. */
export const FETCH_BYTES_MAX = 8 * 1024 * 1024
/** The lower limit that applies while clients have left many responses unread. */
const CONGESTED_BYTES_MAX = 64 * 1024
/** The minimum read size, so that hidden records are skipped quickly even if the client's limit is small. */
const READ_BYTES_MIN = 16 * 1024
/** Only responses of at least this size trigger read-ahead. For smaller ones, it would save less time than a round trip takes. */
const CATCHING_UP_BYTES = 64 * 1024
const TOPIC_ID_VERSION_MIN = 13
const READ_COMMITTED = 1
/** Error codes to keep out of Fetch responses: producers retry after them, but the Java consumer throws an exception. */
const UNEXPECTED_CODES: readonly ErrorCode[] = [ErrorCode.LEADER_NOT_AVAILABLE, ErrorCode.REQUEST_TIMED_OUT]

/** One partition of a request, and what has been read for it. */
class Progress {
  readonly askedTopic: AskedTopic
  readonly asked: AskedPartition
  topic: BackendTopic | undefined
  partition: BackendPartition | undefined
  errorCode: ErrorCode = ErrorCode.NONE
  readonly chunks: Uint8Array[] = []
  bytes = 0
  /** The offset for the next read. */
  next: number
  /** The offset after the last record in `chunks`. */
  takenEnd = -1
  firstOffset = -1
  visibleEnd = -1

  constructor(askedTopic: AskedTopic, asked: AskedPartition) {
    this.askedTopic = askedTopic
    this.asked = asked
    this.next = asked.fetchOffset
  }
}

export function fetchHandler(backend: Backend): Handler<'Fetch'> {
  const readAhead = new FetchReadAhead(backend.clock)
  return (request, context) => {
    // Epoch 0 requests a new session, and -1 requests none. A positive epoch continues a session.
    if (request.sessionEpoch > 0) return { errorCode: ErrorCode.FETCH_SESSION_ID_NOT_FOUND }
    return new Fetch(backend, readAhead, request, context).answer()
  }
}

class Fetch {
  readonly #backend: Backend
  readonly #readAhead: FetchReadAhead
  readonly #request: Request<'Fetch'>
  readonly #context: Context
  readonly #pace: ReadPace
  readonly #bytesMax: number
  /** Keyed by topic and index, to detect duplicate partitions, which would be read and watched twice. */
  readonly #asked = new Map<string, Progress>()
  #bytes = 0
  /** A partition has failed or has reached a limit, so waiting would gain nothing. */
  #isFinal = false
  #isResponseFull = false

  constructor(backend: Backend, readAhead: FetchReadAhead, request: Request<'Fetch'>, context: Context) {
    this.#backend = backend
    this.#readAhead = readAhead
    this.#request = request
    this.#context = context
    this.#pace = new ReadPace(backend.clock)
    this.#bytesMax = Math.min(request.maxBytes, FETCH_BYTES_MAX)
  }

  async answer(): Promise<Response<'Fetch'>> {
    const { topics, minBytes, maxWaitMs } = this.#request
    const { clock } = this.#backend
    const byTopic = topics.map((topic) => topic.partitions.map((asked) => new Progress(topic, asked)))
    const all = byTopic.flat()
    const deadlineMs = clock.nowMs() + maxWaitMs
    for (let isLast = all.length === 0; ;) {
      for (const progress of all) await this.#advance(progress)
      const leftMs = deadlineMs - clock.nowMs()
      if (isLast || this.#isFinal || this.#bytes >= minBytes || leftMs <= 0 || this.#context.isClosed) break
      isLast = !(await this.#wait(all, leftMs))
    }
    for (const progress of all) this.#maybeReadAhead(progress)
    const redirects = new Redirects(this.#backend)
    const responses = topics.map(({ topic, topicId }, position) => ({
      topic,
      topicId,
      partitions: byTopic[position].map((progress) => this.#responseFor(progress, redirects)),
    }))
    return { responses, nodeEndpoints: redirects.endpoints() }
  }

  /** Resolves to true if a partition may have changed, and to false on a timeout or a disconnect. */
  #wait(all: readonly Progress[], ms: number): Promise<boolean> {
    return new Promise((resolve) => {
      const finish = (hasChanged: boolean): void => {
        timer.cancel()
        for (const stop of stops.splice(0)) stop()
        resolve(hasChanged)
      }
      const timer = this.#backend.clock.after(ms, () => finish(false))
      const wake = (): void => finish(true)
      const stops = all.map(({ partition, next }) => partition!.watch(next, wake))
      stops.push(this.#context.onClose(() => finish(false)))
    })
  }

  async #advance(progress: Progress): Promise<void> {
    const { partition: index, currentLeaderEpoch, fetchOffset } = progress.asked
    try {
      const topic = this.#findTopic(progress)
      progress.topic = topic
      const key = `${topic.config.name}/${index}`
      if ((this.#asked.get(key) ?? progress) !== progress)
        throw new PartitionRefusal('INVALID_REQUEST', 'the partition is named twice')
      this.#asked.set(key, progress)
      const partition = await findPartition(this.#backend, topic, index, currentLeaderEpoch)
      progress.partition = partition
      if (currentLeaderEpoch < 0) {
        requireSameTopic(this.#context, key, topic, fetchOffset)
        requireRejoin(this.#backend, this.#context, partition, fetchOffset)
      }
      let { first, end } = partition.offsets()
      if (progress.next < first || progress.next > end) ({ first, end } = await partition.confirmedOffsets())
      if (progress.next < first && progress.next >= 0) {
        const gapStart = await trimmedGapStart(this.#backend, topic, index, { first, end }, this.#pace)
        if (progress.next >= gapStart) progress.next = first
      }
      if (progress.next < first || progress.next > end)
        throw new PartitionRefusal('OFFSET_OUT_OF_RANGE', 'no such offset')
      progress.firstOffset = first
      await this.#read(progress, topic, partition, end)

      const isAtEnd = progress.next === end
      if (isAtEnd && progress.bytes > 0) {
        noteVisibleEnd(topic, index, { leaderEpoch: partition.leaderEpoch, visibleEnd: progress.takenEnd, end })
      } else if (isAtEnd && fetchOffset < end && topic.config.cleanup === 'compact') forgetVisibleEnd(topic, index)
      progress.visibleEnd = await visibleEnd(topic, index, partition, this.#pace)
    } catch (error) {
      progress.errorCode = codeOf(error)
      if (UNEXPECTED_CODES.includes(progress.errorCode)) progress.errorCode = ErrorCode.NOT_LEADER_OR_FOLLOWER
      this.#isFinal = true
      this.#pace.count(0)
      await this.#pace.turn()
    }
  }

  #findTopic({ askedTopic, topic: earlier }: Progress): BackendTopic {
    let name = askedTopic.topic
    if (this.#context.version >= TOPIC_ID_VERSION_MIN) {
      const topic = this.#backend.topicById(Buffer.from(askedTopic.topicId, 'base64url'))
      if (topic === undefined) throw new PartitionRefusal('UNKNOWN_TOPIC_ID', 'no topic has this id')
      name = topic.config.name
    }
    const topic = findTopic(this.#backend, this.#context, 'read', name)
    if (earlier === undefined || earlier.id.equals(topic.id)) return topic
    throw new PartitionRefusal('UNKNOWN_TOPIC_OR_PARTITION', 'the topic was deleted')
  }

  /** Reads until it finds a record. After an empty response, the client would fetch the same offset again and never get past hidden records. */
  async #read(progress: Progress, topic: BackendTopic, partition: BackendPartition, end: number): Promise<void> {
    const { leaderEpoch } = partition
    const { minBytes } = this.#request
    while (progress.next < end && !this.#isResponseFull && !this.#context.isClosed) {
      await this.#pace.turn()
      const offset = progress.next
      const responseRoom =
        Math.min(this.#bytesMax, this.#context.isCongested ? CONGESTED_BYTES_MAX : Infinity) - this.#bytes
      const bytesMax = Math.min(progress.asked.partitionMaxBytes - progress.bytes, responseRoom)
      const selection = { topic: topic.config.name, offset, end, bytesMax, takesOne: this.#bytes === 0, leaderEpoch }
      const { bytes, next, takenEnd, isFull } =
        (await this.#readAhead.take(topic, progress.asked.partition, selection)) ??
        (await partition.read(offset, Math.max(bytesMax, READ_BYTES_MIN), (stored) => {
          this.#pace.count(stored.to - stored.from)
          return toKafka(stored, selection, partition)
        }))
      progress.next = next
      if (bytes.length > 0) {
        progress.chunks.push(bytes)
        progress.bytes += bytes.length
        progress.takenEnd = takenEnd
        this.#bytes += bytes.length
      }
      if (isFull) {
        this.#isFinal = true
        this.#isResponseFull = bytesMax === responseRoom
      }
      if (isFull || (progress.bytes > 0 && this.#bytes >= minBytes)) return
    }
  }

  #maybeReadAhead({ topic, partition, asked, errorCode, bytes, next, visibleEnd }: Progress): void {
    const bytesMax = Math.min(asked.partitionMaxBytes, this.#bytesMax)
    if (errorCode !== ErrorCode.NONE || next >= visibleEnd || bytes < CATCHING_UP_BYTES) return
    const { leaderEpoch } = partition!
    const selection = {
      topic: topic!.config.name,
      offset: next,
      end: visibleEnd,
      bytesMax,
      takesOne: false,
      leaderEpoch,
    }
    this.#readAhead.maybeStart(topic!, asked.partition, partition!, selection)
  }

  #responseFor(progress: Progress, redirects: Redirects): PartitionResponse {
    const { errorCode, topic, asked } = progress
    const partitionIndex = asked.partition
    if (errorCode !== ErrorCode.NONE) {
      const currentLeader = topic && redirects.leaderFor(errorCode, topic.config.name, partitionIndex)
      // Some clients fail if `records` is null.
      return { partitionIndex, errorCode, highWatermark: -1, currentLeader, abortedTransactions: [], records: [] }
    }
    return {
      partitionIndex,
      highWatermark: progress.visibleEnd,
      lastStableOffset: progress.visibleEnd,
      logStartOffset: progress.firstOffset,
      abortedTransactions: this.#request.isolationLevel === READ_COMMITTED ? [] : null,
      records: progress.chunks,
    }
  }
}
