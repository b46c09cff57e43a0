// Kills a service, simulates the loss of its host, and compares its read model with the log.
import { deepStrictEqual, ok } from 'node:assert/strict'
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { Walrus } from 'walrus-log'
import { catchUp, openDatabase } from './read-model.js'

const [url = ''] = process.argv.slice(2)
if (url !== '' && !process.env['AWS_ENDPOINT_URL']) {
  console.error('usage: node main.js [s3://BUCKET/PREFIX], with AWS_ENDPOINT_URL and the keys set for a bucket')
  process.exit(2)
}
const folder = mkdtempSync(path.join(tmpdir(), 'walrus-read-model-'))
const [directory, file] = ['log', 'orders.db'].map((name) => path.join(folder, name))

async function runUntilKilled() {
  const service = fork(fileURLToPath(new URL('./service.js', import.meta.url)), [directory, file, url])
  service.on('message', (taken) => taken === 30 && service.kill('SIGKILL'))
  await once(service, 'close')
  ok(service.killed, 'the service has failed')
  console.log('The service is killed.')
}

await runUntilKilled()
await runUntilKilled()
rmSync(directory, { recursive: true })
if (url === '') renameSync(`${directory}-backup`, directory)
console.log(`The log's host is lost. Its successor continues from the ${url === '' ? 'backup' : 'bucket'}.`)
await runUntilKilled()

const walrus = await Walrus.open(directory, { store: url || undefined })
/** @type {import('walrus-log').Topic<{ id: string, amount: number }>} */
const orders = await walrus.topic('orders')
const db = openDatabase(file)
await catchUp(db, orders)
const ids = []
for await (const batch of orders.read()) for (const { value } of batch) ids.push(value.id)
const stored = Array.from(db.prepare('SELECT id FROM orders ORDER BY id').all(), ({ id }) => id)
deepStrictEqual(stored, ids.sort())
console.log(`SQLite has the log's ${ids.length} orders: none missing, none doubled, none left over.`)
db.close()
await walrus.close()
rmSync(folder, { recursive: true })
