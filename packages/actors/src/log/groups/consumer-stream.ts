import { EventEmitter } from 'node:events'
import type { Writable } from 'node:stream'
import { WalrusError } from '@walrus-log/core'
import type { LogRecord } from '../read/batch.js'

// A stream that iterates a consumer reads ahead, and the consumer would count the buffered records as handled. `pipeline(consumer, …)`
// therefore gets a legacy-style stream, which reports the outcome of each write.

/** The consumer's side of a `ConsumerStream`. */
export interface StreamedRecords<Value> {
  /** See `ConsumerCalls.beginReading`. */
  begin: (signal: AbortSignal) => () => void
  /**
   * Returns a copy of the next record, or undefined at the end. Marks the previous record as handled, unless it is passing through further
   * streams (`isStreamed`).
   */
  take: (isStreamed: boolean, signal: AbortSignal) => Promise<LogRecord<Value> | undefined>
  /** Called when the stream ends. Abandons the records in flight. */
  end: () => void
}

/** Adapts a consumer to `pipeline`. */
export class ConsumerStream<Value> extends EventEmitter {
  readonly #records: StreamedRecords<Value>
  #abort = new AbortController()
  /** Whether a pipeline has ended. The next pipeline resets it. */
  destroyed = false

  constructor(records: StreamedRecords<Value>) {
    super()
    this.#records = records
  }

  override on(event: string, listener: (...given: unknown[]) => void): this {
    if (event === 'data' || event === 'readable') throw noEvents()
    if (event === 'finish') this.#begin()
    return super.on(event, listener)
  }

  /** Set while the consumer is the source of a pipeline, which listens to `'finish'` on each of its streams. Aborts when the pipeline ends. */
  get pipelineSignal(): AbortSignal | undefined {
    return this.listenerCount('finish') > 0 ? this.#abort.signal : undefined
  }

  #begin(): void {
    if (this.destroyed) this.#abort = new AbortController()
    this.destroyed = false
  }

  pipe<Destination extends Writable>(destination: Destination): Destination {
    this.#begin()
    void this.#writeAll(destination, this.#abort.signal)
    return destination
  }

  /** Called by `pipeline` when it ends. */
  destroy(): this {
    if (this.destroyed) return this
    this.destroyed = true
    this.#abort.abort()
    this.#records.end()
    this.emit('close')
    this.removeAllListeners()
    return this
  }

  async #writeAll(destination: Writable, signal: AbortSignal): Promise<void> {
    try {
      await this.#writeRecords(destination, signal)
      if (signal.aborted) return
      this.emit('end')
      // Remove the listeners, which would otherwise accumulate because this emitter outlives the pipeline.
      this.removeAllListeners()
    } catch (error) {
      if (!signal.aborted) this.emit('error', error)
    }
  }

  async #writeRecords(destination: Writable, signal: AbortSignal): Promise<void> {
    // If the destination is also readable, such as a transform, accepting a record does not mean that the record has been handled.
    const isStreamed = 'readableLength' in destination
    const endReading = this.#records.begin(signal)
    try {
      for (;;) {
        const record = await this.#records.take(isStreamed, signal)
        if (record === undefined) return
        await written(destination, record)
      }
    } finally {
      endReading()
    }
  }
}

function noEvents(): WalrusError {
  return new WalrusError(
    'INVALID_ARGUMENT',
    "a consumer does not emit records as events; read it with 'for await', or use pipeline(consumer, writable)",
  )
}

function written(destination: Writable, record: unknown): Promise<void> {
  return new Promise((resolve, reject) => {
    destination.write(record, (error) => (error ? reject(error) : resolve()))
  })
}

/** Adds the members by which `pipeline` recognizes a stream. They are omitted from the types, because all other code iterates the consumer. */
export function showAsStream<Consumer extends object>(
  prototype: Consumer,
  streamOf: (consumer: Consumer) => ConsumerStream<unknown> | undefined,
): void {
  for (const name of ['on', 'once', 'off', 'removeListener', 'pipe', 'destroy'] as const) {
    const value = function (this: Consumer, ...given: unknown[]): unknown {
      const stream = streamOf(this)
      return stream && Reflect.apply(stream[name], stream, given)
    }
    Object.defineProperty(prototype, name, { configurable: true, writable: true, value })
  }
  // `pipeline` does not read this property, but event-based readers such as `Duplex.from` do.
  Object.defineProperty(prototype, 'readableObjectMode', {
    configurable: true,
    get(): never {
      throw noEvents()
    },
  })
  Object.defineProperty(prototype, 'destroyed', {
    configurable: true,
    get(this: Consumer): boolean | undefined {
      return streamOf(this)?.destroyed
    },
  })
}
