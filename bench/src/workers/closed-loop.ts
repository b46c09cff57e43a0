import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { type Topic, Walrus, type WalrusHandle } from 'walrus-log'
import { median } from '../figure.js'
import { makeValues } from '../values.js'

export interface LoopOptions {
  /** Each client sends its next record once the previous one is acknowledged. */
  clients: number
  ms: number
  recordBytes: number
}

export interface LoopRate {
  perSecond: number
  /** Median acknowledgement latency. */
  ms: number
  longestMs: number
}

/** Warms up for a fifth of `ms`, and then measures for `ms`. */
export async function closedLoop(
  { clients, ms }: Omit<LoopOptions, 'recordBytes'>,
  append: (client: number) => Promise<unknown>,
): Promise<LoopRate> {
  const latencies: number[] = []
  const beginMs = performance.now() + ms / 5
  const endMs = beginMs + ms
  const run = async (client: number): Promise<void> => {
    for (let startMs = performance.now(); startMs < endMs;) {
      await append(client)
      const nowMs = performance.now()
      if (startMs >= beginMs) latencies.push(nowMs - startMs)
      startMs = nowMs
    }
  }
  await Promise.all(Array.from({ length: clients }, (_, client) => run(client)))
  const seconds = (performance.now() - beginMs) / 1000
  const longestMs = latencies.reduce((longest, one) => Math.max(longest, one), 0)
  return { perSecond: latencies.length / seconds, ms: median(latencies), longestMs }
}

/** Runs a closed loop against a log in this process. */
export async function appendInLoop(input: LoopOptions & { handle: WalrusHandle }): Promise<LoopRate> {
  const walrus = await Walrus.attach(input.handle)
  const topic: Topic<Uint8Array> = await walrus.topic('embedded')
  const producer = topic.producer()
  const values = makeValues(input.recordBytes)
  const rate = await closedLoop(input, async (client) => {
    await producer.append(values[client % values.length])
  })
  await producer.close()
  await walrus.close()
  return rate
}

/** A node's reply to a successful `PUT`. */
const OK = Buffer.from('\u0002\0\0\0OK')

/** Runs a closed loop against a node, with one connection per client. */
export async function putInLoop(input: LoopOptions & { port: number; topic: string }): Promise<LoopRate> {
  const { port, topic, clients, recordBytes } = input
  const body = Buffer.from(`PUT ${topic} ${'x'.repeat(recordBytes)}`)
  const frame = Buffer.concat([Buffer.alloc(4), body])
  frame.writeUInt32LE(body.length)
  const sockets = await Promise.all(Array.from({ length: clients }, () => connected(port)))
  const rate = await closedLoop(input, async (client) => {
    sockets[client].write(frame)
    const [answer] = await once(sockets[client], 'data')
    if (!OK.equals(answer)) throw new Error(`a node answered ${answer}`)
  })
  for (const socket of sockets) socket.destroy()
  return rate
}

async function connected(port: number): Promise<Socket> {
  const socket = connect({ host: '127.0.0.1', port, noDelay: true })
  await once(socket, 'connect')
  return socket
}
