// Keeps a SQLite table of orders in sync with the topic.
import { DatabaseSync } from 'node:sqlite'

/** @param {string} file */
export function openDatabase(file) {
  // With SQLite's defaults, any query from another connection would make an update fail with "database is locked".
  const db = new DatabaseSync(file, { timeout: 5000 })
  db.exec(`
    PRAGMA journal_mode = WAL;
    CREATE TABLE IF NOT EXISTS orders (part INTEGER, at INTEGER, id TEXT, amount INTEGER);
    CREATE TABLE IF NOT EXISTS positions (part INTEGER PRIMARY KEY, position TEXT)`)
  return db
}

/** @param {DatabaseSync} db @param {() => void} change */
function inTransaction(db, change) {
  db.exec('BEGIN')
  try {
    change()
    db.exec('COMMIT')
  } finally {
    if (db.isTransaction) db.exec('ROLLBACK')
  }
}

/**
 * Applies the records that are not in the database yet.
 *
 * @param {DatabaseSync} db
 * @param {import('walrus-log').Topic<{ id: string, amount: number }>} orders
 */
export async function catchUp(db, orders) {
  const insert = db.prepare('INSERT INTO orders VALUES (?, ?, ?, ?)')
  const undo = db.prepare('DELETE FROM orders WHERE part = ? AND at >= ?')
  const move = db.prepare('INSERT OR REPLACE INTO positions VALUES (?, ?)')
  const stored = db.prepare('SELECT position FROM positions')
  for (;;) {
    const positions = stored.all().map((row) => String(row['position']))
    try {
      for await (const batch of orders.read({ positions })) {
        // The rows and the position change together, so a kill neither skips nor repeats a record.
        inTransaction(db, () => {
          for (const { partition, offset, value } of batch) insert.run(partition, offset, value.id, value.amount)
          move.run(batch.partition, batch.position)
        })
      }
      return
    } catch (thrown) {
      const error = /** @type {Required<import('walrus-log').WalrusError>} */ (thrown)
      if (error.code !== 'LOG_DIVERGED') throw error
      inTransaction(db, () => {
        const { changes } = undo.run(error.partition, error.offset)
        move.run(error.partition, error.resumeAt)
        console.log(`Partition ${error.partition} diverges at offset ${error.offset}: ${changes} rows are removed.`)
      })
    }
  }
}
