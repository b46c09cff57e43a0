import { DatabaseSync } from 'node:sqlite'

const db = new DatabaseSync(`${process.env.DATA_DIR ?? './data'}/visits.db`, { timeout: 5000 })
db.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
  CREATE TABLE IF NOT EXISTS visits (id INTEGER, host TEXT, path TEXT, browser TEXT);
  CREATE TABLE IF NOT EXISTS positions (part INTEGER PRIMARY KEY, position TEXT)`)
const insert = db.prepare('INSERT INTO visits VALUES (?, ?, ?, ?)')
const move = db.prepare(`REPLACE INTO positions SELECT ?1, ?2
  WHERE ?3 IS (SELECT position FROM positions WHERE part = ?1)`)

export const positions = () => Array.from(db.prepare('SELECT position FROM positions').all(), (row) => row.position)
export const retryMs = () => 1000

// The rows and their position are stored together, so a crash neither skips nor repeats a row.
/** @type {import('walrus-log').DeliverBatch<Record<string, string | number>>} */
export default (records, { positions, previous }) => {
  db.exec('BEGIN')
  using cleanUp = new DisposableStack()
  cleanUp.defer(() => db.isTransaction && db.exec('ROLLBACK'))
  for (const [part, position] of positions)
    if (move.run(part, position, previous.get(part) ?? null).changes !== 1) throw new Error('these rows are stored')
  for (const { value } of records) insert.run(value.id, value.host, value.path, value.browser)
  db.exec('COMMIT')
}
