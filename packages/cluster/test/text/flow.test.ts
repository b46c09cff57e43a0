import { once } from 'node:events'
import { connect } from 'node:net'
import { networkInterfaces } from 'node:os'
import { WalrusError } from '@walrus-log/core'
import { describe, expect, it, onTestFinished } from 'vitest'
import { thisMachine } from '#cluster/machine.js'
import { startListener } from '#cluster/text/listener.js'
import { MemoryHandler } from '../support/memory-handler.js'
import { frame, serve } from '../support/text-connection.js'

/** A handler whose appends complete when the test decides. */
class ManualHandler extends MemoryHandler {
  readonly waiting = new Map<string, { resolve(): void; reject(error: unknown): void; signal: AbortSignal }>()
  #wake = () => {}

  override async put(topic: string, payload: Uint8Array, signal: AbortSignal): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      this.waiting.set(Buffer.from(payload).toString(), { resolve, reject, signal })
      this.#wake()
    })
    await super.put(topic, payload)
  }

  async has(count: number): Promise<void> {
    while (this.waiting.size < count) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
  }
}

async function pendingPuts(count: number, options = {}) {
  const served = await serve(new ManualHandler(), options)
  const client = served.connect()
  await client.ask('REGISTER t')
  for (let n = 1; n <= count; n++) client.socket.write(frame(`PUT t ${n}`))
  return { ...served, client }
}

describe('pipelined requests', () => {
  it('are answered in order, even if they complete out of order', async () => {
    const { client, handler } = await pendingPuts(2)
    await handler.has(2)
    handler.waiting.get('2')!.resolve()
    await new Promise(setImmediate)
    expect(await client.answers(1)).toEqual(['OK'])
    handler.waiting.get('1')!.reject(new WalrusError('DISK_FULL', 'no room'))
    expect(await client.answers(3)).toEqual(['OK', 'ERR DISK_FULL: no room', 'OK'])
  })

  it('see the effects of earlier requests', async () => {
    const { client, handler } = await pendingPuts(2)
    client.socket.write(Buffer.concat(['GET t', 'GET t', 'GET t', 'PUT t 3', 'GET t'].map((text) => frame(text))))
    await handler.has(2)
    handler.waiting.get('1')!.resolve()
    await new Promise(setImmediate)
    handler.waiting.get('2')!.resolve()
    await handler.has(3)
    handler.waiting.get('3')!.resolve()
    expect((await client.answers(8)).slice(3)).toEqual(['OK 1', 'OK 2', 'EMPTY', 'OK', 'OK 3'])
  })

  it('are not started after an append whose outcome is unknown', async () => {
    const { client, handler } = await pendingPuts(1)
    client.socket.write(Buffer.concat([frame('REGISTER late'), frame('PUT t 2')]))
    await handler.has(1)
    await new Promise(setImmediate)
    handler.waiting.get('1')!.reject(new WalrusError('UNKNOWN_OUTCOME', 'the holder is gone'))
    expect(await client.rest()).toEqual(['OK'])
    expect([...handler.topics.keys()]).toEqual(['t'])
    expect(handler.waiting.size).toBe(1)
  })

  it('can be sent by the thousands', async () => {
    const { connect, handler } = await serve()
    const client = connect()
    const count = 20_000
    const requests = Array.from({ length: count }, (_, n) => `PUT t ${n}`)
    expect(await client.ask('REGISTER t', ...requests)).toEqual(Array(count + 1).fill('OK'))
    expect(handler.topics.get('t')!.entries).toEqual(requests.map((_, n) => `${n}`))
    const gotten = await client.ask(...requests.map(() => 'GET t'))
    expect(gotten).toEqual(requests.map((_, n) => `OK ${n}`))
  })

  it.each([
    ['requests', { requestsMax: 3 }],
    ['bytes', { bytesMax: 3 * 'PUT t 1'.length }],
  ])(
    'are read only up to the limit on %s in flight, and the rest are read as earlier ones are answered',
    async (_, limits) => {
      const { client, handler, connect } = await pendingPuts(9, limits)
      await handler.has(3)
      // Other clients are still served.
      expect(await connect().ask('GET t')).toEqual(['EMPTY'])
      expect([...handler.waiting.keys()]).toEqual(['1', '2', '3'])
      for (let n = 1; n <= 9; n++) {
        await handler.has(n)
        handler.waiting.get(`${n}`)!.resolve()
      }
      expect(await client.answers(10)).toEqual(Array(10).fill('OK'))
    },
  )

  it('are paused while a client does not read its answers, and none is lost when the client resumes', async () => {
    const { connect, handler } = await serve()
    const client = connect()
    await client.ask('REGISTER t')
    const count = 600
    const entry = 'x'.repeat(60_000)
    for (let n = 0; n < count; n++) handler.topics.get('t')!.entries.push(`${n} ${entry}`)
    client.socket.pause()
    client.socket.write(Buffer.concat(Array(count).fill(frame('GET t'))))
    // Wait until the cursor stops moving while another client is being served.
    const other = connect()
    for (let before = -1; before !== handler.topics.get('t')!.cursor;) {
      before = handler.topics.get('t')!.cursor
      for (let n = 0; n < 50; n++) await other.ask('METRICS')
    }
    expect(handler.topics.get('t')!.cursor).toBeLessThan(count / 2)
    client.socket.resume()
    const answers = await client.answers(count + 1)
    expect(answers.slice(1).map((answer) => Number.parseInt(answer.slice(3), 10))).toEqual([...Array(count).keys()])
  })

  it('are aborted when their client disconnects', async () => {
    const { client, handler } = await pendingPuts(2)
    await handler.has(2)
    const { signal } = handler.waiting.get('1')!
    expect(signal.aborted).toBe(false)
    client.socket.resetAndDestroy()
    await once(signal, 'abort')
    handler.waiting.get('1')!.resolve()
    handler.waiting.get('2')!.reject(new Error('nobody listens'))
  })

  it('are answered even after the client has half-closed the connection', async () => {
    const { client, handler } = await pendingPuts(2)
    client.socket.end(frame('METRICS').subarray(0, 6))
    await handler.has(2)
    expect(handler.waiting.get('1')!.signal.aborted).toBe(false)
    for (const put of handler.waiting.values()) put.resolve()
    expect(await client.rest()).toEqual(['OK', 'OK', 'OK'])
  })
})

describe('a failed append', () => {
  it('is answered with a one-line ERR if nothing was appended', async () => {
    const { client, handler } = await pendingPuts(1)
    await handler.has(1)
    handler.waiting.get('1')!.reject(new WalrusError('DISK_FULL', 'no room\nat all'))
    expect(await client.answers(2)).toEqual(['OK', 'ERR DISK_FULL: no room at all'])
    expect(await client.ask('GET t')).toEqual(['EMPTY'])
  })

  it.each([
    ['with an unknown outcome', new WalrusError('UNKNOWN_OUTCOME', 'the holder is gone')],
    ['with an unexpected error', new TypeError('x is not a function')],
  ])('%s closes the connection once the earlier requests are answered', async (_, error) => {
    const { client, handler } = await pendingPuts(4)
    await handler.has(4)
    const { signal } = handler.waiting.get('4')!
    handler.waiting.get('2')!.reject(error)
    handler.waiting.get('4')!.reject(error)
    handler.waiting.get('3')!.resolve()
    await new Promise(setImmediate)
    expect(signal.aborted).toBe(false)
    handler.waiting.get('1')!.resolve()
    expect(await client.rest()).toEqual(['OK', 'OK'])
    expect(signal.aborted).toBe(true)
  })

  it('is the only failure that closes the connection; other failed requests get ERR', async () => {
    class BrokenHandler extends MemoryHandler {
      override async get(): Promise<Uint8Array | undefined> {
        throw new Error('broken')
      }
    }
    const { connect } = await serve(new BrokenHandler())
    expect(await connect().ask('GET t', 'REGISTER t')).toEqual(['ERR broken', 'OK'])
  })
})

describe('the client listener', () => {
  it('answers the requests that it has accepted before it closes', async () => {
    const { client, handler, server, connect } = await pendingPuts(2)
    const idle = connect()
    await idle.ask('METRICS')
    await handler.has(2)
    const closed = server.close()
    client.socket.write(frame('PUT t 3'))
    expect(await idle.rest()).toHaveLength(1)
    idle.socket.end()
    for (const put of handler.waiting.values()) put.resolve()
    expect(await client.rest()).toEqual(['OK', 'OK', 'OK'])
    client.socket.end()
    await closed
    expect(handler.topics.get('t')!.entries).toEqual(['1', '2'])
  })

  it('closes even if a client neither reads nor disconnects', async () => {
    const { connect, handler, server } = await serve()
    const client = connect()
    await client.ask('REGISTER t')
    for (let n = 0; n < 200; n++) handler.topics.get('t')!.entries.push('x'.repeat(60_000))
    client.socket.pause()
    client.socket.write(Buffer.concat(Array(200).fill(frame('GET t'))))
    await connect().ask('METRICS')
    await server.close()
  })

  it('treats a half-closed client as disconnected if its request stays unanswered for a long time', async () => {
    const handler = new MemoryHandler()
    let gone: Promise<void> | undefined
    // Fake timers would also count those of other code in this process.
    const timers = new Map<() => void, number>()
    const after = (ms: number, action: () => void) => {
      timers.set(action, ms)
      return { cancel: () => void timers.delete(action) }
    }
    const { connect } = await serve(handler, { machine: { ...thisMachine, after } })
    const client = connect()
    const isAsked = new Promise<void>((resolve) => {
      handler.put = (_topic, _payload, signal) => {
        gone = new Promise((left) => signal!.addEventListener('abort', () => left()))
        resolve()
        return gone
      }
    })
    client.socket.end(frame('PUT t x'))
    await isAsked
    // The FIN arrives after the request.
    while (timers.size === 0) await new Promise((resolve) => setImmediate(resolve))
    expect([...timers.values()]).toEqual([10_000])
    for (const action of [...timers.keys()]) action()
    await gone
    expect(await client.rest()).toEqual([])
  })

  it('refuses connections over its limit with an error, and closes them', async () => {
    const full: boolean[] = []
    const { connect } = await serve(new MemoryHandler(), { connectionsMax: 1, onFull: (isFull) => full.push(isFull) })
    const first = connect()
    expect(await first.ask('REGISTER t')).toEqual(['OK'])
    expect(await connect().rest()).toEqual([
      expect.stringMatching(/^ERR RESOURCE_EXHAUSTED: this node has reached its limit of 1 conn/),
    ])
    expect(await first.ask('GET t')).toEqual(['EMPTY'])
    expect(full).toEqual([true])
  })

  it('makes room for a new connection by closing the oldest one that has never sent anything', async () => {
    const { connect, handler } = await serve(new MemoryHandler(), { connectionsMax: 3 })
    const idle = connect()
    expect(await idle.ask('REGISTER t')).toEqual(['OK'])
    const oldest = connect()
    await once(oldest.socket, 'connect')
    const younger = connect()
    await once(younger.socket, 'connect')
    expect(await connect().ask('GET t')).toEqual(['EMPTY'])
    expect(await oldest.rest()).toEqual([expect.stringMatching(/^ERR RESOURCE_EXHAUSTED/)])
    oldest.socket.end(frame('REGISTER late'))
    await once(oldest.socket, 'close')
    for (const client of [idle, younger]) expect(await client.ask('GET t')).toEqual(['EMPTY'])
    expect([...handler.topics.keys()]).toEqual(['t'])
  })

  it('refuses entries once the buffered bytes of all clients reach the limit', async () => {
    const handler = new MemoryHandler()
    let store = (): void => {}
    const stored = new Promise<void>((resolve) => {
      store = resolve
    })
    let take = (): void => {}
    const isTaken = new Promise<void>((resolve) => {
      take = resolve
    })
    handler.put = () => {
      take()
      return stored
    }
    const { connect } = await serve(handler, { waitingBytesMax: 100 })
    const entry = `PUT t ${'x'.repeat(60)}`
    const first = connect().ask(entry)
    await isTaken
    const [late] = await connect().ask(entry)
    expect(late).toMatch(/^ERR RESOURCE_EXHAUSTED: this node already buffers its limit of 100 bytes/)
    store()
    expect(await first).toEqual(['OK'])
    expect(await connect().ask(entry)).toEqual(['OK'])
  })

  it('listens on both addresses of localhost', async () => {
    const handler = new MemoryHandler()
    const { port, close } = await startListener({ machine: thisMachine, host: 'localhost', port: 0, handler })
    onTestFinished(close)
    const hasBoth = Object.values(networkInterfaces()).some((all) => all!.some(({ address }) => address === '::1'))
    for (const host of hasBoth ? ['127.0.0.1', '::1'] : ['127.0.0.1']) {
      const socket = connect({ host, port })
      socket.end(frame('METRICS'))
      await once(socket, 'data')
      socket.destroy()
    }
  })

  it('names the port if it is already in use', async () => {
    const { server, handler } = await serve()
    await expect(
      startListener({ machine: thisMachine, host: '127.0.0.1', port: server.port, handler }),
    ).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      field: 'port',
      message: expect.stringContaining(`127.0.0.1:${server.port}`),
    })
  })
})
