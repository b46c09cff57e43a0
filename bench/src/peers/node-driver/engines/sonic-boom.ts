import type { EventEmitter } from 'node:events'
import { once } from 'node:events'
import { join } from 'node:path'
import { syncEachSecond, syncNothing } from '../each-second.js'
import type { Engine } from '../engine.js'
import { loadPackage } from '../package-loader.js'
import { followPlainFile, newDoorbell, replayPlainFile, ring } from '../plain-file.js'

interface SonicBoom extends EventEmitter {
  write(value: Uint8Array): boolean
  /** Never pass a callback: it would force a sync, regardless of the `fsync` option. */
  flush(): void
  end(): void
}
type SonicBoomClass = new (options: Record<string, unknown>) => SonicBoom

/** The size of each write. sonic-boom recommends a few KiB for throughput, but larger writes are faster. */
const WRITE_BYTES = 64 * 1024
const WRITE_BYTES_MAX = 1024 * 1024
/** The write size when fsync is on. It is larger than all records in flight together, so that one write and one sync cover them all. */
const SYNCED_BYTES_MAX = 32 * 1024 * 1024

export const engine: Engine = {
  async open({ assignment, topic }) {
    const { durability, depth } = assignment
    const { SonicBoom } = loadPackage<{ SonicBoom: SonicBoomClass }>(assignment.packages, 'sonic-boom')
    const path = join(assignment.directory, topic)
    const isSynced = durability === 'each'
    const isFollowed = assignment.kind === 'tail'
    const doorbell = newDoorbell()
    const stream = new SonicBoom({
      dest: path,
      // Writing on the calling thread gives the lowest latency.
      sync: isFollowed,
      contentMode: 'buffer',
      minLength: isSynced ? SYNCED_BYTES_MAX - 1 : WRITE_BYTES,
      maxWrite: isSynced ? SYNCED_BYTES_MAX : WRITE_BYTES_MAX,
      fsync: isSynced,
    })
    await once(stream, 'ready')
    const endSyncing = durability === 'second' ? await syncEachSecond([path]) : syncNothing
    let unwrittenBytes = 0
    stream.on('write', (bytes: number) => {
      unwrittenBytes -= bytes
    })

    function write(value: Uint8Array): boolean {
      unwrittenBytes += value.length
      return stream.write(value)
    }

    /** Resolves once everything submitted has been written, and synced if `fsync` is set. */
    async function written(): Promise<void> {
      while (unwrittenBytes > 0) {
        const drained = once(stream, 'drain')
        stream.flush()
        await drained
      }
    }

    async function send(values: Uint8Array[]): Promise<void> {
      let hasRoom = true
      for (const value of values) hasRoom = write(value)
      if (isSynced || isFollowed) await written()
      else if (!hasRoom) await once(stream, 'drain')
      if (isFollowed) ring(doorbell)
    }

    return {
      shared: doorbell,
      async produce(source) {
        while (!source.isOver) {
          if (isSynced) await send(source.takeMany(depth))
          else if (!write(source.take())) await once(stream, 'drain')
        }
        await written()
      },
      send,
      settled: written,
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
