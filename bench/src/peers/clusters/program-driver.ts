// The driver for a Walrus cluster (see `orders.ts`). It runs all clients in one process; its arguments are the node addresses.
import { createInterface } from 'node:readline'
import type { Producer } from 'walrus-log'
import { Cluster } from 'walrus-log'
import type { Answer, Order } from './orders.js'

const VALUE_BYTES = 1024
const HEAD_BYTES = 12
const FILLINGS = 251
const NUMBERS = 1e9
const ZERO = 48

const letters = Buffer.alloc(VALUE_BYTES + FILLINGS)
for (let at = 0, state = 1; at < letters.length; at++) {
  state = (state * 75) % 65_537
  letters[at] = 97 + (state % 26)
}
/** A producer copies the value before returning, so the buffers are reused and only their prefixes are rewritten. */
const values = Array.from({ length: FILLINGS }, (_, from) =>
  Buffer.concat([Buffer.alloc(HEAD_BYTES), letters.subarray(from)], VALUE_BYTES),
)

function valueFor(client: number, number: number): Buffer {
  const value = values[(client + number) % FILLINGS]
  for (let at = 2, digits = client; at >= 0; at--, digits = (digits / 10) | 0) value[at] = ZERO + (digits % 10)
  for (let at = HEAD_BYTES - 1, digits = number; at > 2; at--, digits = (digits / 10) | 0)
    value[at] = ZERO + (digits % 10)
  return value
}

const walrus = await Cluster.connect(process.argv.slice(2))
/** The topics that were written last, and how many entries each client has written to them. */
let written: string[] = []
let counts: number[] = []
const sum = (some: readonly number[]): number => some.reduce((all, count) => all + count, 0)

const open = (topics: string[]) =>
  Promise.all(topics.map((topic) => walrus.topic<Uint8Array>(topic, { codec: 'bytes' })))

async function write({ topics, clients, depth, seconds }: Extract<Order, { do: 'write' }>): Promise<Answer> {
  const opened = await open(topics)
  const producers = Array.from({ length: clients }, (_, client) =>
    opened[client % opened.length].producer({ onFull: 'drop' }),
  )
  if (`${topics}` !== `${written}`) counts = producers.map(() => 0)
  written = topics
  await Promise.all(producers.map((producer, client) => producer.append(valueFor(client, counts[client]++))))
  const before = sum(counts)
  const startMs = performance.now()
  const endMs = startMs + seconds * 1000
  let waitMsMax = 0
  async function waitForEach(producer: Producer<Uint8Array>, client: number): Promise<void> {
    for (let sentMs = performance.now(); sentMs < endMs;) {
      await producer.append(valueFor(client, counts[client]++))
      const nowMs = performance.now()
      waitMsMax = Math.max(waitMsMax, nowMs - sentMs)
      sentMs = nowMs
    }
  }
  /** Keeps the lane full. A lane holds just under 1,000 entries, which is about the default depth. */
  async function keepFull(producer: Producer<Uint8Array>, client: number): Promise<void> {
    while (performance.now() < endMs) {
      while (producer.send(valueFor(client, counts[client]))) counts[client]++
      await producer.ready()
    }
    await producer.flush()
  }
  await Promise.all(producers.map(depth === 1 ? waitForEach : keepFull))
  const answer = { count: sum(counts) - before, seconds: (performance.now() - startMs) / 1000, waitMsMax }
  await Promise.all(producers.map((producer) => producer.close()))
  return answer
}

async function readBack(topics: string[]): Promise<Answer> {
  const opened = await open(topics)
  const next = counts.map(() => 0)
  const startMs = performance.now()
  for (const topic of opened) {
    for await (const batch of topic.read()) {
      for (const { bytes, offset } of batch) {
        let digits = 0
        for (let at = 0; at < HEAD_BYTES; at++) digits = digits * 10 + bytes![at] - ZERO
        const client = Math.floor(digits / NUMBERS)
        if (!valueFor(client, next[client]++).equals(bytes!))
          throw new Error(`entry ${offset} differs from what was sent`)
      }
    }
  }
  if (`${next}` !== `${counts}`) throw new Error(`${sum(next)} entries were read, but ${sum(counts)} were acknowledged`)
  return { count: sum(next), seconds: (performance.now() - startMs) / 1000 }
}

async function execute(order: Order): Promise<Answer> {
  if (order.do === 'write') return write(order)
  if (order.do === 'read') return readBack(order.topics)
  await open(order.topics)
  return { count: 0, seconds: 0 }
}

for await (const line of createInterface(process.stdin))
  process.stdout.write(`${JSON.stringify(await execute(JSON.parse(line)))}\n`)
await walrus.close()
