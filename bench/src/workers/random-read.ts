import { closeSync, openSync, readSync } from 'node:fs'
import { type Topic, Walrus, type WalrusHandle } from 'walrus-log'

export interface RandomReads {
  handle: WalrusHandle
  topic: string
  /** The number of records in the topic. A record's timestamp, in milliseconds, is `timestampFrom` plus its offset. */
  count: number
  timestampFrom: number
  /** The number of blocks for each kind of read. The kinds take turns, and a block has `blockReads` reads. */
  blocks: number
  blockReads: number
  /** Files that the baseline reads, `bareBytes` at a time. */
  files: { path: string; bytes: number }[]
  bareBytes: number
}

/** Latencies in milliseconds, by kind of read. */
export interface RandomReadSamples {
  offset: number[]
  time: number[]
  bare: number[]
}

/** Times single-record reads by offset and by timestamp, and bare preads, in alternating blocks. */
export async function randomReads(input: RandomReads): Promise<RandomReadSamples> {
  const { handle, count, timestampFrom, blocks, blockReads } = input
  const walrus = await Walrus.attach(handle)
  const topic: Topic<Uint8Array> = await walrus.topic(input.topic)
  const random = randomNumbers(count)
  const bare = new BarePreads(input)
  const samples: RandomReadSamples = { offset: [], time: [], bare: [] }
  // The first block is JIT warm-up.
  for (let block = 0; block <= blocks; block++) {
    const into = block === 0 ? { offset: [], time: [], bare: [] } : samples
    for (let read = 0; read < blockReads; read++) {
      const offset = random()
      await timed(into.offset, () => readOne(topic, offset, offset))
    }
    for (let read = 0; read < blockReads; read++) {
      const offset = random()
      await timed(into.time, () => readOne(topic, new Date(timestampFrom + offset), offset))
    }
    for (let read = 0; read < blockReads; read++) {
      const fraction = random() / count
      await timed(into.bare, async () => bare.read(fraction))
    }
  }
  bare.close()
  await walrus.close()
  return samples
}

async function timed(into: number[], action: () => Promise<void>): Promise<void> {
  const startMs = performance.now()
  await action()
  into.push(performance.now() - startMs)
}

async function readOne(topic: Topic<Uint8Array>, from: number | Date, expected: number): Promise<void> {
  for await (const batch of topic.read({ from, partition: 0 })) {
    for (const record of batch) {
      if (record.offset !== expected) throw new Error(`read record ${record.offset} instead of ${expected}`)
      if (record.bytes!.length === 0) throw new Error(`record ${record.offset} is empty`)
      return
    }
  }
  throw new Error(`record ${expected} was not found`)
}

class BarePreads {
  readonly #files: { descriptor: number; bytes: number }[]
  readonly #chunk: Uint8Array

  constructor({ files, bareBytes }: RandomReads) {
    this.#files = files.map(({ path, bytes }) => ({ descriptor: openSync(path, 'r'), bytes }))
    this.#chunk = new Uint8Array(bareBytes)
  }

  /** Reads at the position that is `fraction` (0 to 1) of the way through the files. */
  read(fraction: number): void {
    const total = this.#files.reduce((sum, { bytes }) => sum + bytes, 0)
    let position = Math.floor(fraction * total)
    for (const { descriptor, bytes } of this.#files) {
      if (position < bytes) {
        readSync(descriptor, this.#chunk, 0, this.#chunk.length, position)
        return
      }
      position -= bytes
    }
  }

  close(): void {
    for (const { descriptor } of this.#files) closeSync(descriptor)
  }
}

/** A deterministic generator of integers below `limit`. */
function randomNumbers(limit: number): () => number {
  let state = 1
  return () => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0
    return Math.floor((state / 2 ** 32) * limit)
  }
}
