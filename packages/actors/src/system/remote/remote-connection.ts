import { decodeError, type EncodedError, encodeError, isError, WalrusError } from '@walrus-log/core'
import { type Endpoint, expose, type TransferHandler, transferHandlers, wrap } from 'comlink'
import { isProxied, proxy } from './remote.js'
import type { WireMessage, WireValue } from './wire-message.js'

/** Sends a comlink request on a channel, and resolves to the other side's reply. */
export type SendCall = (channel: number, message: WireMessage) => Promise<unknown>

type Listener = (event: MessageEvent) => void
type ListenerLike = Listener | { handleEvent: Listener }

const PROXY = 'walrus-proxy'
const RELEASE = 'RELEASE'
const CONSTRUCT = 'CONSTRUCT'
/** The range of the random first channel number. */
const FIRST_MAX = 2 ** 29

transferHandlers.set(PROXY, {
  canHandle: (value): value is object =>
    (typeof value === 'object' || typeof value === 'function') && value !== null && isProxied(value),
  // Pass the value through, because the sending and receiving connections convert it themselves.
  serialize: (value) => [value, []],
  deserialize: (value) => value,
})

/** A thrown value as comlink sends it. `whole` adds what comlink omits: an error's code, fields and causes. */
interface Thrown {
  isError: boolean
  value: unknown
  whole?: EncodedError | Error
}

type ThrowHandler = TransferHandler<{ value: unknown }, Thrown>

const originalHandler = transferHandlers.get('throw') as ThrowHandler

/** Replaces comlink's handler, and stays compatible with a peer that uses the original. */
const throwHandler: ThrowHandler = {
  canHandle: originalHandler.canHandle,
  serialize(thrown) {
    const [sent, transferables] = originalHandler.serialize(thrown)
    return [isError(thrown.value) ? { ...sent, whole: encodeError(thrown.value) } : sent, transferables]
  },
  deserialize(sent) {
    if (sent.whole !== undefined) throw isError(sent.whole) ? sent.whole : decodeError(sent.whole)
    return originalHandler.deserialize(sent)
  },
}

transferHandlers.set('throw', throwHandler)

/**
 * Comlink channels between two actors. Channel 0 leads to the exposed object, and each other channel to a proxied object that was passed in
 * a call. A request is an ask, so it keeps the process alive and fails when the other side ends.
 */
export class RemoteConnection {
  readonly #send: SendCall
  readonly #channels = new Map<number, ChannelEndpoint>()
  /** The objects exposed to the other side, by channel. */
  readonly #exposed = new Map<number, object>()
  /**
   * The next channel number: odd on the asking side, and even on the answering side. The numbers start at a random value, so that proxies
   * left from an earlier incarnation match no channel.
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

  expose(value: object, number: number): void {
    this.#exposed.set(number, value)
    expose(value, this.channel(number))
  }

  /** Answers a request from the other side. Never rejects, because that would fail the receiving actor. */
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
      throw toCallerError(error, message)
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

/** One end of a channel, as a comlink endpoint for `wrap` or `expose`. */
export class ChannelEndpoint implements Endpoint {
  readonly #request: (message: WireMessage) => Promise<WireMessage>
  readonly #listeners = new Map<ListenerLike, Listener>()
  /** Incoming requests that the local comlink has not answered. */
  readonly #unanswered = new Map<string, (answer: WireMessage) => void>()
  /** Outgoing requests in flight. */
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
      this.#dispatch(message)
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
    // If a remote object is garbage-collected with calls in flight, release it only after they settle.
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
    this.#dispatch({ ...answer, id: message.id })
  }

  #dispatch(data: WireMessage): void {
    for (const listener of [...this.#listeners.values()]) listener({ data } as unknown as MessageEvent)
  }
}

/** Decodes a thrown error into the error classes of this copy of the package, even if another copy installed comlink's handler. */
function decodeThrown({ name, value }: WireMessage): void {
  const thrown = value as Thrown | undefined
  if (name === 'throw' && thrown?.whole !== undefined && !isError(thrown.whole))
    thrown.whole = decodeError(thrown.whole)
}

/** A comlink reply that throws the error unchanged. */
function thrown(error: Error): WireMessage {
  return { type: 'HANDLER', name: 'throw', value: { isError: false, value: error } } as WireMessage
}

/** Handles `new` as comlink does, but with our own `proxy`. comlink's `proxy` needs ports, which lanes cannot carry. */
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

/** Rewrites the error for an unsendable argument in terms of the caller's arguments, instead of comlink's message. */
function toCallerError(error: unknown, { path = [] }: WireMessage): unknown {
  const found = /^args\[1\]\.argumentList\[(\d+)\]\.value(.*)$/s.exec((error as WalrusError).field ?? '')
  if (found === null) return error
  const index = Number(found[1])
  const inside = found[2]
  const call = path.length === 0 ? 'the call' : `${path.join('.')}()`
  const argument = `argument ${index + 1} of ${call}`
  return new WalrusError(
    'INVALID_ARGUMENT',
    inside === ''
      ? `${argument} cannot be sent to another thread; wrap a function or an object that must stay in this thread in proxy()`
      : `${argument} has a value at ${inside} that cannot be sent to another thread; pass a function or an object that must stay in this thread as a separate argument, wrapped in proxy()`,
    { field: `args[${index}]${inside}`, cause: error },
  )
}

function closed(): WalrusError {
  return new WalrusError('ACTOR_STOPPED', 'the connection to the remote object is closed; create another one')
}
