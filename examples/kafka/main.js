// A Python program writes payments with a Kafka client, and an entity for each customer adds them up.
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { listenKafka, Walrus } from 'walrus-log'

const PAYMENTS_EACH = 50

const directory = mkdtempSync(join(tmpdir(), 'walrus-kafka-'))
const walrus = await Walrus.open(directory)
try {
  // With this codec the listener refuses any value that is not JSON, so an invalid value never reaches a customer.
  await walrus.topic('payments', { codec: 'json' })
  /** @type {import('walrus-log').Entities<import('./customer.actor.js').Customer>} */
  const customers = await walrus.entities(new URL('./customer.actor.js', import.meta.url), { topic: 'customers' })
  await walrus.subscribe('payments', customers, { group: 'billing' })

  const kafka = await listenKafka(walrus, { port: 0 })
  await promisify(execFile)('python3', [fileURLToPath(new URL('./producer.py', import.meta.url)), kafka.address])

  for (const name of ['ada', 'grace']) {
    const customer = customers.get(name).ask
    while ((await customer.account()).payments < PAYMENTS_EACH) await sleep(20)
    const { payments, cents } = await customer.account()
    console.log(`${name} has paid ${cents} cents in ${payments} payments`)
  }
} finally {
  // This closes the listener too.
  await walrus.close()
  rmSync(directory, { recursive: true })
}
