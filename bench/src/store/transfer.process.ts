// Runs one transfer, and prints the result (`Transferred`). Each transfer has its own process, so that its peak memory can be measured.

import { open } from 'node:fs/promises'
import { Walrus } from 'walrus-log'
import { filesBelow } from '../disk.js'
import { produce } from '../workers/produce.js'
import { type Place, plainClient } from './server.js'

export interface Transfer {
  kind: keyof typeof TRANSFERS
  directory: string
  /** Location of the log, or of the plain client's objects. */
  place: Place
  records: number
}

export interface Transferred {
  seconds: number
  cpuSeconds: number
  peakBytes: number
}

const TOPIC = 'measured'
const RECORD_BYTES = 1000
const SEGMENT_BYTES = 128 * 1024 * 1024
const OBJECT_BYTES = 8 * 1024 * 1024
const REQUESTS_AT_ONCE = 4
const MAP = new URL('../workers/scan-map.js', import.meta.url)

async function timed(work: () => Promise<unknown>): Promise<Omit<Transferred, 'peakBytes'>> {
  const [startMs, before] = [performance.now(), process.cpuUsage()]
  await work()
  const { user, system } = process.cpuUsage(before)
  return { seconds: (performance.now() - startMs) / 1000, cpuSeconds: (user + system) / 1e6 }
}

/** Splits the segment files into objects, and calls `move` for each. Each concurrent request reuses one buffer. */
async function eachObject(
  directory: string,
  move: (key: string, buffer: Buffer, path: string, position: number) => Promise<unknown>,
): Promise<void> {
  const objects = filesBelow(directory, ['.log']).flatMap(({ path, bytes }) =>
    Array.from({ length: Math.ceil(bytes / OBJECT_BYTES) }, (_, at) => {
      const position = at * OBJECT_BYTES
      return { path, position, length: Math.min(OBJECT_BYTES, bytes - position) }
    }),
  )
  const rest = objects.entries()
  const run = async (): Promise<void> => {
    const buffer = Buffer.allocUnsafeSlow(OBJECT_BYTES)
    for (const [at, { path, position, length }] of rest)
      await move(String(at), buffer.subarray(0, length), path, position)
  }
  await Promise.all(Array.from({ length: REQUESTS_AT_ONCE }, run))
}

const TRANSFERS = {
  /** Writes the local log that the other transfers use. */
  async fill({ directory, records }: Transfer) {
    await using walrus = await Walrus.open(directory, { durability: 'os' })
    await walrus.topic(TOPIC, { segmentBytes: SEGMENT_BYTES })
    return await timed(() =>
      produce(walrus, { topic: TOPIC, recordBytes: RECORD_BYTES, count: records, wait: 'await' }),
    )
  },

  plainUpload({ directory, place }: Transfer) {
    const store = plainClient(place)
    return timed(() =>
      eachObject(directory, async (key, buffer, path, position) => {
        const file = await open(path)
        await file.read(buffer, 0, buffer.length, position).finally(() => file.close())
        await store.put(key, [buffer])
      }),
    )
  },

  plainDownload({ directory, place }: Transfer) {
    const store = plainClient(place)
    return timed(() =>
      eachObject(directory, async (key, into) => {
        const bytes = await store.get(key, { into, bytesMax: into.length })
        if (bytes?.length !== into.length) throw new Error(`object ${key} is not ${into.length} bytes long`)
      }),
    )
  },

  /** Times only the upload, and not the store check and fence write that happen while the log opens. */
  async upload({ directory, place }: Transfer) {
    await using walrus = await Walrus.open(directory, { store: place })
    return await timed(() => walrus.stored())
  },

  async scan({ place, records }: Transfer) {
    await using walrus = await Walrus.open(place.url, { readOnly: true, store: place })
    return await timed(async () => {
      const found = await walrus.scan<number>(TOPIC, MAP, { reduce: (left, right) => left + right })
      if (found !== records * RECORD_BYTES)
        throw new Error(`${found} bytes were read, but ${records * RECORD_BYTES} were sent`)
    })
  },
}

const transfer = JSON.parse(process.argv[2]) as Transfer
const times = await TRANSFERS[transfer.kind](transfer)
const result: Transferred = { ...times, peakBytes: process.resourceUsage().maxRSS * 1024 }
process.stdout.write(JSON.stringify(result))
