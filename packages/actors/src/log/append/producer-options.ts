import { checkOptions, type Durability, type Time } from '@walrus-log/core'
import * as z from '../../runtime/schema.js'
import { isEmptyObject } from '../common/call-options.js'

/** Options of `topic.producer`. */
export type ProducerOptions = {
  /** All records go to this partition. Default: the key chooses, and records without a key rotate through all. */
  partition?: number | undefined
  /**
   * Makes the producer idempotent: retried records are stored once. A new producer with the same `producerId` fences the earlier one, and
   * receives that producer's last sequence numbers. Default: none.
   */
  producerId?: string | undefined
  /**
   * With `'retry'`, a record for which `send` returns false must be offered again, or else `flush` and `close` reject. With `'drop'`, the
   * caller may give it up. Default: `'retry'`.
   */
  onFull?: 'retry' | 'drop' | undefined
  /** Whether records carry the OpenTelemetry trace context of their sender. Default: true. */
  trace?: boolean | undefined
}

const producerOptions = z.later(() =>
  z.optionsOf<ProducerOptions>()({
    partition: z.optional(z.whole(0)),
    producerId: z.optional(z.string()),
    onFull: z.optional(z.enum(['retry', 'drop'])),
    trace: z.optional(z.boolean()),
  }),
)

export const checkProducerOptions = (options: ProducerOptions): ProducerOptions =>
  isEmptyObject(options) ? {} : checkOptions(producerOptions(), options)

/** Options for one record: the second argument of `append`, `appendBatch`, `appendSync` and `send`. */
export interface RecordOptions {
  /** Text or bytes. Records with the same key go to the same partition. Default: none. */
  key?: string | Uint8Array | null | undefined
  /** Metadata as names and values, encoded with msgpack. Default: none. */
  headers?: Record<string, unknown> | null | undefined
  /** A date, or milliseconds since 1970. Default: now. */
  timestamp?: number | Time | undefined
  /**
   * A stronger durability than the topic's for this record: `'os'` or `'disk'`. A weaker one has no effect. `'store'` can only be set for a
   * whole topic. In a log that is opened by its URL, a record of a `'none'` topic cannot ask for more; call `stored()`. Default: the
   * topic's.
   */
  durability?: Exclude<Durability, object> | undefined
  /**
   * For an idempotent producer that writes to one partition: the sequence of the record, or of a batch's first record.
   * Sequences count from 0 without gaps, and each is accepted once. Default: the next sequence.
   */
  sequence?: number | undefined
}

/** Shared by all calls without options, so that an identity check can skip reading them. */
export const NO_RECORD_OPTIONS: RecordOptions = Object.freeze({})
