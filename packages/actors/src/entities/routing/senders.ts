import { invalidOption, WalrusError } from '@walrus-log/core'
import { isInEntity } from '../../journal/tracing.js'
import { partitionOfKey } from '../../log/append/partitioner.js'
import type { Topic } from '../../log/topic.js'
import { isTracing } from '../../runtime/tracing/active-context.js'
import { entityAttributes, traceAsk } from '../../runtime/tracing/messages.js'
import type { Subscription } from '../../subscription/subscription.js'
import { type Asker, PromiseAsker } from '../../system/kernel/asks.js'
import { checkDelay, checkNames, checkShortText, checkSignal } from '../../system/kernel/checks.js'
import { toError } from '../../system/kernel/errors.js'
import type { Kernel } from '../../system/kernel/kernel.js'
import { ASK_TIMEOUT_MS } from '../../system/kernel/post-office.js'
import type { AskOptions } from '../../system/kernel/ref.js'
import { defineFace } from '../../system/kernel/ref-methods.js'
import { type Command, senderOf } from '../deadlocks.js'
import { keeperName } from '../entity-type.js'
import { DELETE_METHOD } from '../storage/deleted.js'
import type { EntityLog } from '../storage/entity-log.js'
import { RUN_METHOD } from '../storage/reminder-set.js'
import type { Entities, EntityAskOptions, EntityRef, EntitySubscribeOptions } from './entity-ref.js'
import { EntitySubscription } from './entity-subscription.js'
import { InboxRoute } from './inbox-route.js'
import { partitionId } from './local-inbox.js'
import { LocalRoute } from './local-route.js'
import type { Mark } from './messages.js'
import type { Route, SendOptions } from './route.js'

/** A close keeps waiting for a backlog that is being worked off, but not for a few slow handlers. */
const DRAIN_PROGRESS = 1_000

/** One thread's routes to the partitions of an entity type. */
export class Routes {
  readonly kernel: Kernel
  readonly log: EntityLog
  readonly #routes: Route[]
  #isClosing = false
  #isClosed = false

  constructor(kernel: Kernel, log: EntityLog) {
    this.kernel = kernel
    this.log = log
    this.#routes = log.partitions.map((partition, number) =>
      log.isShared
        ? new InboxRoute(kernel, partition, partitionId(log, number))
        : new LocalRoute(kernel, keeperName(log.name, number)),
    )
  }

  /** Whether messages are refused. */
  get isClosed(): boolean {
    return this.#isClosing || this.hasEnded
  }

  get hasEnded(): boolean {
    return this.#isClosed || this.kernel.asks.closedBy !== undefined
  }

  /** Takes no more messages; those in flight continue. */
  beginClosing(): void {
    this.#isClosing = true
  }

  /** Where a producer would send the key. */
  of(key: string): Route {
    const routes = this.#routes
    return routes.length === 1 ? routes[0] : routes[partitionOfKey(Buffer.from(key), routes.length)]
  }

  /** Resolves when no message is open, or when the given time has brought their number down by less than `DRAIN_PROGRESS`. */
  async drain(withinMs: number): Promise<void> {
    const countOpen = (): number => this.#routes.reduce((sum, { open }) => sum + open, 0)
    const idle = Promise.all(this.#routes.map((route) => route.whenIdle()))
    for (let before = Number.POSITIVE_INFINITY; !this.hasEnded && countOpen() + DRAIN_PROGRESS <= before; ) {
      before = countOpen()
      const isIdle = await new Promise<boolean>((resolve) => {
        const alarm = this.kernel.setAlarm(withinMs, () => resolve(false))
        void idle.then(() => {
          alarm.cancel()
          resolve(true)
        })
      })
      if (isIdle) return
    }
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    await Promise.all(this.#routes.map((route) => route.close(entitiesClosed())))
  }
}

/** What `walrus.entities` gives. */
export class Senders implements Entities<object> {
  readonly kind = 'walrus-entities'
  readonly topic: string
  readonly routes: Routes
  readonly #stop: () => Promise<unknown>
  #closing: Promise<void> | undefined
  #hasClosed = false

  /** `stop` ends the runners that were started for it. */
  constructor(routes: Routes, stop: () => Promise<unknown>) {
    this.topic = routes.log.name
    this.routes = routes
    this.#stop = stop
  }

  get isClosed(): boolean {
    return this.#closing !== undefined || this.routes.isClosed
  }

  /** While it closes, the open handlers of entities may still send. */
  get takesMessages(): boolean {
    return !this.isClosed || (!this.#hasClosed && !this.routes.hasEnded && isInEntity())
  }

  get(key: string): KeyRef {
    // Half of a surrogate pair has no bytes of its own: two keys would become one.
    if (typeof key !== 'string' || !key.isWellFormed())
      throw invalidOption('key', 'a string without lone surrogates', key, 'get')
    return new KeyRef(this, key)
  }

  async delete(key: string, options: AskOptions = NO_OPTIONS): Promise<void> {
    checkNames('delete', options, ['timeout', 'signal'])
    await this.#askShard(key, DELETE_METHOD, [], options, 'delete it')
  }

  /** See `StoredEntities.runReminder`. */
  async runReminder(key: string, name: string, options: AskOptions): Promise<boolean> {
    return (await this.#askShard(key, RUN_METHOD, [name], options, 'run a reminder on request')) as boolean
  }

  async #askShard(key: string, method: string, args: unknown[], options: AskOptions, what: string): Promise<unknown> {
    try {
      return await this.get(key).request(method, args, undefined, checkAskOptions(options))
    } catch (cause) {
      if ((cause as Partial<WalrusError> | undefined)?.code !== 'UNKNOWN_MESSAGE') throw cause
      throw new WalrusError(
        'UNKNOWN_MESSAGE',
        `the process that runs this entity has an earlier release, which cannot ${what}; upgrade every process that runs this entity type`,
        { cause },
      )
    }
  }

  subscribe<Value>(topic: Topic<Value>, options: EntitySubscribeOptions): Subscription<Value> {
    if (this.isClosed) throw entitiesClosed()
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

class KeyRef implements EntityRef<object> {
  readonly key: string
  readonly #senders: Senders
  readonly #route: Route
  #ask: object | undefined
  #tell: object | undefined

  constructor(senders: Senders, key: string) {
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
    this.#tell ??= makeTell(this, undefined)
    return this.#tell
  }

  ready(): Promise<void> {
    return this.#route.whenRoom(this.key)
  }

  request(method: string, args: unknown[], mark: Mark, options: EntityAskOptions): Promise<unknown> {
    return isTracing() ? this.#requestInTrace(method, args, mark, options) : this.#request(method, args, mark, options)
  }

  #requestInTrace(method: string, args: unknown[], mark: Mark, options: EntityAskOptions): Promise<unknown> {
    const attributes = entityAttributes(this.#senders.topic, this.key)
    return traceAsk(method, () => this.#request(method, args, mark, options), attributes)
  }

  #request(method: string, args: unknown[], mark: Mark, options: EntityAskOptions): Promise<unknown> {
    const answer = new Promise(keepAsker)
    const asker = newAsker!
    newAsker = undefined
    try {
      this.send(method, args, mark, options, asker)
    } catch (error) {
      asker.reject(error)
    }
    return answer
  }

  /** Throws if the message is refused at once. Otherwise `asker` gets its outcome. */
  send(method: string, args: unknown[], mark: Mark, options: SendOptions, asker: Asker): void {
    options.signal?.throwIfAborted()
    if (!this.#senders.takesMessages) throw entitiesClosed()
    const command = senderOf(method)
    if (command === undefined) this.#route.send(this.key, method, args, mark, asker, options)
    else this.#sendFrom(command, method, args, mark, options, asker)
  }

  #sendFrom(command: Command, method: string, args: unknown[], mark: Mark, options: SendOptions, asker: Asker): void {
    command.ask(this, asker, (tracked) =>
      this.#route.send(this.key, method, args, mark, tracked, options, command.token),
    )
  }

  post(method: string, args: unknown[]): boolean {
    if (!this.#senders.takesMessages) throw entitiesClosed()
    if (!this.#route.hasRoom(this.key)) return false
    const nobody: Asker = {
      resolve: () => {},
      reject: (error) => {
        const { code, field } = error as Partial<WalrusError>
        // The entity's thread has counted a message without a handler.
        if (code === 'UNKNOWN_MESSAGE' || field === 'answer') return
        const { topic, routes } = this.#senders
        routes.kernel.deadLetters.add('stopped', method)
        if (code !== 'CLOSED') routes.kernel.reportUnnoticed('failed', `/entities:${topic}/${this.key}`, toError(error))
      },
    }
    this.#route.send(this.key, method, args, undefined, nobody, NO_DEADLINE)
    return true
  }
}

let newAsker: PromiseAsker | undefined

/** One executor for all asks, which saves each of them a closure and its context. */
function keepAsker(resolve: (value: unknown) => void, reject: (error: unknown) => void): void {
  newAsker = new PromiseAsker(resolve, reject)
}

const NO_OPTIONS: EntityAskOptions = Object.freeze({})
const NO_DEADLINE: SendOptions = Object.freeze({ timeout: Number.POSITIVE_INFINITY })
const ASK_OPTIONS = ['id', 'timeout', 'signal']
/** Most refs are got for one message. */
const FOR_ONE_CALL = { keepsMethods: false }

const makeAsk = defineFace<KeyRef, EntityAskOptions>(
  (ref, options, method) =>
    (...args) =>
      ref.request(method, args, options.id, options),
  (ref, options): object => makeAsk(ref, checkAskOptions(options)),
  FOR_ONE_CALL,
)

const makeTell = defineFace<KeyRef, undefined>(
  (ref, _none, method) =>
    (...args) =>
      ref.post(method, args),
  () => {
    throw new WalrusError('INVALID_ARGUMENT', "an entity's tell has no options; ask waits for room, and takes an id")
  },
  FOR_ONE_CALL,
)

function checkAskOptions(options: unknown): EntityAskOptions {
  checkNames('ask.with', options, ASK_OPTIONS)
  const { id, timeout, signal } = options as EntityAskOptions
  if (id !== undefined) checkShortText('ask.with', 'id', id)
  if (id?.isWellFormed() === false) throw invalidOption('id', 'a string without lone surrogates', id, 'ask.with')
  if (timeout !== undefined) checkDelay('ask.with', 'timeout', timeout, Number.POSITIVE_INFINITY)
  checkSignal('ask.with', signal)
  return { id, timeout, signal }
}

function entitiesClosed(): WalrusError {
  return new WalrusError('CLOSED', 'the entities are closed; call walrus.entities again')
}
