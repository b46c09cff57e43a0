import { DatabaseSync } from 'node:sqlite'
import { embed } from './model.js'

const [query] = await embed([process.argv.slice(2).join(' ')])
using db = new DatabaseSync(`${process.env.DATA_DIR ?? './data'}/index.db`, { readOnly: true, timeout: 5000 })
db.function('similarity', (bytes) => {
  const vector = new Float32Array(/** @type {Uint8Array} */ (bytes).buffer)
  return vector.reduce((sum, value, at) => sum + value * query[at], 0)
})
const best = db.prepare('SELECT id, similarity(vector) AS score FROM docs WHERE vector NOTNULL ORDER BY 2 DESC LIMIT 5')
for (const { id, score } of best.all()) console.log(Number(score).toFixed(2), id)
