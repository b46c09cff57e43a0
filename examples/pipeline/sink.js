import { DatabaseSync } from 'node:sqlite'
import { sqliteSink } from 'walrus-log'

const db = new DatabaseSync(`${process.env.DATA_DIR ?? './data'}/visits.db`, { timeout: 5000 })
db.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
  CREATE TABLE IF NOT EXISTS visits (id INTEGER, host TEXT, path TEXT, browser TEXT)`)
const insert = db.prepare('INSERT INTO visits VALUES (?, ?, ?, ?)')

export const retryMs = () => 1000

/** @type {import('walrus-log').SqliteSink<Record<string, string | number>>} */
export default sqliteSink(db, 'visits', (records) => {
  for (const { value } of records) insert.run(value.id, value.host, value.path, value.browser)
})
