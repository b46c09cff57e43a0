import { FailureWarnings, invalidOption } from '@walrus-log/core'
import { isInEntity } from '../../journal/tracing.js'
import type { Topic } from '../../log/topic.js'
import { emitWarning } from '../../runtime/threads/thread-warnings.js'
import type { Subscription } from '../../subscription/subscription.js'
import { checkNames } from '../../system/kernel/checks.js'
import { ASK_TIMEOUT_MS } from '../../system/kernel/post-office.js'
import { ASK_OPTIONS, type AskOptions } from '../../system/kernel/ref.js'
import { WARNING_CODE } from '../entity-type.js'
import { DELETE_METHOD } from '../storage/deleted.js'
import { RUN_METHOD } from '../storage/reminder-set.js'
import type { Entities, EntitySubscribeOptions } from './entity-ref.js'
import { EntitySubscription } from './entity-subscription.js'
import { checkAskOptions, KeyRef, NO_OPTIONS } from './key-ref.js'
import { entitiesClosedError, type PartitionRoutes } from './partition-routes.js'

/** The object that `walrus.entities` returns. */
export class Senders implements Entities<object> {
  readonly kind = 'walrus-entities'
  readonly topic: string
  readonly routes: PartitionRoutes
  readonly warnings = new FailureWarnings({ code: WARNING_CODE, emit: emitWarning })
  readonly #stop: () => Promise<unknown>
  #closing: Promise<void> | undefined
  #hasClosed = false

  /** `stop` stops the runners that were started for this object. */
  constructor(routes: PartitionRoutes, stop: () => Promise<unknown>) {
    this.topic = routes.log.name
    this.routes = routes
    this.#stop = stop
  }

  get isClosed(): boolean {
    return this.#closing !== undefined || this.routes.isClosed
  }

  /** While this object is closing, entity handlers that are still running may send messages. */
  get takesMessages(): boolean {
    return !this.isClosed || (!this.#hasClosed && !this.routes.hasEnded && isInEntity())
  }

  get(key: string): KeyRef {
    // Reject lone surrogates. They have no UTF-8 encoding, so two different keys could collide.
    if (typeof key !== 'string' || !key.isWellFormed())
      throw invalidOption('key', 'a string without lone surrogates', key, 'get')
    return new KeyRef(this, key)
  }

  async delete(key: string, options: AskOptions = NO_OPTIONS): Promise<void> {
    checkNames('delete', options, ASK_OPTIONS)
    await this.get(key).request(DELETE_METHOD, [], undefined, checkAskOptions(options))
  }

  /** See `StoredEntities.runReminder`. */
  async runReminder(key: string, name: string, options: AskOptions): Promise<boolean> {
    return (await this.get(key).request(RUN_METHOD, [name], undefined, checkAskOptions(options))) as boolean
  }

  subscribe<Value>(topic: Topic<Value>, options: EntitySubscribeOptions): Subscription<Value> {
    if (this.isClosed) throw entitiesClosedError()
    return new EntitySubscription(topic, this, options)
  }

  close(): Promise<void> {
    this.#closing ??= this.routes.drain(ASK_TIMEOUT_MS).then(async () => {
      if (!this.routes.isClosed) await this.#stop()
      this.#hasClosed = true
    })
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}
