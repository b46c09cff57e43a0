import { describe, expect, it } from 'vitest'
import { DEFAULT_LIMITS } from '#kafka/server/index.js'
import {
  type ClientRequest,
  decodeResponse,
  ErrorCode,
  encodeRequest,
  type Handler,
  NO_ANSWER,
} from '#kafka/wire/index.js'
import { Disconnected, KafkaClient } from '../support/client.js'
import { framed, heldHandler, Rig, settled } from './rig.js'

const KIB = 1024
const { idleMs, stalledMs, closeMs, requestBytesMax } = DEFAULT_LIMITS
const produceOf = (bytes: number): ClientRequest<'Produce'> => ({
  topicData: [{ partitionData: [{ records: Buffer.alloc(bytes) }] }],
})
const produceFrame = (bytes: number): Buffer => Buffer.concat(encodeRequest('Produce', 11, 1, '', produceOf(bytes)))
const Heartbeat = () => ({})

/** Writes in small chunks, as a network would deliver them. */
function trickle(socket: { write(bytes: Buffer): unknown }, bytes: Buffer, size = 8 * KIB): void {
  for (let at = 0; at < bytes.length; at += size) socket.write(bytes.subarray(at, at + size))
}

describe('ApiVersions', () => {
  it('advertises only APIs that have a handler, and lists Produce as supported from version 0', async () => {
    const { apiKeys } = await new Rig({ Produce: () => ({}), Heartbeat }).connect().send('ApiVersions')
    expect(apiKeys.map(Object.values)).toEqual([
      [0, 0, 12],
      [12, 0, 4],
      [17, 0, 1],
      [18, 0, 4],
      [36, 0, 2],
    ])
  })

  it('answers an unsupported version with a version 0 response, and keeps the connection open', async () => {
    const rig = new Rig({})
    const socket = rig.socket()
    socket.write(framed(Buffer.from('0012' + '0063' + '00000007' + 'ffffffffff', 'hex')))
    await settled()
    const { correlationId, body } = decodeResponse('ApiVersions', 0, socket.read().subarray(4))
    expect([correlationId, body.errorCode]).toEqual([7, ErrorCode.UNSUPPORTED_VERSION])
    expect(body.apiKeys).toContainEqual({ apiKey: 18, minVersion: 0, maxVersion: 4 })
    expect((await new KafkaClient(socket).send('ApiVersions')).errorCode).toBe(0)
  })
})

describe('request ordering', () => {
  it('Produce requests run concurrently, and their responses are sent in order in one write', async () => {
    const { calls, handler } = heldHandler()
    const socket = new Rig({ Produce: handler }).socket()
    const client = new KafkaClient(socket)
    const answers = [0, 1, 2].map(() => client.send('Produce'))
    await settled()
    for (const index of [2, 1, 0]) calls[index].answer({ throttleTimeMs: index })
    expect((await Promise.all(answers)).map((answer) => answer.throttleTimeMs)).toEqual([0, 1, 2])
    expect(socket.peer.writeCount).toBe(1)
  })

  it('requests other than Produce run one at a time', async () => {
    const { calls, handler } = heldHandler()
    const client = new Rig({ Produce: handler, Heartbeat: handler }).connect()
    const answers = (['Produce', 'Heartbeat', 'Produce'] as const).map((name) => client.send(name))
    for (const index of [0, 1, 2]) {
      await settled()
      expect(calls).toHaveLength(index + 1)
      calls[index].answer()
    }
    await Promise.all(answers)
  })

  it('a request without a response does not block later responses', async () => {
    const client = new Rig({ Produce: async () => NO_ANSWER, Heartbeat }).connect()
    client.post('Produce', {})
    expect((await client.send('Heartbeat')).errorCode).toBe(0)
  })

  it('when a handler closes the connection, earlier responses are sent and no new request starts', async () => {
    const { calls, handler } = heldHandler()
    const client = new Rig({ Produce: handler }).connect()
    const answers = [client.send('Produce'), client.send('Produce'), client.send('Produce')]
    await settled()
    calls[1].context.hangUp()
    calls[1].answer()
    calls[2].answer()
    await settled()
    answers.push(client.send('Produce'))
    await settled()
    calls[0].answer()
    const outcomes = await Promise.allSettled(answers)
    expect(
      outcomes.map((outcome) => (outcome.status === 'rejected' ? outcome.reason.constructor : 'answered')),
    ).toEqual(['answered', Disconnected, Disconnected, Disconnected])
    expect(calls).toHaveLength(3)
  })

  it("a disconnected client's requests still run, and their handlers see that the connection is closed", async () => {
    const { calls, handler } = heldHandler()
    const rig = new Rig({ Produce: handler, Fetch: handler })
    const client = rig.connect()
    client.post('Fetch', {})
    client.post('Produce', { acks: 0 })
    await settled()
    calls[0].context.onClose(() => expect.unreachable())()
    calls[0].context.onClose(calls[0].answer)
    client.close()
    await settled()
    expect(calls.map(({ context }) => context.isClosed)).toEqual([true, true])
    calls[1].answer(NO_ANSWER)
    await settled()
    expect([rig.server.connectionCount, rig.server.bufferedBytes, rig.clock.pending, rig.errors]).toEqual([0, 0, 0, []])
  })

  it('a request may arrive byte by byte', async () => {
    const sizes: number[] = []
    const socket = new Rig({
      Produce: ({ topicData }) => {
        sizes.push(topicData[0].partitionData[0].records!.length)
        return NO_ANSWER
      },
    }).socket()
    trickle(socket, Buffer.concat([produceFrame(3000), produceFrame(1)]), 1)
    await settled()
    expect(sizes).toEqual([3000, 1])
  })
})

describe('a bad request closes only its own connection', () => {
  it.each([
    ['an empty frame', 'malformed', framed(Buffer.alloc(0))],
    ['a truncated body', 'malformed', framed(produceFrame(10).subarray(4, -5))],
    ['a negative length', 'oversized', framed(Buffer.alloc(0), -1)],
    ['a length above the limit', 'oversized', framed(Buffer.alloc(0), requestBytesMax + 1)],
    ['an unknown API', 'unsupported', framed(Buffer.from('7fff000000000001ffff', 'hex'))],
    ['an API without a handler', 'unsupported', Buffer.concat(encodeRequest('Fetch', 4, 1, '', {}))],
    ['an unsupported Produce version', 'unsupported', framed(Buffer.from('0000000200000001ffff', 'hex'))],
  ])('if it has %s', async (_name, reason, bytes) => {
    const rig = new Rig({ Heartbeat, Produce: () => ({}) })
    const [good, bad] = [rig.connect(), rig.connect()]
    const before = bad.send('Heartbeat')
    bad.write(bytes)
    await before
    await bad.closed
    await good.send('Heartbeat')
    expect([rig.reasons, rig.errors, rig.server.bufferedBytes]).toEqual([[reason], [], 0])
  })

  it('if its handler throws', async () => {
    const bug = new Error('a bug')
    const rig = new Rig({ Heartbeat, Fetch: () => Promise.reject(bug) })
    await expect(rig.connect().send('Fetch')).rejects.toThrow(Disconnected)
    await rig.connect().send('Heartbeat')
    expect(rig.errors).toEqual([bug])
  })
})

describe('limits', () => {
  it("memory is not allocated in advance for a request's declared length, and a stalled request is dropped", async () => {
    const rig = new Rig({})
    const client = rig.connect()
    client.write(framed(Buffer.alloc(6), requestBytesMax))
    await rig.advance(stalledMs - 1)
    expect([client.isClosed, rig.server.bufferedBytes]).toEqual([false, 10])
    await rig.advance(1)
    expect([client.isClosed, rig.server.bufferedBytes, rig.reasons]).toEqual([true, 0, ['timeout']])
  })

  it('reading pauses on a connection with too many bytes in flight', async () => {
    const { calls, handler } = heldHandler()
    const rig = new Rig({ Produce: handler }, { connectionBytesMax: 250 * KIB })
    const client = rig.connect()
    for (let count = 0; count < 10; count++) {
      client.post('Produce', produceOf(100 * KIB))
      await settled()
    }
    expect(calls).toHaveLength(3)
    for (let index = 0; index < 10; index++) {
      calls[index].answer(NO_ANSWER)
      await settled()
    }
    expect(rig.server.bufferedBytes).toBe(0)
  })

  it('responses queued behind an earlier one count as buffered bytes', async () => {
    const { calls, handler } = heldHandler()
    const rig = new Rig({ Produce: handler })
    const client = rig.connect()
    const answers = [client.send('Produce'), client.send('Produce')]
    await settled()
    calls[1].answer({ responses: [{ name: 'x'.repeat(10 * KIB) }] })
    await settled()
    expect(rig.server.bufferedBytes).toBeGreaterThan(10 * KIB)
    calls[0].answer()
    await Promise.all(answers)
    expect(rig.server.bufferedBytes).toBe(0)
  })

  it('the number of concurrent Produce requests is limited', async () => {
    const { calls, handler } = heldHandler()
    const client = new Rig({ Produce: handler }, { producesMax: 4 }).connect()
    for (let count = 0; count < 10; count++) client.post('Produce', {})
    await settled()
    expect(calls).toHaveLength(4)
  })

  it('when partial requests exhaust the memory budget, they complete one at a time and small requests still get through', async () => {
    const { calls, handler } = heldHandler()
    const rig = new Rig({ Produce: handler, Heartbeat }, { bufferedBytesMax: 200 * KIB, connectionBytesMax: 100 * KIB })
    const frame = produceFrame(400 * KIB)
    const sockets = [rig.socket(), rig.socket(), rig.socket()]
    for (let at = 0; at < frame.length; at += 8 * KIB) {
      for (const socket of sockets) socket.write(frame.subarray(at, at + 8 * KIB))
      await settled()
    }
    expect(rig.server.bufferedBytes).toBeLessThan(600 * KIB)
    expect(rig.warnings).toEqual([expect.stringMatching(/unanswered Kafka requests .* the largest user is address/)])
    await rig.connect().send('Heartbeat')
    // Waiting for memory does not count as a stall.
    await rig.advance(stalledMs)
    expect(calls).toHaveLength(1)
    for (const index of [0, 1, 2]) {
      calls[index].answer(NO_ANSWER)
      await settled()
    }
    expect([rig.server.bufferedBytes, rig.reasons]).toEqual([0, []])
  })

  it("a client's requests are paused while it does not read its responses", async () => {
    let count = 0
    const socket = new Rig({
      Fetch: () => {
        count++
        return { responses: [{ partitions: [{ records: Buffer.alloc(100 * KIB) }] }] }
      },
    }).socket()
    for (let id = 0; id < 20; id++) socket.write(Buffer.concat(encodeRequest('Fetch', 17, id, '', {})))
    await settled()
    expect(count).toBe(1)
    socket.resume()
    await settled()
    expect(count).toBe(20)
  })

  it('an idle connection is closed, unless it is waiting for a response', async () => {
    const rig = new Rig({ Heartbeat, JoinGroup: heldHandler().handler })
    const [idle, active, waiting] = [rig.connect(), rig.connect(), rig.connect()]
    waiting.post('JoinGroup', {})
    await rig.advance(idleMs - 1)
    await active.send('Heartbeat')
    await rig.advance(1)
    expect([idle, active, waiting].map((client) => client.isClosed)).toEqual([true, false, false])
    await rig.advance(idleMs)
    expect([active.isClosed, waiting.isClosed, rig.reasons]).toEqual([true, false, []])
  })

  it('at the connection limit, the oldest unauthenticated connection is closed, or the new connection if there is none', async () => {
    const rig = new Rig({}, { connectionsMax: 2 })
    const clients = [rig.connect(), rig.connect({ anonymous: () => undefined }), rig.connect(), rig.connect()]
    await settled()
    expect(clients.map((client) => client.isClosed)).toEqual([false, true, false, true])
    expect(rig.reasons).toEqual(['full', 'full'])
  })

  it('an address that fills the listener is named in a warning, and leaves a reserve for other addresses', async () => {
    const rig = new Rig({}, { connectionsMax: 20 })
    const connect = async (count: number, address: string): Promise<number> => {
      for (let made = 0; made < count; made++) rig.socket(undefined, address)
      await settled()
      return rig.server.connectionCount
    }
    expect([await connect(25, '10.0.0.1'), await connect(3, '10.0.0.2')]).toEqual([20, 22])
    expect(rig.warnings).toEqual([expect.stringContaining('the largest user is address 10.0.0.1, with 16')])
  })
})

describe('closing the server', () => {
  it('finishes running Produce requests, starts no new ones, and aborts other requests immediately', async () => {
    const { calls, handler } = heldHandler()
    const rig = new Rig({ Produce: handler, Fetch: handler })
    const [producer, consumer] = [rig.connect(), rig.connect()]
    const answer = producer.send('Produce')
    await settled()
    consumer.post('Fetch', {})
    await settled()
    const closed = rig.server.close()
    producer.post('Produce', {})
    await Promise.all([consumer.closed, rig.connect().closed])
    calls[0].answer()
    await Promise.all([answer, closed])
    expect([calls.length, calls[1].context.isClosed, rig.clock.pending]).toEqual([2, true, 0])
  })

  it('drops unfinished requests after closeMs', async () => {
    const rig = new Rig({ Produce: heldHandler().handler })
    const client = rig.connect()
    client.post('Produce', {})
    await settled()
    const closed = rig.server.close()
    await rig.advance(closeMs)
    await closed
    expect(client.isClosed).toBe(true)
  })
})

describe('slow clients', () => {
  it('are disconnected, oldest first, when their unread responses exceed the global limit', async () => {
    const congested: unknown[] = []
    const Fetch: Handler<'Fetch'> = (_request, { isCongested }) => {
      congested.push(isCongested)
      return { responses: [{ partitions: [{ abortedTransactions: [], records: [Buffer.alloc(100 * KIB)] }] }] }
    }
    const rig = new Rig({ Fetch }, { unreadBytesMax: 350 * KIB })
    const sockets = [0, 1, 2, 3].map(() => rig.socket())
    for (const socket of sockets) {
      socket.write(Buffer.concat(encodeRequest('Fetch', 12, 1, '', {})))
      await settled()
    }
    expect(congested).toEqual([false, false, true, true])
    expect([sockets.map(({ peer }) => peer.destroyed), rig.reasons]).toEqual([[true, false, false, false], ['full']])
    for (const socket of sockets) socket.resume()
    await settled()
    await rig.connect().send('Fetch', {}, 12)
    expect([congested.at(-1), rig.reasons]).toEqual([false, ['full']])
  })

  it("cannot hold on to the memory budget's overdraft by sending a large request slowly", async () => {
    const rig = new Rig({ Produce: () => ({}) }, { bufferedBytesMax: 128 * KIB })
    const slow = rig.socket()
    trickle(slow, produceFrame(1024 * KIB).subarray(0, 512 * KIB))
    await settled()
    const socket = rig.socket()
    const frame = produceFrame(1024 * KIB)
    socket.write(frame.subarray(0, 512 * KIB))
    await settled()
    socket.write(frame.subarray(512 * KIB))
    for (let third = 0; third < 3; third++) {
      expect(socket.readableLength).toBe(0)
      slow.write(Buffer.alloc(1))
      await rig.advance(stalledMs / 3)
    }
    expect(rig.reasons).toEqual(['timeout'])
    expect(socket.readableLength).toBeGreaterThan(0)
  })
})
