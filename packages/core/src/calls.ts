import { decodeError, type EncodedError, encodeError } from './error-codec.js'
import { withCode } from './errors.js'
import { OpenRequests } from './open-requests.js'
import { isPromise } from './realms.js'

/** A request to run a remote method. */
export type CallMessage = readonly ['call', id: number, name: string, args: readonly unknown[]]

/** The response to the call with the same id. */
export type AnswerMessage =
  readonly ['answer', id: number, value: unknown] | readonly ['failure', id: number, error: EncodedError]

/** The methods that another thread, process or host serves. Caller and callee import the same table. */
export type CallTable<Table> = { [Name in keyof Table]: (...args: never[]) => unknown }

/** The resolved result type of a method. */
export type AnswerOf<Table extends CallTable<Table>, Name extends keyof Table> = Awaited<ReturnType<Table[Name]>>

/** The caller's view of a table: every method returns a promise. */
export type Remote<Table extends CallTable<Table>> = {
  [Name in keyof Table]: (...args: Parameters<Table[Name]>) => Promise<AnswerOf<Table, Name>>
}

interface Open<To> {
  to: To
  call: CallMessage
}

/** The client side of remote calls, independent of the transport. Pass each response to `receive`, and call `rejectAll` when a callee is gone. */
export class Calls<Table extends CallTable<Table>, To = void> {
  readonly #send: (to: To, call: CallMessage) => void
  readonly #open = new OpenRequests<unknown, Open<To>>()

  constructor(send: (to: To, call: CallMessage) => void) {
    this.#send = send
  }

  /** The number of calls in flight. */
  get count(): number {
    return this.#open.count
  }

  /** Rejects with the callee's error, or with the error that `send` throws. */
  ask<Name extends keyof Table & string>(
    to: To,
    name: Name,
    ...args: Parameters<Table[Name]>
  ): Promise<AnswerOf<Table, Name>> {
    return this.#open.ask((id) => {
      const call: CallMessage = ['call', id, name, args]
      this.#send(to, call)
      return { to, call }
    }) as Promise<AnswerOf<Table, Name>>
  }

  receive([kind, id, outcome]: AnswerMessage): void {
    if (kind === 'answer') this.#open.resolve(id, outcome)
    else this.#open.reject(id, decodeError(outcome as EncodedError))
  }

  /** The calls in flight. */
  get open(): CallMessage[] {
    return this.#open.entries().map(([, { call }]) => call)
  }

  /** Rejects the calls in flight to the callees that match `isGone`. */
  rejectAll(error: unknown, isGone: (to: To) => boolean = () => true): void {
    this.#open.rejectAll(error, ({ to }) => isGone(to))
  }
}

/** Returns a proxy that forwards each method call to `ask`. */
export function remoteOf<Table extends CallTable<Table>>(
  ask: (name: keyof Table & string, args: never) => Promise<unknown>,
): Remote<Table> {
  return new Proxy({} as Remote<Table>, {
    // `await` probes for `then`, which must not become a remote call.
    get: (_target, name) =>
      typeof name === 'string' && name !== 'then'
        ? (...args: unknown[]) => ask(name as keyof Table & string, args as never)
        : undefined,
  })
}

/** Runs the requested method and sends its result or error. Responds synchronously unless the method returns a promise. */
export function answerCall(
  methods: object,
  [, id, name, args]: CallMessage,
  send: (answer: AnswerMessage) => void,
): void {
  const fail = (error: unknown): void => send(['failure', id, encodeError(withCode(error))])
  const succeed = (value: unknown): void => {
    try {
      send(['answer', id, value])
    } catch (error) {
      fail(error)
    }
  }
  let value: unknown
  try {
    value = (methods as Record<string, (...args: unknown[]) => unknown>)[name](...args)
  } catch (error) {
    return fail(error)
  }
  if (isPromise(value)) value.then(succeed, fail)
  else succeed(value)
}
