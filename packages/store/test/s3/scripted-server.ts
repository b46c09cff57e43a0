import { once } from 'node:events'
import { createServer, type IncomingMessage, type OutgoingHttpHeaders, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { onTestFinished } from 'vitest'

export type Reply = (response: ServerResponse) => void

export const KEYS = { accessKeyId: 'made-up-id', secretAccessKey: 'made-up-secret', sessionToken: 'made-up-token' }

export const reply =
  (status: number, body = '', headers: OutgoingHttpHeaders = {}): Reply =>
  (response) =>
    void response.writeHead(status, { 'Content-Length': Buffer.byteLength(body), ...headers }).end(body)

export const refusal = (status: number, code: string, headers?: OutgoingHttpHeaders, message = 'No.'): Reply =>
  reply(status, `<?xml version="1.0"?><Error><Code>${code}</Code><Message>${message}</Message></Error>`, headers)

/** Answers each request with the next reply, and repeats the last one. Closes when the test ends. */
export async function scriptedServer(...replies: Reply[]) {
  const seen: (Pick<IncomingMessage, 'url' | 'headers' | 'socket'> & { body: string })[] = []
  const server = createServer((request, response) => {
    const chunks: Buffer[] = []
    request.on('data', (chunk) => chunks.push(chunk))
    request.on('end', () => {
      const { url, headers, socket } = request
      seen.push({ url, headers, socket, body: Buffer.concat(chunks).toString() })
      replies[Math.min(seen.length, replies.length) - 1](response)
    })
  })
  server.keepAliveTimeout = 0
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  return { seen, endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }
}
