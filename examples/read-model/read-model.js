// Keeps a SQLite table of orders in sync with the topic.
import Database from 'libsql'

/** @param {string} file */
export function openDatabase(file) {
  const db = new Database(file)
  db.exec(`
    CREATE TABLE IF NOT EXISTS orders (part INTEGER, at INTEGER, id TEXT, amount INTEGER);
    CREATE TABLE IF NOT EXISTS positions (part INTEGER PRIMARY KEY, position TEXT)`)
  return db
}

/**
 * Applies the records that are not in the database yet.
 *
 * @param {ReturnType<typeof openDatabase>} db
 * @param {import('walrus-log').Topic<{ id: string, amount: number }>} orders
 */
export async function catchUp(db, orders) {
  const insert = db.prepare('INSERT INTO orders VALUES (?, ?, ?, ?)')
  const undo = db.prepare('DELETE FROM orders WHERE part = ? AND at >= ?')
  const move = db.prepare('INSERT OR REPLACE INTO positions VALUES (?, ?)')
  for (;;) {
    const positions = /** @type {string[]} */ (db.prepare('SELECT position FROM positions').pluck().all())
    try {
      for await (const batch of orders.read({ positions })) {
        // The rows and the position change together, so a kill neither skips nor repeats a record.
        db.transaction(() => {
          for (const { partition, offset, value, isRedriven } of batch) {
            // A redriven dead letter is a copy of an order that is already in the table.
            if (!isRedriven) insert.run(partition, offset, value.id, value.amount)
          }
          move.run(batch.partition, batch.position)
        })()
      }
      return
    } catch (thrown) {
      const error = /** @type {import('walrus-log').WalrusError} */ (thrown)
      if (error.code !== 'LOG_DIVERGED') throw error
      db.transaction(() => {
        const { changes } = undo.run(error.partition, error.offset)
        move.run(error.partition, error.resumeAt)
        console.log(`Partition ${error.partition} diverges at offset ${error.offset}: ${changes} rows are removed.`)
      })()
    }
  }
}
