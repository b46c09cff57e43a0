import { join } from 'node:path'
import { nextTurn } from '../each-second.js'
import type { Engine } from '../engine.js'
import { loadPackage } from '../package-loader.js'

type Operation = { type: 'put'; key: Uint8Array; value: Uint8Array } | { type: 'del'; key: Uint8Array }

interface Level {
  open(): Promise<void>
  batch(operations: Operation[], options: { sync: boolean }): Promise<void>
  values(): { nextv(count: number): Promise<Uint8Array[]>; close(): Promise<void> }
  close(): Promise<void>
}

const SECOND_MS = 1000
/** The same size as in LevelDB's own sequential write benchmark. The default of 4 MiB only creates more files. */
const WRITE_BUFFER_BYTES = 64 * 1024 * 1024
const READ_RECORDS = 1000

export const engine: Engine = {
  async open({ assignment, topic }) {
    const { durability, depth } = assignment
    const { ClassicLevel } = loadPackage<{ ClassicLevel: new (path: string, options: object) => Level }>(
      assignment.packages,
      'classic-level',
    )
    const level = new ClassicLevel(join(assignment.directory, topic), {
      keyEncoding: 'buffer',
      valueEncoding: 'buffer',
      compression: false,
      writeBufferSize: WRITE_BUFFER_BYTES,
      // Without this, only one thread can open the database.
      multithreading: assignment.kind === 'readers',
    })
    await level.open()
    let next = 0
    let lastSync = Promise.resolve()

    function keyOf(index: number): Uint8Array {
      const key = Buffer.allocUnsafe(8)
      key.writeDoubleBE(index)
      return key
    }

    const putsOf = (values: Uint8Array[]) =>
      values.map((value) => ({ type: 'put' as const, key: keyOf(next++), value }))

    return {
      async produce(source) {
        let syncedMs = performance.now()
        while (!source.isOver) {
          const puts = putsOf(source.takeMany(depth))
          // A synced write also makes all earlier writes durable.
          const sync = durability === 'each' || (durability === 'second' && performance.now() - syncedMs >= SECOND_MS)
          if (sync) syncedMs = performance.now()
          await level.batch(puts, { sync })
          if (durability === 'second') await nextTurn()
        }
        // An empty batch would not sync, so delete a key that does not exist.
        if (durability === 'second') lastSync = level.batch([{ type: 'del', key: keyOf(next) }], { sync: true })
      },
      send: (values) => level.batch(putsOf(values), { sync: durability === 'each' }),
      async settled() {},
      async replay(expectation) {
        const values = level.values()
        for (;;) {
          const some = await values.nextv(READ_RECORDS)
          if (some.length === 0) break
          for (const value of some) expectation.take(value)
        }
        await values.close()
      },
      async close() {
        await lastSync
        await level.close()
      },
    }
  },
}
