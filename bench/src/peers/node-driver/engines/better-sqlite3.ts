import { join } from 'node:path'
import type { Engine } from '../engine.js'
import { loadPackage } from '../package-loader.js'

interface Statement {
  run(value: Uint8Array): void
  iterate(): IterableIterator<{ value: Buffer }>
}
interface Database {
  pragma(text: string): unknown
  exec(text: string): void
  prepare(text: string): Statement
  transaction(work: (values: Uint8Array[]) => void): (values: Uint8Array[]) => void
  close(): void
}

export const engine: Engine = {
  async open({ assignment, topic }) {
    const { durability, depth } = assignment
    const open = loadPackage<new (path: string) => Database>(assignment.packages, 'better-sqlite3')
    const path = join(assignment.directory, `${topic}.sqlite`)
    // One database per topic, because writers to the same database would block each other.
    const database = new open(path)
    database.pragma('journal_mode = WAL')
    database.pragma(`synchronous = ${durability === 'each' ? 'FULL' : 'OFF'}`)
    database.exec('CREATE TABLE records (id INTEGER PRIMARY KEY, value BLOB NOT NULL)')
    const insert = database.prepare('INSERT INTO records (value) VALUES (?)')
    const insertAll = database.transaction((values) => {
      for (const value of values) insert.run(value)
    })

    return {
      async produce(source) {
        while (!source.isOver) insertAll(source.takeMany(depth))
      },
      async replay(expectation) {
        for (const { value } of database.prepare('SELECT value FROM records ORDER BY id').iterate())
          expectation.take(value)
      },
      async close() {
        database.close()
      },
    }
  },
}
