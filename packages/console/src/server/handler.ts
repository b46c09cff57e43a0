// Mounts the console in an application's own HTTP server.

import type { IncomingMessage, ServerResponse } from 'node:http'
import { finished } from 'node:stream/promises'
import { setTimeout } from 'node:timers/promises'
import type { Walrus } from '@walrus-log/actors'
import { encodeError, processWarning } from '@walrus-log/core'
import { performOn } from '../operations/table.js'
import { type Answer, answerOf, isKnownHost, Responder, send, UNKNOWN_HOST, watchResponse } from './respond.js'

/** Options of `consoleHandler`. `Request` and `Response` are your framework's types. */
export type ConsoleHandlerOptions<Request = IncomingMessage, Response = ServerResponse> = {
  /**
   * Called for every request. Return `true` to admit the request, or `'readOnly'` to admit it with actions disabled. Any other result
   * causes a 403, unless the function sends its own response, such as a redirect to a login page. That response must begin within three
   * seconds of the result. A function that declares only `request` is not waited for.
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

/** A handler for `node:http`, Express, Nest, Fastify or Koa. It answers every request, and never rejects. */
export type ConsoleHandler = (request: object, response: object) => Promise<void>

/** How long a response of `authorize` may take to begin. It may wait for a template or a session store, which the console cannot see. */
const OWN_RESPONSE_MS = 3000

const NOT_AUTHORIZED = answerOf(403, 'text/plain', 'Not authorized.\n')

/** One request in the terms of its framework. */
interface Mount {
  request: IncomingMessage
  response: ServerResponse
  /** The second argument of `authorize`. */
  reply: object
  /** The request's body, if the framework has parsed it. */
  body(): unknown
  /** Whether the framework will send a response that `authorize` has prepared, once the handler returns. */
  isPrepared?(): boolean
  answer(answer: Answer): void | Promise<void>
  /** Like `answer`, but a response of `authorize` may still follow. */
  refuse(answer: Answer): void
}

/** Implements `consoleHandler`, which has already checked the options, and which catches any rejection. */
export function handlerOf<Request extends object, Response extends object>(
  walrus: Walrus,
  { authorize, readOnly = false, allowedHosts, title }: ConsoleHandlerOptions<Request, Response>,
): ConsoleHandler {
  const responder = new Responder(performOn(walrus), title ?? walrus.directory)
  return async (first, second) => {
    const mount = mountOf(first, second)
    const { request, response } = mount
    const signal = watchResponse(request, response)
    if (allowedHosts !== undefined && !isKnownHost(request, allowedHosts)) return mount.refuse(UNKNOWN_HOST)
    const statusBefore = response.statusCode
    let verdict: unknown
    try {
      verdict = await authorize(first as Request, mount.reply as Response)
    } catch (error) {
      // Emit the error as a warning instead of sending it, because its message must not reach an unauthenticated visitor.
      const { name, message } = encodeError(error)
      processWarning(`the console's authorize function threw: ${name}: ${message}`, 'WALRUS_CONSOLE')
      return mount.refuse(NOT_AUTHORIZED)
    }
    if (response.headersSent || signal.aborted) return
    if (verdict !== true && verdict !== 'readOnly') {
      if (mount.isPrepared?.()) return
      if (authorize.length !== 1 || response.statusCode !== statusBefore)
        await setTimeout(OWN_RESPONSE_MS, undefined, { signal }).catch(() => {})
      return mount.refuse(NOT_AUTHORIZED)
    }
    const isReadOnly = readOnly || walrus.isReadOnly || verdict === 'readOnly'
    await mount.answer(await responder.answer({ request, signal, isReadOnly, isCommand: false, body: mount.body() }))
  }
}

function mountOf(first: object, second: object): Mount {
  if (typeof second === 'function') return koaMount(first as KoaContext)
  if ('hijack' in second) return fastifyMount(first as FastifyRequest, second as FastifyReply)
  const [request, response] = [first as IncomingMessage & { body?: unknown }, second as ServerResponse]
  const answer = (answer: Answer): void => sendFirst(response, answer)
  return { request, response, reply: response, body: () => request.body, answer, refuse: answer }
}

/**
 * Sends the answer, unless another response has begun. A response that begins later is discarded: its headers would otherwise throw, in a
 * callback where nothing catches the error.
 */
function sendFirst(response: ServerResponse, answer: Answer): void {
  if (response.headersSent) return
  send(response, answer)
  if (!response.headersSent) return
  for (const name of ['setHeader', 'setHeaders', 'appendHeader', 'removeHeader', 'writeHead'])
    Reflect.set(response, name, () => response)
}

interface FastifyRequest {
  raw: IncomingMessage
  body?: unknown
}

interface FastifyReply {
  raw: ServerResponse
  sent: boolean
  hijack(): unknown
  getHeaders(): Answer['headers']
  code(status: number): FastifyReply
  headers(headers: Answer['headers']): FastifyReply
  send(body: Answer['body']): unknown
}

function fastifyMount(request: FastifyRequest, reply: FastifyReply): Mount {
  const refuse = (answer: Answer): void => {
    reply.hijack()
    sendFirst(reply.raw, { ...answer, headers: { ...reply.getHeaders(), ...answer.headers } })
  }
  /** Goes through Fastify, because its `onSend` hooks renew sessions and set cookies. */
  const answer = async (answer: Answer): Promise<void> => {
    if (reply.sent || reply.raw.headersSent) return refuse(answer)
    reply.code(answer.status).headers(answer.headers).send(answer.body)
    // Fastify would send a second response if the handler resolved while those hooks are running.
    await finished(reply.raw).catch(() => {})
  }
  return { request: request.raw, response: reply.raw, reply, body: () => request.body, answer, refuse }
}

interface KoaContext {
  req: IncomingMessage
  res: ServerResponse
  request: { body?: unknown }
  response: object
  status: number
  body: unknown
  set(headers: Answer['headers']): void
}

/** Koa calls its middleware with a context and `next`, and sends the context's response afterwards. */
function koaMount(context: KoaContext): Mount {
  const before = { status: context.status, body: context.body }
  const answer = ({ status, headers, body }: Answer): void => {
    context.status = status
    context.set(headers)
    context.body = body
  }
  return {
    request: context.req,
    response: context.res,
    reply: context.response,
    body: () => context.request.body,
    isPrepared: () => context.status !== before.status || context.body !== before.body,
    answer,
    refuse: answer,
  }
}
