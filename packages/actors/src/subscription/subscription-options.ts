import { checkOptions } from '@walrus-log/core'
import type { ConsumeFrom } from '../log/shared/options.js'
import { abortSignal, memberName, position } from '../log/shared/options.js'
import * as z from '../runtime/schema.js'

/** Options of `walrus.subscribe`. */
export type SubscribeOptions = {
  /** The consumer group. Its cursors survive restarts. */
  group: string
  /** The handler that receives each array of records. The records count as handled when it returns or its promise resolves. Default: `onRecords`. */
  method?: string | undefined
  /** Limit on records per message. Default: 100. */
  batch?: number | undefined
  /** Limit on unanswered messages. Default: 4. */
  inFlight?: number | undefined
  /** Limit on delivered records whose commit is not yet durable. It also limits redeliveries after a crash. Default: 1,000. */
  commitEvery?: number | undefined
  /** Where the group starts in a partition for which it has no cursor. Default: `'start'`. */
  from?: ConsumeFrom | undefined
  /** A name that is shown in the group's member list, next to the host and the process. */
  name?: string | undefined
  /** Stops the subscription, like `stop`. */
  signal?: AbortSignal | undefined
}

const subscribeOptions = z.later(() =>
  z.optionsOf<SubscribeOptions>()({
    group: z.string(),
    method: z._default(z.string().check(z.minLength(1)), 'onRecords'),
    batch: z._default(z.whole(1), 100),
    inFlight: z._default(z.whole(1), 4),
    commitEvery: z._default(z.whole(1), 1_000),
    from: z._default(position(), 'start'),
    name: z.optional(memberName()),
    signal: z.optional(abortSignal()),
  }),
)

export type FilledSubscribeOptions = z.Filled<typeof subscribeOptions>

export const checkSubscribeOptions = (options: SubscribeOptions): FilledSubscribeOptions =>
  checkOptions(subscribeOptions(), options)
