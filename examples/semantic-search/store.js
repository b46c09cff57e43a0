// Runs on a thread, because SQLite blocks while it writes.
import { DatabaseSync } from 'node:sqlite'
import { sqliteSink } from 'walrus-log'

const db = new DatabaseSync(`${process.env.DATA_DIR ?? './data'}/index.db`, { timeout: 5000 })
db.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
  CREATE TABLE IF NOT EXISTS docs (id TEXT PRIMARY KEY, version INTEGER NOT NULL, vector BLOB)`)

// A re-index reads a document's older versions too. A deleted document keeps a row without a vector, so that they cannot bring it back.
const put = db.prepare(`INSERT INTO docs VALUES (:id, :version, :vector)
  ON CONFLICT DO UPDATE SET version = :version, vector = :vector WHERE version <= :version`)

/** @type {import('walrus-log').SqliteSink<{ id: string, version: number, vector: Float32Array | null }>} */
export default sqliteSink(db, 'index', (records) => {
  for (const { value } of records) put.run(value)
})
