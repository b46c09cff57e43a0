// The console as a part of an application's own HTTP server.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Walrus } from '@walrus-log/actors'
import { performOn } from '../operations/table.js'
import { isKnownHost, Responder, refuse, UNKNOWN_HOST } from './respond.js'

/** Options of `consoleHandler`. `Request` and `Response` are your framework's. */
export type ConsoleHandlerOptions<Request = IncomingMessage, Response = ServerResponse> = {
  /**
   * Called for every request. Only `true` admits it, or `'readOnly'` without the actions. Otherwise the answer is 403, unless the function
   * has sent one itself, such as a redirect to a login.
   */
  authorize: (request: Request, response: Response) => Verdict | Promise<Verdict>
  /** Removes every action. Default: false. */
  readOnly?: boolean | undefined
  /** If given, requests for any other host name are refused. IP addresses and `localhost` are always allowed. */
  allowedHosts?: readonly string[] | undefined
  /** Shown at the top of the page. Default: the log's directory. */
  title?: string | undefined
}

type Verdict = boolean | 'readOnly' | undefined

/** A handler for `node:http`, Express, Nest or Fastify. It answers every request, and never rejects. */
export type ConsoleHandler = (request: object, response: object) => Promise<void>

/** Fastify wraps Node's objects. */
interface Wrapped<Raw> {
  raw?: Raw
  body?: unknown
  hijack?(): void
}

/** See `consoleHandler`, which has checked the options. */
export function handlerOf<Request extends object, Response extends object>(
  walrus: Walrus,
  { authorize, readOnly = false, allowedHosts, title }: ConsoleHandlerOptions<Request, Response>,
): ConsoleHandler {
  const responder = new Responder(performOn(walrus), title ?? walrus.directory)
  return async (given, givenResponse) => {
    const [wrapped, reply] = [given as Wrapped<IncomingMessage>, givenResponse as Wrapped<ServerResponse>]
    const isWrapped = typeof reply.hijack === 'function'
    const request = (isWrapped ? wrapped.raw : given) as IncomingMessage
    const response = (isWrapped ? reply.raw : givenResponse) as ServerResponse
    const isWelcome = allowedHosts === undefined || isKnownHost(request, allowedHosts)
    let verdict: unknown
    try {
      verdict = isWelcome && (await authorize(given as Request, givenResponse as Response))
    } catch (error) {
      // Its message is not for a visitor who may be a stranger.
      process.emitWarning(`the console's authorize has failed: ${String(error)}`, { code: 'WALRUS_CONSOLE' })
    }
    if (response.headersSent) return
    reply.hijack?.()
    if (verdict !== true && verdict !== 'readOnly')
      return refuse(response, 403, isWelcome ? 'Not authorized.' : UNKNOWN_HOST)
    const isReadOnly = readOnly || walrus.isReadOnly || verdict === 'readOnly'
    await responder.respond(request, response, { isReadOnly, isCommand: false }, wrapped.body)
  }
}
