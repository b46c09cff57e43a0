// Answers the console's HTTP requests once they are admitted. The query alone selects the answer, so the console works under any path.
//
//   GET  ?             the page
//   GET  ?file=NAME    its script or its style sheet
//   POST ?call=NAME    an operation. The body is its input, and the answer is lines of JSON: `progress`, then `result` or `error`.

import { readFile } from 'node:fs/promises'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { isIP } from 'node:net'
import { encodeError, WalrusError } from '@walrus-log/core'
import { type OperationName, operationOf, type Perform } from '../operations/table.js'

/** What a request may do. */
export interface Access {
  isReadOnly: boolean
  isCommand: boolean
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

const FILES = new Map([
  ['page.js', { type: 'text/javascript', url: new URL('../bundle/page.js', import.meta.url) }],
  ['page.css', { type: 'text/css', url: new URL('../bundle/page.css', import.meta.url) }],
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

  /** `body` is the request body, if a framework has already parsed it. Never rejects. */
  async respond(request: IncomingMessage, response: ServerResponse, access: Access, body?: unknown): Promise<void> {
    try {
      const query = new URLSearchParams(/\?(.*)$/s.exec(request.url ?? '')?.[1])
      const [call, name] = [query.get('call'), query.get('file')]
      if (call !== null) return await this.#call(request, response, access, call, body)
      if (request.method !== 'GET' && request.method !== 'HEAD')
        return refuse(response, 405, 'Only GET is allowed here.')
      if (name === null)
        return send(response, 200, 'text/html', pageOf({ title: this.#title, isReadOnly: access.isReadOnly }))
      const file = FILES.get(name)
      if (file === undefined) return refuse(response, 404, 'The console has no such file.')
      send(response, 200, file.type, await readFile(file.url))
    } catch (error) {
      if (response.headersSent) response.destroy()
      else refuse(response, 500, `The console failed: ${(error as Error).message}`)
    }
  }

  async #call(
    request: IncomingMessage,
    response: ServerResponse,
    access: Access,
    name: string,
    body: unknown,
  ): Promise<void> {
    if (request.method !== 'POST') return refuse(response, 405, 'An operation is called with POST.')
    if (request.headers[CALL_HEADER] === undefined || !isSameOrigin(request))
      return refuse(response, 403, "Only the console's own page may call it. Behind a proxy, pass the Host header on.")
    const gone = new AbortController()
    response.once('close', () => gone.abort())
    const begin = (status: number): void => {
      // `no-transform` and `x-accel-buffering` stop compression middleware and nginx from buffering the progress.
      const unbuffered = { 'cache-control': 'no-store, no-transform', 'x-accel-buffering': 'no' }
      if (!response.headersSent)
        response.writeHead(status, { ...HEADERS, ...unbuffered, 'content-type': 'application/x-ndjson' })
    }
    let reportedMs = Number.NEGATIVE_INFINITY
    const progress = (value: unknown, isKept = false): void => {
      if (!isKept && (performance.now() - reportedMs < PROGRESS_MS || response.writableNeedDrain)) return
      reportedMs = performance.now()
      begin(200)
      response.write(line({ progress: value }))
    }
    const isSearch = name === 'search' || name === 'find'
    try {
      if (isSearch && ++this.#searches > SEARCHES_MAX)
        throw new WalrusError('RESOURCE_EXHAUSTED', `${SEARCHES_MAX} searches are running; wait for one, or cancel it`)
      const { isAction, isForCommands } = operationOf(name)
      if (isAction && access.isReadOnly)
        throw new WalrusError('READ_ONLY', 'this console is read-only; use one without readOnly')
      if (isForCommands && !access.isCommand)
        throw new WalrusError('FORBIDDEN', 'the page cannot do this; use the walrus command')
      const input = request.readableEnded
        ? Buffer.isBuffer(body) || typeof body === 'string'
          ? parse(body)
          : body
        : await readBody(request)
      const result = await this.#perform(name as OperationName, input, { signal: gone.signal, progress })
      begin(200)
      response.end(line({ result }))
    } catch (error) {
      const { name, message, code, details } = encodeError(error)
      begin(STATUS_OF[code ?? ''] ?? 500)
      response.end(line({ error: { name, message, code, details } }))
    } finally {
      if (isSearch) this.#searches--
    }
  }
}

/** Escapes U+2028 and U+2029, which `readline` treats as line ends since Node 24. */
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

async function readBody(request: IncomingMessage): Promise<unknown> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of request.iterator({ destroyOnReturn: false })) {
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
function isSameOrigin({ headers: { origin, host, 'sec-fetch-site': site } }: IncomingMessage): boolean {
  if (site !== undefined) return site === 'same-origin'
  return origin === undefined || (URL.canParse(origin) && new URL(origin).host === host)
}

/** Prevents DNS rebinding, which needs a host name that an attacker controls. Any port is allowed, because a tunnel uses its own. */
export function isKnownHost({ headers: { host = '' } }: IncomingMessage, allowed: readonly string[]): boolean {
  const [, bracketed, plain] = /^(?:\[([^\]]+)\]|([^:]+))(?::\d+)?$/.exec(host.toLowerCase()) ?? []
  const name = bracketed ?? plain ?? ''
  return name === 'localhost' || isIP(name) !== 0 || allowed.some((known) => known.toLowerCase() === name)
}

export const UNKNOWN_HOST = 'The console does not answer to this host name. Add it to allowedHosts, or to --allow-host.'

export const refuse = (response: ServerResponse, status: number, reason: string): void =>
  send(response, status, 'text/plain', `${reason}\n`)

function send(response: ServerResponse, status: number, type: string, content: string | Buffer): void {
  response.writeHead(status, { ...HEADERS, 'content-type': `${type}; charset=utf-8` }).end(content)
}
