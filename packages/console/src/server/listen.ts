// Serves the console on its own port. It has two tokens: one in the page's URL, and one that commands read from the log's directory.

import { randomBytes, timingSafeEqual } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { type AddressInfo, isIPv6 } from 'node:net'
import type { Walrus } from '@walrus-log/actors'
import { checkOptions, isLoopback, WalrusError } from '@walrus-log/core'
import type { Decode } from '../decode-types.js'
import { type Perform, performOn } from '../operations/table.js'
import * as z from '../schema.js'
import type { ConsoleOptions, ConsoleServer } from './listen-types.js'
import { announce } from './remote.js'
import { incomingOf, isKnownHost, Responder, refusal, send, UNKNOWN_HOST, watchResponse } from './respond.js'

const consoleOptions = z.strictObject({
  readOnly: z.boolean().default(false),
  allowedHosts: z.array(z.string()).optional().describe('an array of host names'),
  title: z.string().optional(),
  decode: z
    .custom<Decode>((value) => typeof value === 'function')
    .optional()
    .describe('a function'),
  port: z.int().min(0).max(65_535).default(0),
  host: z.string().min(1).default('127.0.0.1').describe('an address'),
  insecure: z.boolean().optional(),
})

/** How often the console checks whether its log has been closed. */
const WATCH_MS = 250

export async function listenConsole(walrus: Walrus, options: ConsoleOptions = {}): Promise<ConsoleServer> {
  if (typeof walrus?.handle !== 'function')
    throw new WalrusError('INVALID_ARGUMENT', 'the console needs a log; pass what Walrus.open resolves to', {
      field: 'walrus',
    })
  const filled = checkOptions(consoleOptions, options)
  // This call throws if the log is already closed.
  walrus.handle()
  const readOnly = filled.readOnly || walrus.isReadOnly
  const { server, commandUrl } = await serveConsole(performOn(walrus, filled.decode), {
    ...filled,
    readOnly,
    title: filled.title ?? walrus.directory,
  })
  let withdraw = async (): Promise<void> => {}
  let closing: Promise<void> | undefined
  const close = (): Promise<void> => {
    clearInterval(watch)
    closing ??= withdraw().then(server.close)
    return closing
  }
  const watch = setInterval(() => {
    try {
      walrus.handle()
    } catch {
      void close()
    }
  }, WATCH_MS).unref()
  try {
    if (!walrus.isReadOnly) withdraw = await announce(walrus.directory, commandUrl, readOnly)
  } catch (error) {
    await close()
    throw error
  }
  return { ...server, close, [Symbol.asyncDispose]: close }
}

/** Starts the server. `walrus console` also calls this, with a `perform` that decides where each operation runs. */
export async function serveConsole(
  perform: Perform,
  options: ConsoleOptions,
): Promise<{ server: Omit<ConsoleServer, typeof Symbol.asyncDispose>; commandUrl: string }> {
  const { port, host, insecure, readOnly, allowedHosts = [], title = '' } = checkOptions(consoleOptions, options)
  if (!isLoopback(host) && !insecure) {
    const message = `--host (host) is ${host}, where the console's token and the records would cross the network unencrypted; reach it through a tunnel, or accept that with --insecure (insecure)`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'host' })
  }
  const [pageToken, commandToken] = [newToken(), newToken()]
  const responder = new Responder(perform, title)
  const server = createServer((message, response) => {
    const request = incomingOf(message)
    if (!isKnownHost(request, [...allowedHosts, host])) return send(response, UNKNOWN_HOST)
    const given = Buffer.from(/^\/([\w-]*)/.exec(request.url)?.[1] ?? '')
    const [isPage, isCommand] = [pageToken, commandToken].map(
      (token) => given.length === token.length && timingSafeEqual(given, Buffer.from(token)),
    )
    if (!isPage && !isCommand)
      return send(
        response,
        refusal(401, 'Open the full URL that the console printed. Its token changes at each start.'),
      )
    void responder
      .answer({ request, signal: watchResponse(message, response), isReadOnly: readOnly, isCommand })
      .then((answer) => send(response, answer))
      .catch(() => response.destroy())
  })
  try {
    // Without `exclusive`, the workers of `node:cluster` would share one port, and get each other's requests.
    await once(server.listen({ port, host, exclusive: true }), 'listening')
  } catch (cause) {
    const message = `the console cannot listen on port ${port} of ${host} (${(cause as Error).message}); choose another port or address`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'port', cause })
  }
  // A failed accept, as when file descriptors run out, must not crash the application.
  server.on('error', () => {})
  const bound = server.address() as AddressInfo
  const address = { '0.0.0.0': '127.0.0.1', '::': '::1' }[bound.address] ?? bound.address
  const origin = `http://${isIPv6(address) ? `[${address}]` : address}:${bound.port}`
  const close = (): Promise<void> =>
    new Promise((resolve) => {
      server.close(() => resolve())
      server.closeAllConnections()
    })
  return {
    server: { url: `${origin}/${pageToken}/`, port: bound.port, close },
    commandUrl: `${origin}/${commandToken}/`,
  }
}

const newToken = (): string => randomBytes(24).toString('base64url')
