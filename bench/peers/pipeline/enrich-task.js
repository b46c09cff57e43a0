// Runs the example's handler in a pool. JSON is parsed and written here, to spare the main thread.
import enrich from './enrich.js'

export default (texts) => {
  const rows = []
  const counts = {}
  const tx = {
    append(_topic, row) {
      rows.push(JSON.stringify(row))
      counts[row.browser] = (counts[row.browser] ?? 0) + 1
    },
  }
  for (const text of texts) enrich({ value: JSON.parse(text) }, tx)
  return { rows, counts }
}
