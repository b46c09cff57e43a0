// Replaces the example's log with nothing. A web process answers at once, enriches the visits itself, and passes the rows on in batches.
import enrich from './enrich.js'

const SEND_MS = 50

const rows = []
const tx = { append: (_topic, row) => rows.push(row) }

export const visits = {
  async appendBatch(values) {
    if (rows.length === 0) setTimeout(() => process.send(JSON.stringify(rows.splice(0))), SEND_MS)
    for (const value of values) enrich({ value }, tx)
  },
}
