import { checkOptions } from '@walrus-log/core'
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
  /** Limit on unanswered messages. Default: 4. */
  inFlightMax?: number | undefined
  /** How often the cursors are committed. Default: `{ every: 1000 }`. */
  checkpoint?: SubscriptionCheckpoint | undefined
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
    recordsMax: z._default(z.whole(1), RECORDS_MAX),
    inFlightMax: z.optional(z.whole(1)),
    checkpoint: z.optional(z.strictObject({ every: z.whole(1) })),
    from: z.optional(position()),
    name: z.optional(memberName()),
    signal: z.optional(abortSignal()),
  }),
)

export type FilledSubscribeOptions = ReturnType<typeof checkSubscribeOptions>

/** Returns the options with their defaults. */
export function checkSubscribeOptions(options: SubscribeOptions, inFlightDefault = IN_FLIGHT_MAX) {
  const given = checkOptions(subscribeOptions(), options)
  const { inFlightMax = inFlightDefault, checkpoint = { every: CHECKPOINT_EVERY } } = given
  return { ...given, inFlightMax, checkpoint }
}
