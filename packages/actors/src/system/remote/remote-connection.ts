import { WalrusError } from '@walrus-log/core'
import { type Endpoint, expose, transferHandlers, wrap } from 'comlink'
import { isProxied, proxy } from './remote.js'
import { decodeThrown, throwHandler } from './thrown-errors.js'
import type { WireMessage, WireValue } from './wire-message.js'

/** Sends a call of comlink's on a channel to the other side; resolves to what comlink there answers. */
export type SendCall = (channel: number, message: WireMessage) => Promise<unknown>

type Listener = (event: MessageEvent) => void
type ListenerLike = Listener | { handleEvent: Listener }

const PROXY = 'walrus-proxy'
const RELEASE = 'RELEASE'
const CONSTRUCT = 'CONSTRUCT'
/** Of the first number that a side gives. */
const FIRST_MAX = 2 ** 29

transferHandlers.set(PROXY, {
  canHandle: (value): value is object =>
    (typeof value === 'object' || typeof value === 'function') && value !== null && isProxied(value),
  // The connection that posts the message sees to it, and the one that receives it.
  serialize: (value) => [value, []],
  deserialize: (value) => value,
})

transferHandlers.set('throw', throwHandler)

/**
 * Comlink channels between two actors. Channel 0 leads to the exposed object, and each further one to an object that
 * was passed in a call and stays in its thread. A request is an ask, so it keeps the process alive, and ends with the
 * other side.
 */
export class RemoteConnection {
  readonly #send: SendCall
  readonly #channels = new Map<number, ChannelEndpoint>()
  /** What is used by the other side, by its channel. */
  readonly #exposed = new Map<number, object>()
  /**
   * The side that asked for the connection takes odd numbers, the other one even ones; from a random one on, so that what a
   * user still has of an earlier life of the object leads to nothing of this one.
   */
  #channelNext: number
  #isClosed = false

  constructor(send: SendCall, side: 'asker' | 'answerer') {
    this.#send = send
    this.#channelNext = 2 * Math.floor(Math.random() * FIRST_MAX) + (side === 'asker' ? 1 : 2)
  }

  channel(number: number): ChannelEndpoint {
    const known = this.#channels.get(number)
    if (known !== undefined) return known
    const made = new ChannelEndpoint((message) => this.#request(number, message))
    this.#channels.set(number, made)
    return made
  }

  /** Lets the other side use an object, by that channel. */
  expose(value: object, number: number): void {
    this.#exposed.set(number, value)
    expose(value, this.channel(number))
  }

  /** A request of the other side; resolves to its answer. Never rejects: the actor that was asked would have failed. */
  async receive(number: number, message: WireMessage): Promise<WireMessage> {
    const exposed = this.#exposed.get(number)
    if (exposed === undefined) return thrown(closed())
    this.#forEachValue(message, (value) => {
      value.value = wrap(this.channel(value.value as number))
    })
    const answer = message.type === CONSTRUCT ? construct(exposed, message) : await this.channel(number).answer(message)
    if (message.type === RELEASE) {
      this.#channels.delete(number)
      this.#exposed.delete(number)
    }
    this.#exposeProxied(answer)
    return answer
  }

  close(): void {
    this.#isClosed = true
    this.#channels.clear()
    this.#exposed.clear()
  }

  async #request(number: number, message: WireMessage): Promise<WireMessage> {
    if (this.#isClosed) throw closed()
    this.#exposeProxied(message)
    const answer = (await this.#send(number, message).catch((error) => {
      throw inCallersWords(error, message)
    })) as WireMessage
    if (message.type === RELEASE) this.#channels.delete(number)
    decodeThrown(answer)
    this.#forEachValue(answer, (value) => {
      value.value = wrap(this.channel(value.value as number))
    })
    return answer
  }

  #exposeProxied(message: WireMessage): void {
    this.#forEachValue(message, (value) => {
      const number = this.#channelNext
      this.#channelNext += 2
      this.expose(value.value as object, number)
      value.value = number
    })
  }

  #forEachValue(message: WireMessage, visit: (value: WireValue) => void): void {
    const values = [message as WireValue, message.value as WireValue | undefined, ...(message.argumentList ?? [])]
    for (const value of values) if (value?.name === PROXY) visit(value)
  }
}

/** One end of a channel, as comlink sees it: it wraps a remote object by it, or exposes one. */
export class ChannelEndpoint implements Endpoint {
  readonly #request: (message: WireMessage) => Promise<WireMessage>
  readonly #listeners = new Map<ListenerLike, Listener>()
  /** Requests of the other side that comlink here has not answered. */
  readonly #unanswered = new Map<string, (answer: WireMessage) => void>()
  /** Requests of this side. */
  readonly #asked = new Set<Promise<unknown>>()

  constructor(request: (message: WireMessage) => Promise<WireMessage>) {
    this.#request = request
  }

  postMessage(message: WireMessage): void {
    const answer = this.#unanswered.get(message.id!)
    if (answer === undefined) void this.#ask(message)
    else {
      this.#unanswered.delete(message.id!)
      answer(message)
    }
  }

  answer(message: WireMessage): Promise<WireMessage> {
    return new Promise((resolve) => {
      this.#unanswered.set(message.id!, resolve)
      this.#hand(message)
    })
  }

  addEventListener(_type: string, listener: ListenerLike): void {
    const call: Listener = typeof listener === 'function' ? listener : (event) => listener.handleEvent(event)
    this.#listeners.set(listener, call)
  }

  removeEventListener(_type: string, listener: ListenerLike): void {
    this.#listeners.delete(listener)
  }

  async #ask(message: WireMessage): Promise<void> {
    // A remote object that is collected while its calls are under way lets go behind them.
    if (message.type === RELEASE) await Promise.allSettled(this.#asked)
    let answer: WireMessage
    try {
      const asked = this.#request(message)
      this.#asked.add(asked)
      void asked.catch(() => {}).finally(() => this.#asked.delete(asked))
      answer = await asked
    } catch (error) {
      answer = thrown(error as Error)
    }
    this.#hand({ ...answer, id: message.id })
  }

  #hand(data: WireMessage): void {
    for (const listener of [...this.#listeners.values()]) listener({ data } as unknown as MessageEvent)
  }
}

/** As comlink says that a call threw; the error is itself. */
function thrown(error: Error): WireMessage {
  return { type: 'HANDLER', name: 'throw', value: { isError: false, value: error } } as WireMessage
}

/** What comlink does for `new`, but for its own `proxy`, whose ports travel in no lane. */
function construct(exposed: object, { path = [], argumentList = [] }: WireMessage): WireMessage {
  try {
    const Class = path.reduce((value, name) => value[name], exposed as Record<string, never>) as unknown as Constructor
    const instance = new Class(...argumentList.map(givenValue))
    return { type: 'HANDLER', name: PROXY, value: proxy(instance) } as WireMessage
  } catch (value) {
    return { type: 'HANDLER', name: 'throw', value: throwHandler.serialize({ value })[0] } as WireMessage
  }
}

type Constructor = new (...args: unknown[]) => object

function givenValue({ name, value }: WireValue): unknown {
  return name === undefined ? value : transferHandlers.get(name)!.deserialize(value)
}

/** An argument that cannot be sent is refused by its place in the message, which the caller knows nothing of. */
function inCallersWords(error: unknown, { path = [] }: WireMessage): unknown {
  const found = /^args\[1\]\.argumentList\[(\d+)\]\.value(.*)$/s.exec((error as WalrusError).field ?? '')
  if (found === null) return error
  const index = Number(found[1])
  const inside = found[2]
  const call = path.length === 0 ? 'the call' : `${path.join('.')}()`
  const place = `argument ${index + 1} of ${call}`
  return new WalrusError(
    'INVALID_ARGUMENT',
    inside === ''
      ? `${place} cannot be sent to another thread; wrap a function or an object that must stay in this thread in proxy()`
      : `${place} has a value at ${inside} that cannot be sent to another thread; pass a function or an object that must stay in this thread as a separate argument, wrapped in proxy()`,
    { field: `args[${index}]${inside}`, cause: error },
  )
}

function closed(): WalrusError {
  return new WalrusError('ACTOR_STOPPED', 'the connection to the remote object is closed; create another one')
}
