import { invalidOption, shown } from '@walrus-log/core'
import type { ControlCalls } from '../log/client/calls.js'
import { unknownTopicError } from '../log/common/errors.js'
import { drainTurnOf } from '../log/groups/drain.js'
import type { GroupClient, OpenConsumer } from '../log/groups/group-client.js'
import { RoomPacer } from '../log/handlers/room-pacer.js'
import type { Topic } from '../log/topic.js'
import type { ContextParts } from '../system/kernel/context-types.js'
import { type ActorRef, isActorRef, type MessageName } from '../system/kernel/ref.js'

import { ActorSubscription, type SubscribedRecord, type Subscription } from './subscription.js'
import { checkSubscribeOptions, type SubscribeOptions } from './subscription-options.js'

type Walrus = ContextParts['walrus']

/** The handler of an actor that is subscribed to a topic, unless `method` names another. */
export interface Subscriber<Value = unknown> {
  /**
   * Receives records in order. They count as handled when the handler returns, or when its promise resolves. Declare them as
   * `ReceivedRecord` to use `keyText` and `valueOrNull` in TypeScript.
   */
  onRecords(records: readonly SubscribedRecord<Value>[]): unknown
}

export async function subscribe<Value, P extends object>(
  walrus: Pick<Walrus, 'watch'>,
  open: (signal: AbortSignal | undefined) => Promise<Topic<Value>>,
  ref: ActorRef<P>,
  options: SubscribeOptions & { method?: MessageName<P> & string },
): Promise<Subscription<Value>> {
  const filled = checkSubscribeOptions(options)
  if (!isActorRef(ref)) throw invalidOption('ref', 'an actor ref, or the result of walrus.entities', ref, 'subscribe')
  const opened = await open(filled.signal)
  const { group, from, checkpoint } = filled
  return new ActorSubscription<Value>({
    topic: opened.name,
    consumer: opened.consumer(group, { checkpoint, from, name: filled.name }),
    room: new RoomPacer(
      opened.parts.client,
      `the subscription of group ${shown(group)} to ${opened.name}`,
      'WALRUS_CONSUMER_FULL',
    ),
    ref,
    watch: (signal) => walrus.watch(ref, { signal }),
    options: filled,
  })
}

/** Makes `walrus.close({ drainMs })` stop the subscription. Otherwise it ends with its consumer, as `'closed'`. */
export function drainWithLog(subscription: Subscription, { parts }: Topic<unknown>, { consumers }: GroupClient): void {
  let isDraining = false
  const drained: OpenConsumer = {
    notice() {},
    end: async () => {},
    drainTurn: drainTurnOf(parts.place.config),
    drain() {
      isDraining = true
      return subscription.stop({ deadlineMs: Number.POSITIVE_INFINITY })
    },
    abortHandler: () => (isDraining ? subscription.stop({ deadlineMs: 0 }).then(() => {}) : undefined),
  }
  consumers.add(drained)
  void subscription.ended.then(() => consumers.delete(drained))
}

/** Opens a topic without creating it. */
export async function openKnown<Value>(
  walrus: Pick<Walrus, 'topic'>,
  control: Pick<ControlCalls, 'topics'>,
  name: string | Topic<Value>,
): Promise<Topic<Value>> {
  if (typeof name !== 'string') return name
  if ((await control.topics(name)).some((config) => config.name === name)) return walrus.topic<Value>(name)
  throw unknownTopicError(name)
}
