import { once } from 'node:events'
import { type IncomingHttpHeaders, type OutgoingHttpHeaders, request } from 'node:http'
import { text } from 'node:stream/consumers'

export interface Answer {
  status: number
  headers: IncomingHttpHeaders
  body: string
}

/** Unlike `fetch`, sends the headers exactly as given, including `Host`. */
export async function send(
  url: string,
  { method = 'GET', headers = {}, body }: { method?: string; headers?: OutgoingHttpHeaders; body?: string } = {},
): Promise<Answer> {
  // A server that rejects a body may close the connection before the body is fully sent.
  const sent = request(url, { method, headers, agent: false }).on('error', () => {})
  const [response] = await once(sent.end(body), 'response')
  return { status: response.statusCode, headers: response.headers, body: await text(response) }
}

export const CALL_HEADERS = { 'x-walrus-console': '1', 'content-type': 'application/json' }

/** Calls an operation as the page does. Resolves to the status, and the `result` or `error` of the last line. */
export async function call(url: string, name: string, input: unknown = {}, headers: OutgoingHttpHeaders = {}) {
  const answer = await send(`${url}?call=${name}`, {
    method: 'POST',
    headers: { ...CALL_HEADERS, ...headers },
    body: JSON.stringify(input),
  })
  const isLines = answer.headers['content-type'] === 'application/x-ndjson'
  return { status: answer.status, ...(isLines && JSON.parse(answer.body.trimEnd().split('\n').at(-1)!)) }
}
