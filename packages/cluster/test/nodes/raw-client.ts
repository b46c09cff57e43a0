import { connect, type Socket } from 'node:net'
import type { AnswerMessage } from '@walrus-log/core'
import { thisMachine } from '#cluster/machine.js'
import { encodeMessage, MessageReader, OPENING } from '#cluster/net/wire/binary-protocol.js'
import { type RefusalMessage, type Route, type RouteMessage, VERSIONS } from '#cluster/net/wire/messages.js'
import { frame } from '../support/text-connection.js'

/** A node's local port, and the credentials with which to connect to it. */
export interface Visit {
  port: number
  /** The key for a data thread's port. */
  key?: string
  /** Omit for a connection without TLS. */
  caKey?: string | undefined
  token?: string | undefined
}

export interface Reply {
  /** 'done', or the error's code. */
  outcome: string
  /** The answer, or the error's message. */
  value?: unknown
  route?: Route | null | undefined
}

async function exchange(
  { port, caKey }: Visit,
  bytes: Buffer[],
  onData: (chunk: Buffer) => Reply | undefined,
): Promise<Reply> {
  const tcp = connect({ host: '127.0.0.1', port, noDelay: true })
  try {
    return await new Promise<Reply>((resolve) => {
      const use = (socket: Socket): void => {
        socket.on('error', () => {}).on('close', () => resolve({ outcome: 'closed' }))
        socket.on('data', (chunk: Buffer) => {
          const reply = onData(chunk)
          if (reply !== undefined) resolve(reply)
        })
        socket.write(Buffer.concat(bytes))
      }
      if (caKey === undefined) return use(tcp)
      thisMachine.tls.connect(tcp, { caKey }, (result) =>
        result.failure === undefined ? use(result.socket) : resolve({ outcome: result.reason }),
      )
    })
  } finally {
    tcp.destroy()
  }
}

const codeOf = (text: string): string => /[A-Z][A-Z_]{5,}/.exec(text)?.[0] ?? text

/** Makes one call on a new connection. Unlike a real client, it sends the call without waiting to be admitted. */
export function rawCall(visit: Visit, name: string, args: readonly unknown[]): Promise<Reply> {
  const { key, token } = visit
  const hello = { ...VERSIONS, node: 0, generation: 0, disk: '', cluster: '', wantsRoutes: true, key, token }
  const reader = new MessageReader(false)
  let route: Reply['route']
  const call = { to: 'answerer', call: ['call', 1, name, args] }
  return exchange(visit, [OPENING, encodeMessage(hello), encodeMessage(call)], (chunk) => {
    for (const message of reader.add(chunk) as Partial<RefusalMessage & RouteMessage & { answer: AnswerMessage }>[]) {
      if (message.refused !== undefined) return { outcome: message.code ?? message.refused, value: message.refused }
      route ??= message.route
      if (message.answer === undefined) continue
      const isMany = name === 'appendMany' && message.answer[0] === 'answer'
      const [kind, , value] = isMany ? (message.answer[2] as AnswerMessage[])[0] : message.answer
      if (kind === 'answer') return { outcome: 'done', value, route }
      const error = value as { code: string; message: string }
      return { outcome: error.code, value: error.message, route }
    }
    return undefined
  })
}

/** Sends one text protocol request, directly after `AUTH` if there is a token. */
export function rawText(visit: Visit, request: string): Promise<Reply> {
  const requests = visit.token === undefined ? [request] : [`AUTH ${visit.token}`, request]
  let bytes = Buffer.alloc(0)
  let answers = 0
  return exchange(
    visit,
    requests.map((text) => frame(text)),
    (chunk) => {
      bytes = Buffer.concat([bytes, chunk])
      while (bytes.length >= 4 && bytes.length >= 4 + bytes.readUInt32LE()) {
        const value = bytes.toString('utf8', 4, 4 + bytes.readUInt32LE())
        bytes = bytes.subarray(4 + bytes.readUInt32LE())
        if (value.startsWith('ERR')) return { outcome: codeOf(value), value }
        if (++answers === requests.length) return { outcome: 'done', value }
      }
      return undefined
    },
  )
}
