import { once } from 'node:events'
import { createWriteStream, fdatasync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { syncEachSecond, syncNothing } from '../each-second.js'
import type { Engine } from '../engine.js'
import { followPlainFile, newDoorbell, replayPlainFile, ring } from '../plain-file.js'
import type { Source } from '../source.js'

const sync = promisify(fdatasync)
const HIGH_WATER_BYTES = 1024 * 1024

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

    async function writeTogether(values: Uint8Array[]): Promise<void> {
      stream.cork()
      const last = values.map(written)
      stream.uncork()
      await Promise.all(last)
    }

    async function sendSynced(values: Uint8Array[]): Promise<void> {
      await writeTogether(values)
      await sync(descriptor)
    }

    async function produceSynced(source: Source): Promise<void> {
      while (!source.isOver) await sendSynced(source.takeMany(depth))
    }

    const doorbell = newDoorbell()

    async function sendFollowed(values: Uint8Array[]): Promise<void> {
      await writeTogether(values)
      ring(doorbell)
    }

    const endSyncing = durability === 'second' ? await syncEachSecond([path]) : syncNothing

    return {
      shared: doorbell,
      produce: durability === 'each' ? produceSynced : produceUnsynced,
      async send(values) {
        if (durability === 'each') return sendSynced(values)
        if (assignment.kind === 'tail') return sendFollowed(values)
        let hasRoom = true
        for (const value of values) hasRoom = stream.write(value)
        if (!hasRoom) await once(stream, 'drain')
      },
      settled: () => written(new Uint8Array(0)),
      replay: (expectation) => replayPlainFile(path, expectation),
      async close() {
        await endSyncing()
        stream.end()
        await once(stream, 'close')
      },
    }
  },

  follow: followPlainFile,
}
