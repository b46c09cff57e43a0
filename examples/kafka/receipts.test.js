// Tests the service with a real Kafka client and no broker. Each test has a log of its own.
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, test } from 'node:test'
import kafkajs from 'kafkajs'
import { listenKafka, Walrus } from 'walrus-log'
import { startReceipts } from './receipts.js'

/** @type {string} */
let directory
/** @type {Walrus} */
let walrus
/** @type {import('kafkajs').Kafka} */
let kafka

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'walrus-kafka-'))
  walrus = await Walrus.open(directory)
  const { address } = await listenKafka(walrus, { port: 0 })
  kafka = new kafkajs.Kafka({ brokers: [address], logLevel: kafkajs.logLevel.NOTHING })
})

afterEach(async () => {
  await walrus.close()
  rmSync(directory, { recursive: true })
})

/** Appends an order through Walrus, runs the service, and returns the order's receipt. @param {object} order */
async function receiptFor(order) {
  const orders = await walrus.topic('orders', { codec: 'json' })
  const receipts = (await walrus.topic('receipts', { codec: 'json' })).consumer('test')
  await orders.append(order, { key: 'ada' })
  const stop = await startReceipts(kafka)
  try {
    for await (const { value } of receipts) return value
  } finally {
    await receipts.commit()
    await receipts.close()
    await stop()
  }
}

test('an order gets a receipt with its total', async () => {
  assert.deepEqual(await receiptFor({ count: 3, cents: 250 }), { total: 750 })
})

test('a restarted service continues after the last order that it handled', async () => {
  await receiptFor({ count: 1, cents: 100 })
  assert.deepEqual(await receiptFor({ count: 2, cents: 100 }), { total: 200 })
})
