import { type FailureWarnings, invalidOption, WalrusError } from '@walrus-log/core'
import { isTracing } from '../../runtime/tracing/active-context.js'
import { entityAttributes, traceAsk } from '../../runtime/tracing/messages.js'
import { PromiseReplyTarget, type ReplyTarget } from '../../system/kernel/asks.js'
import { checkNames, checkShortText, checkSignal } from '../../system/kernel/checks.js'
import { toError } from '../../system/kernel/errors.js'
import { ASK_OPTIONS, askTimeoutOf, mayDrop } from '../../system/kernel/ref.js'
import { defineMethodProxy } from '../../system/kernel/ref-methods.js'
import { type AwaitedCommand, senderOf } from '../deadlocks.js'
import type { EntityAskOptions, EntityRef } from './entity-ref.js'
import type { DeduplicationKey } from './messages.js'
import { entitiesClosedError, type PartitionRoutes } from './partition-routes.js'
import type { EntityRoute, SendOptions } from './route.js'

/** The part of `Senders` that its refs use. */
interface RefSenders {
  readonly topic: string
  readonly routes: PartitionRoutes
  readonly warnings: FailureWarnings
  readonly takesMessages: boolean
}

export class KeyRef implements EntityRef<object> {
  readonly key: string
  readonly #senders: RefSenders
  readonly #route: EntityRoute
  #ask: object | undefined
  #tell: object | undefined

  constructor(senders: RefSenders, key: string) {
    this.key = key
    this.#senders = senders
    this.#route = senders.routes.of(key)
  }

  get topic(): string {
    return this.#senders.topic
  }

  get ask(): EntityRef<object>['ask'] {
    this.#ask ??= makeAsk(this, NO_OPTIONS)
    return this.#ask as EntityRef<object>['ask']
  }

  get tell(): EntityRef<object>['tell'] {
    this.#tell ??= makeTell(this, false)
    return this.#tell as EntityRef<object>['tell']
  }

  ready(): Promise<void> {
    return this.#route.whenRoom(this.key)
  }

  request(method: string, args: unknown[], mark: DeduplicationKey, options: EntityAskOptions): Promise<unknown> {
    return isTracing() ? this.#requestInTrace(method, args, mark, options) : this.#request(method, args, mark, options)
  }

  #requestInTrace(
    method: string,
    args: unknown[],
    mark: DeduplicationKey,
    options: EntityAskOptions,
  ): Promise<unknown> {
    const attributes = entityAttributes(this.#senders.topic, this.key)
    return traceAsk(method, () => this.#request(method, args, mark, options), attributes)
  }

  #request(method: string, args: unknown[], mark: DeduplicationKey, options: EntityAskOptions): Promise<unknown> {
    const answer = new Promise(captureReplyTarget)
    const replyTo = newReplyTarget!
    newReplyTarget = undefined
    try {
      this.send(method, args, mark, options, replyTo)
    } catch (error) {
      replyTo.reject(error)
    }
    return answer
  }

  /** Throws if the message is refused at once. Otherwise `replyTo` gets its outcome. */
  send(method: string, args: unknown[], mark: DeduplicationKey, options: SendOptions, replyTo: ReplyTarget): void {
    options.signal?.throwIfAborted()
    if (!this.#senders.takesMessages) throw entitiesClosedError()
    const command = senderOf(method)
    if (command === undefined) this.#route.send(this.key, method, args, mark, replyTo, options)
    else this.#sendFrom(command, method, args, mark, options, replyTo)
  }

  #sendFrom(
    command: AwaitedCommand,
    method: string,
    args: unknown[],
    mark: DeduplicationKey,
    options: SendOptions,
    replyTo: ReplyTarget,
  ): void {
    command.ask(this, replyTo, (tracked) =>
      this.#route.send(this.key, method, args, mark, tracked, options, command.token),
    )
  }

  post(method: string, args: unknown[], isDroppable: boolean): boolean {
    if (!this.#senders.takesMessages) throw entitiesClosedError()
    if (!this.#route.hasRoom(this.key)) {
      if (isDroppable) return false
      throw new WalrusError(
        'MAILBOX_FULL',
        `too many messages to these entities are unanswered, so '${method}' was not sent; await ref.ready() before each tell, use ask, or use tell.with({ onFull: 'drop' }), which returns false`,
      )
    }
    const { post } = this.#route.kernel
    const tellReplyTarget: ReplyTarget = {
      resolve: () => post.closeTell(),
      reject: (error) => {
        post.closeTell()
        const { code, field } = error as Partial<WalrusError>
        // The handler has run.
        if (field === 'answer') return
        const { topic, routes, warnings } = this.#senders
        // The entity's thread counts the message, but that thread may be in another process.
        if (code === 'UNKNOWN_MESSAGE')
          return warnings.warn('tell', `a tell to an entity of ${topic} was dropped`, error)
        routes.kernel.deadLetters.add('stopped', method)
        if (code === 'CLOSED')
          warnings.warn(
            'close',
            `a tell to an entity of ${topic} may be lost, because it had no answer at close`,
            error,
          )
        else routes.kernel.reportUnnoticed('failed', `/entities:${topic}/${this.key}`, toError(error))
      },
    }
    this.#route.send(this.key, method, args, undefined, tellReplyTarget, NO_DEADLINE)
    post.openTell()
    return true
  }
}

let newReplyTarget: PromiseReplyTarget | undefined

/** A shared promise executor, which saves allocating a closure and its context for each ask. */
function captureReplyTarget(resolve: (value: unknown) => void, reject: (error: unknown) => void): void {
  newReplyTarget = new PromiseReplyTarget(resolve, reject)
}

export const NO_OPTIONS: EntityAskOptions = Object.freeze({})
const NO_DEADLINE: SendOptions = Object.freeze({ timeoutMs: Number.POSITIVE_INFINITY })
const ENTITY_ASK_OPTIONS = ['id', ...ASK_OPTIONS]
/** Most refs are used for only one message. */
const FOR_ONE_CALL = { keepsMethods: false }

const makeAsk = defineMethodProxy<KeyRef, EntityAskOptions>(
  (ref, options, method) =>
    (...args) =>
      ref.request(method, args, options.id, options),
  (ref, options): object => makeAsk(ref, checkAskOptions(options)),
  FOR_ONE_CALL,
)

const makeTell = defineMethodProxy<KeyRef, boolean>(
  (ref, isDroppable, method) =>
    (...args) =>
      ref.post(method, args, isDroppable),
  (ref, options): object => makeTell(ref, mayDrop("an entity's tell.with", options)),
  FOR_ONE_CALL,
)

export function checkAskOptions(options: unknown): EntityAskOptions {
  checkNames('ask.with', options, ENTITY_ASK_OPTIONS)
  const { id, signal } = options as EntityAskOptions
  if (id !== undefined) checkShortText('ask.with', 'id', id)
  if (id?.isWellFormed() === false) throw invalidOption('id', 'a string without lone surrogates', id, 'ask.with')
  const timeoutMs = askTimeoutOf('ask.with', options as EntityAskOptions)
  checkSignal('ask.with', signal)
  return { id, timeoutMs, signal }
}
