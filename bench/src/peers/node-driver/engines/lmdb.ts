import { join } from 'node:path'
import { nextTurn, syncEachSecond, syncNothing } from '../each-second.js'
import type { Engine } from '../engine.js'
import { loadPackage } from '../package-loader.js'

interface Database {
  put(key: number, value: Uint8Array): Promise<boolean>
  readonly committed: Promise<boolean>
  readonly flushed: Promise<boolean>
  getRange(): Iterable<{ key: number; value: Uint8Array }>
  close(): Promise<void>
}

export const engine: Engine = {
  async open({ assignment, topic }) {
    const { durability, depth } = assignment
    const { open } = loadPackage<{ open(options: Record<string, unknown>): Database }>(assignment.packages, 'lmdb')
    const path = join(assignment.directory, `${topic}.mdb`)
    // One environment per topic, because writers to the same environment would block each other.
    const database = open({
      path,
      noSync: durability !== 'each',
      encoding: 'binary',
      keyEncoding: 'uint32',
      compression: false,
    })
    let key = 0

    async function send(values: Uint8Array[]): Promise<void> {
      for (const value of values) void database.put(key++, value)
      await (durability === 'each' ? database.flushed : database.committed)
    }

    const endSyncing = durability === 'second' ? await syncEachSecond([path]) : syncNothing

    return {
      async produce(source) {
        while (!source.isOver) {
          await send(source.takeMany(depth))
          if (durability === 'second') await nextTurn()
        }
      },
      send,
      async settled() {},
      async replay(expectation) {
        for (const { value } of database.getRange()) expectation.take(value)
      },
      async close() {
        await endSyncing()
        await database.close()
      },
    }
  },
}
