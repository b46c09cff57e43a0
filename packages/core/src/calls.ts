import { decodeError, type EncodedError, encodeError } from './error-codec.js'
import { withCode } from './errors.js'
import { OpenRequests } from './open-requests.js'
import { isPromise } from './realms.js'

/** A numbered request to run a method elsewhere. */
export type CallMessage = readonly ['call', id: number, name: string, args: readonly unknown[]]

/** What became of the call of that number. */
export type AnswerMessage =
  | readonly ['answer', id: number, value: unknown]
  | readonly ['failure', id: number, error: EncodedError]

/** Methods that another thread, process or host answers: one table for each pair of them, imported by both. */
export type CallTable<Table> = { [Name in keyof Table]: (...args: never[]) => unknown }

/** What a call of a method resolves to. */
export type AnswerOf<Table extends CallTable<Table>, Name extends keyof Table> = Awaited<ReturnType<Table[Name]>>

/** The same methods as the caller sees them. */
export type Remote<Table extends CallTable<Table>> = {
  [Name in keyof Table]: (...args: Parameters<Table[Name]>) => Promise<AnswerOf<Table, Name>>
}

interface Open<To> {
  to: To
  call: CallMessage
}

/**
 * Calls of others' methods, whatever carries them there. Pass each answer to `receive`. A caller that learns
 * that a callee is gone rejects what that one was asked, or asks its successor with `repeat`.
 */
export class Calls<Table extends CallTable<Table>, To = void> {
  readonly #send: (to: To, call: CallMessage) => void
  readonly #open = new OpenRequests<unknown, Open<To>>()

  constructor(send: (to: To, call: CallMessage) => void) {
    this.#send = send
  }

  /** Calls without an answer yet. */
  get count(): number {
    return this.#open.count
  }

  /** Rejects with the other side's own error, or with that of `send`. */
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

  /** Calls that are open now. */
  get open(): CallMessage[] {
    return this.#open.entries().map(([, { call }]) => call)
  }

  /** The callee of these calls is gone. */
  rejectAll(error: unknown, isOver: (to: To) => boolean = () => true): void {
    this.#open.rejectAll(error, ({ to }) => isOver(to))
  }
}

/** An object whose methods are calls by `ask`. */
export function remoteOf<Table extends CallTable<Table>>(
  ask: (name: keyof Table & string, args: never) => Promise<unknown>,
): Remote<Table> {
  return new Proxy({} as Remote<Table>, {
    // Awaiting the object looks for a `then`.
    get: (_target, name) =>
      typeof name === 'string' && name !== 'then'
        ? (...args: unknown[]) => ask(name as keyof Table & string, args as never)
        : undefined,
  })
}

/** Runs the method that a call names, and sends what becomes of it: at once where the method returns no promise. */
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
