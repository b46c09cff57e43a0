import { BATCH_RECORD_COUNT_AT, isFaultOfProcess, systemErrorCode } from '@walrus-log/core'
import { PARTITIONS_OPEN_MAX } from '../../runtime/memory/layout.js'
import { clearImmediate, queueMicrotask, setImmediate } from '../../runtime/timers.js'
import * as frames from '../direct/frames.js'
import type { DistantPartition, PartitionEnds } from '../forward/protocol/destination.js'
import type { RelayReply } from '../forward/protocol/relay.js'
import { decodeRefusal } from '../lanes/outcome.js'
import type { QueueRequest } from '../queue/protocol/messages.js'
import { pack, unpack } from '../values/msgpack.js'
import type { TailFollower } from './served-tail.js'
import type { ServedAppend, ServedTopic } from './served-topic.js'

/** While this much waits to be sent, a client is not reading. Its subscriptions are ended, so only answers to its batches can follow. */
const QUEUED_BYTES_MAX = 1024 * 1024

/** What a direct connection needs of the owner. */
export interface DirectOwner {
  readonly isClosing: boolean
  /** Resolves once the owner has decided whether to make way for another process. */
  maybeMakeWay(fault: unknown): Promise<void>
  /** Throws if the request is malformed. */
  relay(partition: DistantPartition, request: unknown): Promise<RelayReply> | null
}

export interface ServedTopics {
  /** Returns at once, so that appends keep their order. */
  served(name: string): ServedTopic
  opened(key: DistantPartition): Promise<ServedTopic>
  queue(request: QueueRequest): Promise<unknown>
}

interface Subscription extends TailFollower {
  wantsBatches: boolean
  stop: (() => void) | undefined
}

/** The owner's end of a direct connection. The acknowledgements and pushes that arise together share one frame. */
export class DirectSession {
  readonly #topics: ServedTopics
  readonly #owner: DirectOwner
  readonly #channel: Omit<frames.DirectChannel, 'listen'>
  readonly #output: frames.FrameWriter
  readonly #subscriptions = new Map<number, Subscription>()
  #isFlushDue = false

  constructor(topics: ServedTopics, owner: DirectOwner, channel: Omit<frames.DirectChannel, 'listen'>) {
    this.#topics = topics
    this.#owner = owner
    this.#channel = channel
    this.#output = new frames.FrameWriter((frame) => channel.send(frame))
    this.#reply(frames.PONG, 0, 0)
  }

  /** Throws if the frame is malformed. */
  receive(frame: Uint8Array): void {
    for (const items = new frames.FrameItems(frame); items.next();) {
      const { kind, flag, id } = items
      if (kind === frames.PING) this.#reply(frames.PONG, 0, 0)
      else if (kind > frames.PING) throw new RangeError(`${kind} is not a request`)
      // The client repeats it at the next owner.
      else if (this.#owner.isClosing) continue
      else if (kind === frames.APPEND) this.#append(id, items.key, flag === 1, items.batches)
      else if (kind === frames.FOLLOW) this.#follow(id, items.key, flag)
      else if (flag === frames.TO_RELAY) this.#answer(id, this.#owner.relay(items.key, unpack(items.batches)))
      else this.#answer(id, this.#topics.queue(unpack(items.batches) as QueueRequest))
    }
  }

  #answer(id: number, result: Promise<unknown> | null): void {
    const answer = (bytes?: Uint8Array): void => {
      this.#output.answer(id, bytes)
      this.#flushSoon()
    }
    Promise.resolve(result).then(
      (value) => answer(pack(value, 'answer')),
      () => answer(),
    )
  }

  #append(id: number, { topic, createdMs, partition }: DistantPartition, isFirst: boolean, batch: Uint8Array): void {
    const served = this.#topics.served(topic)
    const jobs = served.place?.config.owner === 'queue' ? recordCountOf(batch) : 0
    const onSettled = ([outcome, ends, refusal]: ServedAppend): void => {
      if (jobs > 0 && jobs <= frames.VERDICTS_MAX && outcome >= 0 && Number.isInteger(outcome)) {
        const offsets = Array.from({ length: jobs }, (_, at) => outcome + at)
        return this.#acknowledgeJobs(id, { op: 'areNew', topic, createdMs, offsets }, ends)
      }
      const fault = refusal === undefined ? undefined : decodeRefusal(refusal, 'a partition')
      if (fault === undefined || !isFaultOfProcess(fault)) return this.#reply(frames.ACK, 0, id, outcome, ends)
      // As in `OwnerSession`, the client does not hear of this fault if another process takes over.
      void this.#owner.maybeMakeWay(fault).then(() => this.#owner.isClosing || this.#reply(frames.ACK, 0, id, outcome))
    }
    const onFailed = (error: unknown): void => {
      const isUntaken = ['NOT_CONNECTED', 'TOPIC_FULL'].includes(systemErrorCode(error))
      if (!this.#owner.isClosing) this.#reply(frames.FAIL, Number(isUntaken), id)
    }
    served.append({ createdMs, partition, isFirst, isResent: false, batch }, onSettled, onFailed)
  }

  /** If the service can tell within this turn that the jobs are new, the acknowledgement says so, which saves `add` a round trip. */
  #acknowledgeJobs(id: number, request: QueueRequest<'areNew'>, ends: PartitionEnds | undefined): void {
    const { offsets } = request
    let isSent = false
    const send = (verdicts: unknown): void => {
      if (isSent) return
      isSent = true
      clearImmediate(turnEnd)
      const areNew = Array.isArray(verdicts) && verdicts.every((isNew) => isNew === true)
      this.#reply(frames.ACK, areNew ? offsets.length : 0, id, offsets[0], ends)
    }
    const turnEnd = setImmediate(() => send(undefined))
    this.#topics.queue(request).then(send, send)
  }

  #follow(id: number, key: DistantPartition, wants: number): void {
    const known = this.#subscriptions.get(id)
    if (wants === frames.WANTS_NOTHING) return this.#unsubscribe(id)
    const wantsBatches = wants === frames.WANTS_BATCHES
    if (known !== undefined) return void Object.assign(known, { wantsBatches })
    const onEnd = (): void => {
      if (this.#subscriptions.get(id) !== subscription) return
      this.#unsubscribe(id)
      this.#reply(frames.END, 0, id)
    }
    const onTail = (ends: PartitionEnds, batches?: Uint8Array, generation?: number): void => {
      if (this.#channel.queuedBytes >= QUEUED_BYTES_MAX) onEnd()
      else this.#reply(frames.TAIL, 0, id, generation, ends, batches)
    }
    const subscription: Subscription = { wantsBatches, onTail, onEnd, stop: undefined }
    if (this.#subscriptions.set(id, subscription).size > PARTITIONS_OPEN_MAX) return onEnd()
    const start = (topic: ServedTopic): void => {
      if (this.#subscriptions.get(id) === subscription) subscription.stop = topic.follow(key.partition, subscription)
      // The first notice may have ended it.
      if (this.#subscriptions.get(id) !== subscription) subscription.stop?.()
    }
    // After a failure, the client's forwarding thread follows the partition, and reports what is wrong.
    this.#topics.opened(key).then(start).catch(onEnd)
  }

  #unsubscribe(id: number): void {
    this.#subscriptions.get(id)?.stop?.()
    this.#subscriptions.delete(id)
  }

  #reply(kind: number, flag: number, id: number, value?: number, ends?: PartitionEnds, batches?: Uint8Array): void {
    this.#output.reply(kind, flag, id, value, ends, batches)
    this.#flushSoon()
  }

  #flushSoon(): void {
    if (this.#isFlushDue) return
    this.#isFlushDue = true
    queueMicrotask(this.#flush)
  }

  readonly #flush = (): void => {
    this.#isFlushDue = false
    this.#output.flush()
  }

  /** Call when the connection has ended. */
  end(): void {
    for (const id of [...this.#subscriptions.keys()]) this.#unsubscribe(id)
  }
}

/** The batch may be unaligned, or too short. */
function recordCountOf(batch: Uint8Array): number {
  const at = BATCH_RECORD_COUNT_AT
  return batch[at] | (batch[at + 1] << 8) | (batch[at + 2] << 16) | (batch[at + 3] << 24)
}
