// Writes the topics that released/services.test.ts describes.

import { defineJournaledActor } from 'walrus-log'
import { FAR_AT, range } from './common.js'
import { writeQueues } from './queues.js'

/** @typedef {import('walrus-log').Walrus} Walrus */
/** @typedef {{ hold(name: string, at: number): Promise<void>, note(event: string): Promise<void> }} Seat */

/** How long the record and the reminder wait that must fall due only after the data is stored. */
const SOON_MS = 60_000

/** @type {import('walrus-log').JournaledOptions<Seat, string[], string, undefined>} */
const SEAT = {
  initial: [],
  apply: (events, event) => [...events, event],
  commands: (_context, { persist, remind }) => ({
    hold(name, at) {
      remind(name, { at }).note('expired')
      return persist('held')
    },
    note: (event) => persist(event),
  }),
}
const upperCase = (/** @type {unknown} */ event) => String(event).toUpperCase()
const migrate = { state: (/** @type {unknown} */ events) => [events].flat().map(upperCase), event: upperCase }

/** @param {Walrus} walrus @param {string[]} names */
const topicsOf = (walrus, names) => Promise.all(names.map((name) => walrus.topic(name, { codec: 'json' })))

/** @param {Walrus} walrus */
async function writeStages(walrus) {
  const [orders, audit, invoices, jobs] = await topicsOf(walrus, ['orders', 'audit', 'invoices', 'jobs'])
  for (const number of range(20))
    await walrus.transaction((tx) => {
      tx.append(orders, number, { key: `order-${number}` })
      tx.append(audit, number)
    })
  await orders.consumer('billing', { follow: false }).transform(
    ({ value, key }, tx) => {
      if (value === 3 || value === 4) throw new Error('no tax rate')
      tx.append(invoices, value, { key })
    },
    { order: 'partition', retryMs: [], deadLetters: 'orders.dead' },
  )
  await (await walrus.topic('orders.dead')).discard({ key: 'order-4' })
  await audit.consumer('archive', { follow: false }).each(() => {})
  await audit.pauseGroup('archive')
  await jobs.schedule('digest', { id: 'digest:1', at: FAR_AT })
  await jobs.schedule('report', { id: 'yearly', cron: '0 0 1 1 *', timeZone: 'Europe/Berlin' })

  let position
  for await (const batch of audit.read({ positions: [] })) position = batch.position
  await audit.append('after the position')
  return { position }
}

/** Returns the sink's positions after its first batch. @param {Walrus} walrus */
async function writeBuffer(walrus) {
  const lines = await walrus.topic('lines', { codec: 'json', bufferBytes: 65_536 })
  await lines.createGroup('idle')
  await lines.appendBatch(range(10))
  /** @type {string[][]} */
  const stored = []
  const options = { recordsMax: 5, waitMs: SOON_MS, positions: () => stored.at(-1) ?? [] }
  const sink = lines.consumer('sink', { follow: false })
  await sink.eachBatch((_records, { positions }) => stored.push([...positions.values()]), options)
  await lines.append('x'.repeat(65_536))
  return { positions: stored[0] }
}

/** @param {Walrus} walrus */
async function writeTrimmed(walrus) {
  const [trimmed] = await topicsOf(walrus, ['trimmed'])
  await trimmed.createGroup('late')
  // A trim removes the open segment only if that has over 256 KiB.
  await trimmed.appendBatch(range(3).map(() => 'x'.repeat(100_000)))
  await trimmed.trim({ before: 3 })
  await trimmed.consumer('late', { follow: false }).each(() => {})
}

/** Returns the id of the pending record. @param {Walrus} walrus @param {number} soonAt */
async function writeMails(walrus, soonAt) {
  const [mails] = await topicsOf(walrus, ['mails'])
  await mails.append('first')
  await mails.consumer('gone', { follow: false }).each(() => {})
  await mails.deleteGroup('gone')
  await mails.alter({ partitions: 2 })
  await mails.schedule('due', { at: soonAt, partition: 0 })
  await mails.cancelScheduled((await mails.schedule('never', { at: soonAt })).id)
  return (await mails.schedule('far', { at: FAR_AT })).id
}

/** @param {Walrus} walrus @param {number} soonAt */
async function writeSeats(walrus, soonAt) {
  const earlier = await walrus.entities(defineJournaledActor(SEAT), { topic: 'seats', partitions: 2 })
  for (const key of ['old', 'a', 'deleted']) await earlier.get(key).ask.note('new')
  await earlier.close()
  const seats = await walrus.entities(defineJournaledActor({ ...SEAT, version: 2, migrate }), { topic: 'seats' })
  await seats.get('a').ask.hold('soon', soonAt)
  await seats.get('b').ask.hold('far', FAR_AT)
  await seats.delete('deleted')
}

/** Returns what the test needs to know. The caller must stop the log before `soonAt`. @param {Walrus} walrus */
export async function writeService(walrus) {
  const queues = await writeQueues(walrus, { isRunning: false, hasRevisions: true, hasCountsAndPlaces: true })
  const stages = await writeStages(walrus)
  const buffer = await writeBuffer(walrus)
  await writeTrimmed(walrus)
  const soonAt = Date.now() + SOON_MS
  const id = await writeMails(walrus, soonAt)
  await writeSeats(walrus, soonAt)

  // These come last, so that a kill leaves them in the write-ahead log.
  const names = range(12).map((number) => `sensor-${number}`)
  const sensors = await topicsOf(walrus, names)
  for (const number of range(40)) await Promise.all(sensors.map((sensor) => sensor.append(number)))
  return { id, stages, queues, buffer, soonAt }
}
