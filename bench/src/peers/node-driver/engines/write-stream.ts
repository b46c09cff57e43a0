import { once } from 'node:events'
import { createWriteStream, fdatasync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { Engine } from '../engine.js'
import type { Expectation, Source } from '../source.js'

const sync = promisify(fdatasync)
const HIGH_WATER_BYTES = 1024 * 1024
const READ_BYTES = 1024 * 1024

export const engine: Engine = {
  async open({ assignment, topic }) {
    const { durability, depth } = assignment
    const path = join(assignment.directory, topic)
    const stream = createWriteStream(path, { highWaterMark: HIGH_WATER_BYTES, flags: 'a' })
    const [descriptor] = (await once(stream, 'open')) as [number]

    /** Resolves once `value` and all earlier writes are in the file. */
    const written = (value: Uint8Array): Promise<void> =>
      new Promise((resolve, reject) => stream.write(value, (error) => (error ? reject(error) : resolve())))

    async function produceUnsynced(source: Source): Promise<void> {
      while (!source.isOver) if (!stream.write(source.take())) await once(stream, 'drain')
      await written(new Uint8Array(0))
    }

    async function produceSynced(source: Source): Promise<void> {
      while (!source.isOver) {
        const values = source.takeMany(depth)
        stream.cork()
        const writes = values.map(written)
        stream.uncork()
        await Promise.all(writes)
        await sync(descriptor)
      }
    }

    return {
      produce: durability === 'each' ? produceSynced : produceUnsynced,
      replay: (expectation) => replayPlainFile(path, expectation),
      async close() {
        stream.end()
        await once(stream, 'close')
      },
    }
  },
}

/** Reads a file of unframed values, and splits it by their expected lengths. */
async function replayPlainFile(path: string, expectation: Expectation): Promise<void> {
  const file = await open(path)
  const buffer = Buffer.allocUnsafe(READ_BYTES)
  let kept = 0
  for (;;) {
    const { bytesRead } = await file.read(buffer, kept, READ_BYTES - kept)
    const end = kept + bytesRead
    let at = 0
    while (at < end && at + expectation.nextLength <= end) {
      const length = expectation.nextLength
      expectation.take(buffer.subarray(at, at + length))
      at += length
    }
    buffer.copyWithin(0, at, end)
    kept = end - at
    if (bytesRead === 0) break
  }
  await file.close()
  if (kept > 0) throw new Error(`${path} ends in the middle of a record`)
}
