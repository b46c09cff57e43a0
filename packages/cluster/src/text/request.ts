import { isUtf8 } from 'node:buffer'

export type Request =
  | { operation: 'PUT'; topic: string; payload: Uint8Array }
  | { operation: 'FETCH'; topic: string; segment: number; offset: number }
  | { operation: 'REGISTER' | 'GET' | 'STATE'; topic: string }
  | { operation: 'METRICS' }

export interface AuthRequest {
  operation: 'AUTH'
  token: string
}

const SPACE = 0x20

/** Returns the request, or the reason why it is invalid. The first two spaces are separators; all others belong to the payload. */
export function parseRequest(body: Buffer): Request | AuthRequest | string {
  if (!isUtf8(body)) return 'invalid utf-8'
  const end = endOfText(body)
  const operationEnd = endOfWord(body, 0, end)
  const operation = body.toString('latin1', 0, operationEnd)
  if (operation === 'METRICS') return { operation }
  if (operation === 'AUTH') return { operation, token: body.toString('latin1', operationEnd + 1, end) }
  if (!isOfTopic(operation)) return 'unknown command'
  const topicEnd = endOfWord(body, operationEnd + 1, end)
  if (topicEnd <= operationEnd + 1) return `${operation} requires a topic`
  const topic = body.toString('utf8', operationEnd + 1, topicEnd)
  if (operation === 'PUT') {
    if (topicEnd === end) return 'PUT requires a payload'
    return { operation, topic, payload: body.subarray(topicEnd + 1, end) }
  }
  if (operation === 'FETCH') {
    const [, segment, offset] = /^(\d{1,15}) (\d{1,15})$/.exec(body.toString('latin1', topicEnd + 1, end)) ?? []
    if (segment === undefined) return 'FETCH requires a segment and an offset'
    return { operation, topic, segment: Number(segment), offset: Number(offset) }
  }
  return { operation, topic }
}

function isOfTopic(operation: string): operation is Exclude<Request['operation'], 'METRICS'> {
  return ['PUT', 'GET', 'REGISTER', 'STATE', 'FETCH'].includes(operation)
}

function endOfWord(body: Buffer, start: number, end: number): number {
  let at = start
  while (at < end && body[at] !== SPACE) at++
  return at
}

/** The end of the text without trailing Unicode White_Space. `trimEnd` differs from the protocol: it drops U+FEFF and keeps U+0085. */
function endOfText(body: Buffer): number {
  let end = body.length
  for (;;) {
    const last = body[end - 1]
    if (last === SPACE || (last >= 0x09 && last <= 0x0d)) end -= 1
    else if (last >= 0x80 && isWhiteSpace(body.toString('utf8', end - 2, end))) end -= 2
    else if (last >= 0x80 && isWhiteSpace(body.toString('utf8', end - 3, end))) end -= 3
    else return end
  }
}

function isWhiteSpace(text: string): boolean {
  return /^\p{White_Space}$/u.test(text)
}
