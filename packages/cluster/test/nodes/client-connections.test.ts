import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { ClientConnections, type ClientLimits } from '#cluster/net/client-connections.js'
import { encodeMessage, MessageReader } from '#cluster/net/wire/binary-protocol.js'
import { PROTOCOL_VERSION } from '#cluster/net/wire/messages.js'
import { until } from './node-processes.js'

const MIB = 1024 * 1024
const hello = { version: PROTOCOL_VERSION, node: 0, generation: 0, disk: '', cluster: '' }
const call = (id: number, name: string, ...args: unknown[]): Buffer =>
  encodeMessage({ to: 'answerer', call: ['call', id, name, args] })

/** The node's side of client connections, on a manual clock. `read` returns 1 MiB, `never` hangs, and any other call returns its name. */
async function serve(limits: Partial<ClientLimits> = {}) {
  const seen = { reads: 0, nowMs: 0, timers: new Set<() => void>() }
  const connections = new ClientConnections({
    ...limits,
    hello: () => hello,
    machine: {
      nowMs: () => seen.nowMs,
      soon: setImmediate,
      after: (_ms, action) => {
        seen.timers.add(action)
        return { cancel: () => void seen.timers.delete(action) }
      },
    },
    answer(name) {
      if (name === 'never') return new Promise(() => {})
      if (name !== 'read') return name
      seen.reads++
      return { first: 0, next: 1, bytes: new Uint8Array(MIB) }
    },
  })
  const accepted: Socket[] = []
  const server = createServer((socket) => {
    accepted.push(socket.on('error', () => {}))
    connections.accept(socket)
  })
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const open = (...frames: Buffer[]) => {
    const socket = connect((server.address() as AddressInfo).port, '127.0.0.1').on('error', () => {})
    onTestFinished(() => void socket.destroy())
    const reader = new MessageReader()
    const messages: unknown[] = []
    socket.on('data', (chunk: Buffer) => messages.push(...reader.add(chunk)))
    socket.write(Buffer.concat(frames))
    return { socket, messages, closed: new Promise((resolve) => socket.on('close', resolve)) }
  }
  const requireServing = async (): Promise<void> => {
    const { messages } = open(encodeMessage(hello), call(1, 'ping'))
    await until('the call is answered', async () => messages.length === 2)
    expect(messages[1]).toEqual({ to: 'asker', answer: ['answer', 1, 'ping'] })
  }
  return { connections, seen, accepted, open, requireServing }
}

const damaged = Buffer.from(call(1, 'ping'))
damaged[10] ^= 1

test.each([
  ['a wrong checksum', damaged],
  ['an excessive length', Buffer.from([255, 255, 255, 255])],
  ['a length of zero', Buffer.alloc(4)],
  ['a null message', encodeMessage(null)],
  ["a node's message", encodeMessage({ to: 'copy', partition: 1 })],
  ['a call without arguments', encodeMessage({ to: 'answerer', call: ['call', 1, 'ping'] })],
])('a frame with %s closes only the connection that sent it', async (_what, frame) => {
  const { open, requireServing, connections } = await serve()
  await open(encodeMessage(hello), frame).closed
  await requireServing()
  await until('no bytes are buffered', async () => connections.bytes === 0)
})

test('a client with another protocol version is refused, and its calls are not run', async () => {
  const { open, seen } = await serve()
  const { messages, closed } = open(encodeMessage({ ...hello, version: 99 }), call(1, 'read'))
  await closed
  expect(messages[1]).toMatchObject({ refused: expect.stringContaining(`versions ${PROTOCOL_VERSION} and 99`) })
  expect(seen.reads).toBe(0)
})

test("a client's calls are paused while it is not reading, and are all answered when it resumes", async () => {
  const { open, seen, accepted, connections, requireServing } = await serve({ bytesMax: 2 * MIB })
  const { socket, messages } = open(encodeMessage(hello), ...Array.from({ length: 100 }, (_, id) => call(id, 'read')))
  socket.pause()
  await until('the node has stopped reading', async () => accepted[0]?.isPaused())
  await requireServing()
  expect(connections.bytes).toBeLessThan(4 * MIB)
  expect(seen.reads).toBeLessThan(100)
  socket.resume()
  await until('all are answered', async () => messages.length === 101)
})

test('if the connections together buffer too many bytes, the one that buffers the most is closed', async () => {
  const { open, connections, requireServing } = await serve({ allBytesMax: 4 * MIB })
  const small = open(encodeMessage(hello), call(1, 'never', new Uint8Array(MIB)))
  await until('the call has arrived', async () => connections.bytes > MIB)
  await open(encodeMessage(hello), call(1, 'never', new Uint8Array(8 * MIB)).subarray(0, 7 * MIB)).closed
  await requireServing()
  expect(small.socket.destroyed).toBe(false)
  expect(connections.bytes).toBeLessThan(2 * MIB)
})

test('a connection that sends no greeting or stalls within a frame is closed, but an idle one is not', async () => {
  const { open, seen, connections } = await serve({ stallMs: 1000 })
  const idle = open(encodeMessage(hello), call(1, 'ping'))
  const stalled = [open(), open(encodeMessage(hello), call(1, 'ping').subarray(0, 9))]
  await until(
    'all bytes have arrived',
    async () => seen.timers.size === 3 && idle.messages.length === 2 && connections.bytes === 9,
  )
  seen.nowMs = 1000
  for (const action of [...seen.timers]) action()
  await Promise.all(stalled.map(({ closed }) => closed))
  idle.socket.write(call(2, 'ping'))
  await until('the call is answered', async () => idle.messages.length === 3)
})
