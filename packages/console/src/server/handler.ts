// Mounts the console in an application's own HTTP server.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Walrus } from '@walrus-log/actors'
import { processWarning } from '@walrus-log/core'
import { performOn } from '../operations/table.js'
import { isKnownHost, Responder, refuse, UNKNOWN_HOST } from './respond.js'

/** Options of `consoleHandler`. `Request` and `Response` are your framework's types. */
export type ConsoleHandlerOptions<Request = IncomingMessage, Response = ServerResponse> = {
  /**
   * Called for every request. Return `true` to admit the request, or `'readOnly'` to admit it with actions disabled. Any other result
   * causes a 403, unless the function has sent its own response, such as a redirect to a login page.
   */
  authorize: (request: Request, response: Response) => Verdict | Promise<Verdict>
  /** Disables all actions. Default: false. */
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

/** Implements `consoleHandler`, which has already checked the options. */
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
      // Emit the error as a warning instead of sending it, because its message must not reach an unauthenticated visitor.
      processWarning(`the console's authorize function threw: ${String(error)}`, 'WALRUS_CONSOLE')
    }
    if (response.headersSent) return
    reply.hijack?.()
    if (verdict !== true && verdict !== 'readOnly')
      return refuse(response, 403, isWelcome ? 'Not authorized.' : UNKNOWN_HOST)
    const isReadOnly = readOnly || walrus.isReadOnly || verdict === 'readOnly'
    await responder.respond(request, response, { isReadOnly, isCommand: false }, wrapped.body)
  }
}
