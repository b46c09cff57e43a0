// Answers the console's HTTP requests once they are admitted. The query alone selects the answer, so the console works under any path.
//
//   GET  ?             the page
//   GET  ?file=NAME    its script or its style sheet
//   POST ?call=NAME    an operation. The body is its input, and the answer is lines of JSON: `progress`, then `result` or `error`.

import { readFile } from 'node:fs/promises'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { isIP } from 'node:net'
import { PassThrough, type Readable } from 'node:stream'
import { libraryUrl } from '@walrus-log/actors/internal/runtime/entries.js'
import { encodeError, WalrusError } from '@walrus-log/core'
import { type OperationCall, type OperationName, operationOf, type Perform } from '../operations/table.js'

/** A request, from `node:http` or from a web `Request`. */
export interface IncomingRequest {
  method: string
  url: string
  /** The host's name, and its port if the request gives one. */
  host: string
  header(name: string): string | undefined
  /** Reads the body as JSON. Rejects with `INVALID_ARGUMENT`. */
  input(): Promise<unknown>
}

/** An admitted request. */
export interface AdmittedRequest {
  request: IncomingRequest
  isReadOnly: boolean
  isCommand: boolean
  /** Aborts when the response has closed. */
  signal: AbortSignal
}

/** A response that has yet to be sent, by `send` or by a framework. */
export interface Answer {
  status: number
  headers: Record<string, string>
  body: string | Buffer | Readable
}

/** The settings that the server passes to the page. */
export interface PageSettings {
  title: string
  isReadOnly: boolean
}

/** A browser sends a custom header to another origin only after a preflight, which the console never approves. */
const CALL_HEADER = 'x-walrus-console'
const BODY_BYTES_MAX = 1024 * 1024
const PROGRESS_MS = 200
/** The limit on concurrent searches. It is low, because each search uses one thread per core. */
const SEARCHES_MAX = 2

const HEADERS = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
  'cache-control': 'no-store',
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
}

const LINES_HEADERS = {
  ...HEADERS,
  'content-type': 'application/x-ndjson',
  // `no-transform` and `x-accel-buffering` stop compression middleware and nginx from buffering the progress.
  'cache-control': 'no-store, no-transform',
  'x-accel-buffering': 'no',
}

const FILES = new Map([
  ['page.js', { type: 'text/javascript', url: libraryUrl('page.js') }],
  ['page.css', { type: 'text/css', url: libraryUrl('page.css') }],
])

const ICON =
  "data:image/svg+xml,%3Csvg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'%3E%3Crect width='16' height='16' rx='4' fill='%230d7c86'/%3E%3Cpath d='M5.5 5v7M10.5 5v7' stroke='white' stroke-width='2' stroke-linecap='round'/%3E%3C/svg%3E"

/** The settings are percent-encoded, so they cannot break out of the attribute. */
const pageOf = (settings: PageSettings): string => `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Walrus</title>
<link rel="icon" href="${ICON}">
<link rel="stylesheet" href="?file=page.css">
<script type="module" src="?file=page.js"></script>
<body data-settings="${encodeURIComponent(JSON.stringify(settings))}"><noscript>The console needs JavaScript.</noscript></body>
</html>
`

export class Responder {
  readonly #perform: Perform
  readonly #title: string
  #searches = 0

  constructor(perform: Perform, title: string) {
    this.#perform = perform
    this.#title = title
  }

  /** Never rejects. */
  async answer(exchange: AdmittedRequest): Promise<Answer> {
    const { request, isReadOnly } = exchange
    try {
      const query = new URLSearchParams(/\?(.*)$/s.exec(request.url)?.[1])
      const [call, name] = [query.get('call'), query.get('file')]
      if (call !== null) return await this.#call(call, exchange)
      if (request.method !== 'GET' && request.method !== 'HEAD') return refusal(405, 'Only GET is allowed here.')
      if (name === null) return answerOf(200, 'text/html', pageOf({ title: this.#title, isReadOnly }))
      const file = FILES.get(name)
      if (file === undefined) return refusal(404, 'The console has no such file.')
      return answerOf(200, file.type, await readFile(file.url))
    } catch (error) {
      return refusal(500, `The console failed: ${encodeError(error).message}`)
    }
  }

  /** Resolves at the first progress, to a stream of lines, or else when the operation ends. */
  async #call(name: string, exchange: AdmittedRequest): Promise<Answer> {
    const { request, signal } = exchange
    if (request.method !== 'POST') return refusal(405, 'An operation is called with POST.')
    if (request.header(CALL_HEADER) === undefined || !isSameOrigin(request))
      return refusal(403, "Only the console's own page may call it. Behind a proxy, pass the Host header on.")
    return new Promise((resolve, reject) => {
      let lines: PassThrough | undefined
      let reportedMs = Number.NEGATIVE_INFINITY
      const progress = (value: unknown, isKept = false): void => {
        if (signal.aborted || lines?.writable === false) return
        if (!isKept && (performance.now() - reportedMs < PROGRESS_MS || lines?.writableNeedDrain)) return
        reportedMs = performance.now()
        lines ??= new PassThrough()
        lines.write(line({ progress: value }))
        resolve({ status: 200, headers: LINES_HEADERS, body: lines })
      }
      const end = (status: number, message: object): void => {
        if (lines === undefined) resolve({ status, headers: LINES_HEADERS, body: Buffer.from(line(message)) })
        else if (lines.writable) lines.end(line(message))
      }
      this.#run(name, exchange, progress)
        .then((result) => end(200, { result }))
        .catch((error) => {
          const { name, message, code, details } = encodeError(error)
          end(STATUS_OF[code ?? ''] ?? 500, { error: { name, message, code, details } })
        })
        .catch((error) => {
          lines?.end()
          reject(error)
        })
    })
  }

  async #run(name: string, exchange: AdmittedRequest, progress: OperationCall['progress']): Promise<unknown> {
    const { isAction, isForCommands } = operationOf(name)
    if (isAction && exchange.isReadOnly)
      throw new WalrusError('READ_ONLY', 'this console is read-only; use one without readOnly')
    if (isForCommands && !exchange.isCommand)
      throw new WalrusError('FORBIDDEN', 'the page cannot do this; use the walrus command')
    // Read the input first, so that a request that never ends does not count as a search.
    const input = await exchange.request.input()
    const isSearch = name === 'search' || name === 'find'
    try {
      if (isSearch && ++this.#searches > SEARCHES_MAX)
        throw new WalrusError('RESOURCE_EXHAUSTED', `${SEARCHES_MAX} searches are running; wait for one, or cancel it`)
      return await this.#perform(name as OperationName, input, { signal: exchange.signal, progress })
    } finally {
      if (isSearch) this.#searches--
    }
  }
}

/** Escapes U+2028 and U+2029, which `readline` treats as line ends. */
const line = (message: object): string =>
  `${JSON.stringify(message).replaceAll('\u2028', '\\u2028').replaceAll('\u2029', '\\u2029')}\n`

const STATUS_OF: Record<string, number> = {
  ...{
    INVALID_ARGUMENT: 400,
    READ_ONLY: 403,
    FORBIDDEN: 403,
    UNKNOWN_MESSAGE: 404,
    UNKNOWN_TOPIC: 404,
    UNKNOWN_GROUP: 404,
  },
  ...{ OFFSET_OUT_OF_RANGE: 404, GROUP_ACTIVE: 409, LOCKED: 409, RESOURCE_EXHAUSTED: 429 },
}

/** `parsed` returns the request's body, if a framework has already read it. */
export const incomingOf = (request: IncomingMessage, parsed?: () => unknown): IncomingRequest => ({
  method: request.method ?? '',
  url: request.url ?? '',
  // HTTP/2 names the host in `:authority`.
  host: String(request.headers[':authority'] ?? request.headers.host ?? ''),
  header: (name) => request.headers[name]?.toString(),
  input: () => inputOf(request, parsed?.()),
})

async function inputOf(request: IncomingMessage, body: unknown): Promise<unknown> {
  if (!request.readableEnded) return readBody(request.iterator({ destroyOnReturn: false }))
  if (body !== undefined) return Buffer.isBuffer(body) || typeof body === 'string' ? parse(body) : body
  const message = 'a body parser has read the request and not set request.body; mount the console before that parser'
  throw new WalrusError('INVALID_ARGUMENT', message)
}

export async function readBody(body: AsyncIterable<Uint8Array> | Iterable<Uint8Array>): Promise<unknown> {
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of body) {
    bytes += chunk.length
    if (bytes > BODY_BYTES_MAX)
      throw new WalrusError('INVALID_ARGUMENT', `the request is larger than ${BODY_BYTES_MAX} bytes; send less`)
    chunks.push(chunk)
  }
  return parse(Buffer.concat(chunks))
}

function parse(body: Buffer | string): unknown {
  try {
    return JSON.parse(body.toString())
  } catch {
    throw new WalrusError('INVALID_ARGUMENT', "the request is not JSON; send the operation's input as an object")
  }
}

/** Prefers `Sec-Fetch-Site`, which also works behind a proxy that rewrites `Host`. A request with neither header is not from a browser. */
function isSameOrigin(request: IncomingRequest): boolean {
  const [origin, site] = [request.header('origin'), request.header('sec-fetch-site')]
  if (site !== undefined) return site === 'same-origin'
  if (origin === undefined) return true
  if (!URL.canParse(origin)) return false
  const { hostname, port, protocol } = new URL(origin)
  // nginx's usual `Host $host` drops the port. A page on another port of that host still cannot send `CALL_HEADER`.
  return [hostname, `${hostname}:${port || (protocol === 'https:' ? 443 : 80)}`].includes(request.host.toLowerCase())
}

/** Prevents DNS rebinding, which needs a host name that an attacker controls. Any port is allowed, because a tunnel uses its own. */
export function isKnownHost(request: IncomingRequest, allowed: readonly string[]): boolean {
  const [, bracketed, plain] = /^(?:\[([^\]]+)\]|([^:]+))(?::\d+)?$/.exec(request.host.toLowerCase()) ?? []
  const name = bracketed ?? plain ?? ''
  return name === 'localhost' || isIP(name) !== 0 || allowed.some((known) => known.toLowerCase() === name)
}

export const answerOf = (status: number, type: string, body: string | Buffer): Answer => ({
  status,
  headers: { ...HEADERS, 'content-type': `${type}; charset=utf-8` },
  body,
})

/** A refusal that logging in would not cure. The page recognizes it by `CALL_HEADER`, and shows its reason. */
export function refusal(status: number, reason: string): Answer {
  const answer = answerOf(status, 'text/plain', `${reason}\n`)
  answer.headers[CALL_HEADER] = '1'
  return answer
}

export const UNKNOWN_HOST = refusal(
  403,
  'The console does not answer to this host name. Add it to allowedHosts, or to --allow-host.',
)

/** Returns a signal that aborts when the response closes. Also ignores its errors, which would otherwise end the process. */
export function watchResponse(request: IncomingMessage, response: ServerResponse): AbortSignal {
  const closed = new AbortController()
  response.on('error', () => {}).once('close', () => closed.abort())
  if (request.socket?.destroyed) closed.abort()
  return closed.signal
}

export function send(response: ServerResponse, { status, headers, body }: Answer): void {
  response.writeHead(status, headers)
  if (typeof body === 'string' || Buffer.isBuffer(body)) response.end(body)
  else body.pipe(response)
}
