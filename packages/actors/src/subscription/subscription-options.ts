import { checkOptions, optionOrAlias } from '@walrus-log/core'
import { abortSignal } from '../log/common/call-options.js'
import type { ConsumeFrom } from '../log/common/read-range.js'
import { position } from '../log/common/read-range.js'
import { memberName } from '../log/groups/consumer-options.js'
import * as z from '../runtime/schema.js'

/** Options of `walrus.subscribe`. */
export type SubscribeOptions = {
  /** The consumer group. Its cursors survive restarts. */
  group: string
  /** The handler that receives each array of records. The records count as handled when it returns or its promise resolves. Default: `onRecords`. */
  method?: string | undefined
  /** Limit on records per message. Default: 100. */
  recordsMax?: number | undefined
  /**
   * The same as `recordsMax`.
   *
   * @deprecated Use `recordsMax`.
   */
  batch?: number | undefined
  /** Limit on unanswered messages. Default: 4. */
  inFlightMax?: number | undefined
  /**
   * The same as `inFlightMax`.
   *
   * @deprecated Use `inFlightMax`.
   */
  inFlight?: number | undefined
  /** How often the cursors are committed. Default: `{ every: 1000 }`. */
  checkpoint?: SubscriptionCheckpoint | undefined
  /**
   * The same as `checkpoint: { every }`.
   *
   * @deprecated Use `checkpoint: { every }`.
   */
  commitEvery?: number | undefined
  /** Where the group starts in a partition for which it has no cursor, as for a consumer. Default: `'start'`. */
  from?: ConsumeFrom | undefined
  /**
   * A name that is shown in the group's member list, next to the host and the process. It has up to 255 characters. Default: none, or
   * `entities TOPIC` for entities.
   */
  name?: string | undefined
  /** Stops the subscription, like `stop`. Default: none. */
  signal?: AbortSignal | undefined
}

interface SubscriptionCheckpoint {
  /**
   * For an actor, the limit on delivered records whose commit is not yet durable, and so on redeliveries after a crash. For entities, it
   * applies as in `consumer.each`.
   */
  every: number
}

const RECORDS_MAX = 100
const IN_FLIGHT_MAX = 4
const CHECKPOINT_EVERY = 1_000

const subscribeOptions = z.later(() =>
  z.optionsOf<SubscribeOptions>()({
    group: z.string(),
    method: z._default(z.string().check(z.minLength(1)), 'onRecords'),
    recordsMax: z.optional(z.whole(1)),
    batch: z.optional(z.whole(1)),
    inFlightMax: z.optional(z.whole(1)),
    inFlight: z.optional(z.whole(1)),
    checkpoint: z.optional(z.strictObject({ every: z.whole(1) })),
    commitEvery: z.optional(z.whole(1)),
    from: z._default(position(), 'start'),
    name: z.optional(memberName()),
    signal: z.optional(abortSignal()),
  }),
)

export type FilledSubscribeOptions = ReturnType<typeof checkSubscribeOptions>

/** Returns the options under their current names, with their defaults. */
export function checkSubscribeOptions(options: SubscribeOptions, inFlightDefault = IN_FLIGHT_MAX) {
  const given = checkOptions(subscribeOptions(), options)
  const every = optionOrAlias(
    { ...given, 'checkpoint.every': given.checkpoint?.every },
    'checkpoint.every',
    'commitEvery',
  )
  return {
    ...given,
    recordsMax: optionOrAlias(given, 'recordsMax', 'batch') ?? RECORDS_MAX,
    inFlightMax: optionOrAlias(given, 'inFlightMax', 'inFlight') ?? inFlightDefault,
    checkpoint: { every: every ?? CHECKPOINT_EVERY },
  }
}
