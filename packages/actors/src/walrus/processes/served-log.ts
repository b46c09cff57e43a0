// The parent's side of a child's `walrus`. It holds the topics and queues that the child has opened, until the child drops them or ends.

import { decodeValue } from '../../log/queue/job-context.js'
import type { JobQueue } from '../../log/queue/job-queue.js'
import type { Topic } from '../../log/topic.js'
import { EncodedValue } from '../../log/transaction/pending-records.js'
import type { Transaction } from '../../log/transaction/transaction-options.js'
import { codecOf, EncodedHeaders } from '../../log/values/codec.js'
import { unpack } from '../../log/values/msgpack.js'
import { setImmediate } from '../../runtime/timers.js'
import { inTrace } from '../remote-call.js'
import type { Walrus } from '../walrus.js'
import type { Handlers } from './channel.js'
import type { LogCalls } from './messages.js'
import { visitOutputs } from './sent-records.js'

export class ServedLog {
  readonly calls: Handlers<LogCalls>
  readonly #opened = new Map<number, { topic: Topic<unknown>; queue: JobQueue | undefined }>()
  #lastNumber = 0

  constructor(walrus: Walrus) {
    // The child has refused every value that would not be decoded as it was given.
    const decoded = (topic: Topic<unknown>, bytes: Uint8Array | null): unknown =>
      decodeValue(codecOf(topic.config), bytes)
    this.calls = {
      open: async (kind, name, packed) => {
        const options = unpack(packed) as never
        const queue = kind === 'queue' ? await walrus.queue(name, options) : undefined
        const topic: Topic<unknown> = queue?.topic ?? (await walrus.topic(name, options))
        const number = this.#nextNumber()
        this.#opened.set(number, { topic, queue })
        return { number, codec: topic.config.codec, isQueue: topic.parts.place.config.owner === 'queue' }
      },
      // Outputs that have arrived just before are still to be appended.
      forget: (number) => void setImmediate(() => this.#opened.delete(number)),
      append: (number, value, headers, packed, trace) => {
        const { topic } = this.#opened.get(number)!
        const options = { ...(unpack(packed) as object), headers: headers && EncodedHeaders.of(headers) }
        return inTrace(trace, () => topic.append(decoded(topic, value), options))
      },
      add: (number, input, packed, trace) => {
        const { topic, queue } = this.#opened.get(number)!
        return inTrace(trace, () => queue!.add(decoded(topic, input), unpack(packed) as never))
      },
    }
  }

  get openedCount(): number {
    return this.#opened.size
  }

  /** An output has 32 bits for it, and a handler may open a topic in each call. */
  #nextNumber(): number {
    do this.#lastNumber = (this.#lastNumber + 1) >>> 0
    while (this.#opened.has(this.#lastNumber))
    return this.#lastNumber
  }

  /** Appends a call's outputs to the transactions of their inputs. Throws like `transaction.append`. */
  appendOutputs(outputs: Uint8Array, transactionOf: (input: number) => Transaction): void {
    visitOutputs(outputs, ({ input, topic, value, key, headers, timestamp, partition }) => {
      const isPlain = (key ?? headers ?? timestamp ?? partition) === undefined
      const options = isPlain ? undefined : { key, headers: headers && EncodedHeaders.of(headers), timestamp }
      transactionOf(input).append(
        this.#opened.get(topic)!.topic,
        value === undefined ? null : new EncodedValue(value),
        partition === undefined ? options : { ...options, partition },
      )
    })
  }
}
