import type { Socket } from 'node:net'
import { Duplex, PassThrough } from 'node:stream'
import { crc32 } from 'node:zlib'
import { expect, test } from 'vitest'
import { plainConnection } from '#cluster/net/connection.js'
import { Link, type LinkEvents } from '#cluster/net/link.js'
import { encodeMessage, LOAD_BYTES_MIN, MessageReader, writeCompact } from '#cluster/net/wire/binary-protocol.js'
import { type NodeMessage, VERSIONS } from '#cluster/net/wire/messages.js'
import { JOINED_BYTES_MAX } from '#cluster/net/wire/short-frames.js'

const NUMBERS = { epoch: 3, session: 5, next: 2 ** 40, committed: 11 }

const fed = (partition = 'trips/0'): NodeMessage => ({
  to: 'copy',
  partition,
  message: { type: 'fed', ...NUMBERS, synced: 7 },
})

const feed = (batches: Uint8Array, partition = 'trips/0'): NodeMessage => ({
  to: 'copy',
  partition,
  message: { type: 'feed', ...NUMBERS, lease: 2, first: 4, trimmed: 6, purged: 8, from: 9, batches },
})

const filled = (bytes: number, value = 1): Uint8Array => new Uint8Array(bytes).fill(value)

/** The frames of the messages, each encoded by itself. */
function framesOf(messages: NodeMessage[]): Buffer {
  const socket = new PassThrough({ highWaterMark: 2 ** 24 })
  for (const message of messages) writeCompact(socket, message)
  return socket.read(socket.readableLength)
}

/** A greeted link whose socket copies a chunk only when it takes it, as the kernel does. The test decides when a turn ends, and when the socket is stalled. */
function greetedLink() {
  const writes: Buffer[] = []
  const due: (() => void)[] = []
  const stall = { isOn: false, resume: () => {} }
  const write = (chunk: Buffer, _encoding: string, done: () => void): void => {
    stall.resume = () => {
      writes.push(Buffer.from(chunk))
      done()
    }
    if (!stall.isOn) stall.resume()
  }
  const socket = Object.assign(new Duplex({ read() {}, write }), { setNoDelay() {}, setKeepAlive() {} })
  const hello = { ...VERSIONS, node: 1, generation: 0, disk: '', cluster: '' }
  const events = { onHello: () => undefined, onClosed() {} } as unknown as LinkEvents
  const machine = { nowMs: () => 0, soon: (action: () => void) => void due.push(action) }
  const link = new Link(machine, plainConnection(socket as unknown as Socket), hello, events)
  socket.emit('data', encodeMessage({ ...hello, node: 2 }))
  const greetingBytes = writes.pop()!.length
  const endTurn = async (): Promise<void> => {
    await Promise.resolve()
    for (const action of due.splice(0)) action()
  }
  const sendAll = (messages: NodeMessage[]): void => {
    for (const message of messages) expect(link.send(message)).toBe(true)
  }
  const expectWritten = (bytes: Buffer): void => expect(Buffer.concat(writes).equals(bytes)).toBe(true)
  return { link, socket, writes, stall, greetingBytes, endTurn, sendAll, expectWritten }
}

test('the small messages of one callback leave in one write, before the turn ends', async () => {
  const { link, writes, greetingBytes, sendAll, expectWritten } = greetedLink()
  const messages = [feed(filled(304), 'a-long-name/10'), fed('b/0'), feed(filled(8), 'Straße/1'), fed()]
  sendAll(messages)
  await Promise.resolve()
  expect(writes).toHaveLength(1)
  expectWritten(framesOf(messages))
  expect(link.sentBytes).toBe(greetingBytes + writes[0].length)
})

test('a joined frame has the bytes that earlier releases read', async () => {
  const { sendAll, endTurn, expectWritten } = greetedLink()
  sendAll([fed('t/0')])
  await endTurn()
  const numbers = Buffer.from(new Float64Array([3, 5, 2 ** 40, 7, 11]).buffer)
  const head = Buffer.concat([Buffer.from([0xc1, 2, 3, 0, 0, 0, 0, 0]), numbers, Buffer.from('t/0\0\0\0\0\0')])
  expectWritten(Buffer.concat([Buffer.from(new Uint32Array([4 + head.length, crc32(head)]).buffer), head]))
})

test.each<[string, NodeMessage]>([
  ['a large feed', feed(filled(LOAD_BYTES_MIN))],
  ['a feed of unaligned length', feed(filled(13))],
  ['a feed with an overlong name', feed(filled(8), 'ü'.repeat(600))],
  ['a message without a short form', { to: 'copy', partition: 'trips/0', message: { type: 'damaged' } }],
  ['an answer', { to: 'asker', answer: ['answer', 1, null] }],
])('%s keeps its place among joined messages', async (_what, other) => {
  const { link, writes, greetingBytes, sendAll, endTurn, expectWritten } = greetedLink()
  const messages = [fed('a/0'), feed(filled(16)), other, fed('b/0'), other, other, feed(filled(24))]
  sendAll(messages)
  await endTurn()
  expectWritten(framesOf(messages))
  expect(link.sentBytes).toBe(greetingBytes + Buffer.concat(writes).length)
})

test('joined frames are written once they reach their limit, even if the last one is as large as possible', async () => {
  const { writes, sendAll, endTurn, expectWritten } = greetedLink()
  const largest = feed(filled(LOAD_BYTES_MIN - 8, 9), 'n'.repeat(1024))
  const third = feed(filled(JOINED_BYTES_MAX / 3 - framesOf([feed(filled(0))]).length - 8))
  sendAll([third, third, third])
  expect(writes).toHaveLength(0)
  sendAll([largest])
  expect(writes).toHaveLength(1)
  sendAll([fed()])
  await endTurn()
  expectWritten(framesOf([third, third, third, largest, fed()]))
})

test('frames that a stalled socket holds are changed neither by later messages nor by their senders', async () => {
  const { stall, sendAll, endTurn, expectWritten } = greetedLink()
  stall.isOn = true
  // Together, they fill several of the link's buffers.
  const values = Array.from({ length: 40 }, (_, at) => at + 1)
  for (const value of values) {
    const batches = filled(8000, value)
    sendAll([feed(batches)])
    batches.fill(0)
    await endTurn()
  }
  stall.isOn = false
  stall.resume()
  expectWritten(framesOf(values.map((value) => feed(filled(8000, value)))))
})

test('a stalled link refuses messages at its limit of unsent bytes, which includes the joined ones', async () => {
  const { link, socket, stall, endTurn } = greetedLink()
  const limitBytes = 64 * 1024 * 1024
  const message = feed(filled(8000))
  const frameBytes = framesOf([message]).length
  stall.isOn = true
  let accepted = 0
  while (accepted < limitBytes / 1000 && link.send(message)) accepted++
  await endTurn()
  expect(accepted).toBe(Math.floor(limitBytes / frameBytes) + 1)
  expect(socket.writableLength).toBe(accepted * frameBytes)
})

test('joined messages are written before a link closes, and before its refusal', async () => {
  const closed = greetedLink()
  closed.sendAll([fed(), fed()])
  closed.link.close()
  await closed.endTurn()
  closed.expectWritten(framesOf([fed(), fed()]))

  const refused = greetedLink()
  refused.sendAll([fed()])
  refused.link.refuse({ reason: 'no', isFinal: true })
  await refused.endTurn()
  refused.expectWritten(Buffer.concat([framesOf([fed()]), encodeMessage({ refused: 'no', isFinal: true })]))
})

test('joined messages are dropped if the connection is lost first', async () => {
  const { link, socket, writes, sendAll, endTurn } = greetedLink()
  sendAll([fed()])
  socket.destroy()
  await endTurn()
  expect([writes.length, link.send(fed())]).toEqual([0, false])
})

test('more names than the decoder remembers all arrive unchanged, also when they are repeated', () => {
  const names = Array.from({ length: 20_000 }, (_, index) => `t${index % 10_000}/0`)
  names.push('', 'é/0', 'Ã©/0', 'é/0', 'n'.repeat(1024))
  const arrived = new MessageReader().add(framesOf(names.map(fed))) as { partition: string }[]
  expect(arrived.map(({ partition }) => partition)).toEqual(names)
})
