// Runs one build's workloads for bench-release.mjs. It sends the workload names, and then replies to each name with a measured rate.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { readJson } from '../prepare.mjs'
import { awaited, rateOf, startNodes } from './workload-parts.mjs'

const [build, place] = process.argv.slice(2)
// The first release had no top-level package and no cluster.
const { main = 'packages/actors/dist/index.js', bin } = readJson(join(build, 'package.json'))
/** @type {typeof import('../../dist/index.js')} */
const { Cluster, Walrus, defineJournaledActor } = await import(pathToFileURL(join(build, main)).href)

const VALUE = new Uint8Array(727)
const KEYS = 2000
/** The record count for fixed-size workloads, chosen so that they take about a second, as the others do. */
const RECORDS = place === 'host' ? 300_000 : 100_000
const SUBSCRIBED = RECORDS / 10
const BACKLOG = RECORDS / 10

const directory = mkdtempSync(join(tmpdir(), 'walrus-release-'))
process.on('disconnect', () => process.exit(0))
process.on('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }))

/** @typedef {Pick<import('../../dist/index.js').Walrus, 'topic' | 'entities' | 'subscribe' | 'queue'>} Log */
/** @type {Record<string, () => Promise<number>>} */
const workloads = {}
let names = 0

/** @param {Log} walrus @param {string} name @param {number} records @param {number} partitions */
async function filledTopic(walrus, name, records, partitions) {
  const topic = await walrus.topic(name, { codec: 'json', partitions })
  const producer = topic.producer()
  for (let n = 0; n < records; n++) while (!producer.send(n, { key: `k${n % KEYS}` })) await producer.ready()
  await producer.close()
  return topic
}

/** @param {Log} walrus */
async function addLogWorkloads(walrus) {
  const sink = await walrus.topic('sink', { retention: { bytes: 2e8 }, segmentBytes: 64 << 20 })
  const producers = Array.from({ length: 100 }, () => sink.producer())
  const source = await filledTopic(walrus, 'source', RECORDS, 2)
  const append = (/** @type {number} */ client) => producers[client].append(VALUE)
  for (const clients of [1, 16, 100]) workloads[`append-${clients}`] = () => rateOf(awaited(clients, append))
  workloads['send'] = () =>
    rateOf(async () => {
      for (let n = 0; n < RECORDS; n++) while (!producers[0].send(VALUE)) await producers[0].ready()
      await producers[0].flush()
      return RECORDS
    })
  workloads['read'] = () =>
    rateOf(async () => {
      let records = 0
      for (let pass = 0; pass < 4; pass++)
        for await (const batch of source.read()) for (const { value } of batch) if (value >= 0) records++
      return records
    })
  // Skip releases without entities. They also lack `each`, which was added at the same time.
  if (!('entities' in walrus)) return
  workloads['each'] = () =>
    rateOf(async () => {
      const consumer = source.consumer(`group-${names++}`, { follow: false, checkpoint: { every: 10_000 } })
      await consumer.each(() => {}, { parallel: 32 })
      return RECORDS
    })
  await addEntityWorkloads(walrus)
  if ('queue' in walrus) await addQueueWorkloads(walrus)
}

/** @param {Log} walrus */
async function addQueueWorkloads(walrus) {
  const echoes = await walrus.queue('echoes')
  echoes.work((input) => input, { parallel: 100 })
  const echo = async (/** @type {number} */ client) => echoes.result((await echoes.add(client)).id)
  for (const clients of [1, 100]) workloads[`job-${clients}`] = () => rateOf(awaited(clients, echo))
  workloads['backlog'] = async () => {
    const backlog = await walrus.queue(`backlog-${names++}`)
    const jobs = Array.from({ length: 1000 }, (_, input) => ({ input }))
    for (let added = 0; added < BACKLOG; added += jobs.length) await backlog.addAll(jobs)
    const { id } = await backlog.add(0)
    return rateOf(async () => {
      const worker = backlog.work(() => {}, { parallel: 100 })
      await backlog.result(id)
      await worker.close()
      return BACKLOG
    })
  }
}

/** @param {Log} walrus */
async function addEntityWorkloads(walrus) {
  const payments = await filledTopic(walrus, 'payments', SUBSCRIBED, 1)
  /** @type {import('../../dist/index.js').JournaledOptions<{ add(): Promise<number>, onRecords(): Promise<void> }, number, number, undefined>} */
  const counter = {
    initial: 0,
    apply: (count, added) => count + added,
    commands: (_context, { persist }) => ({ add: () => persist(1, (count) => count), onRecords: () => persist(1) }),
  }
  const openCounters = () =>
    walrus.entities(defineJournaledActor(counter), { topic: `counters-${names++}`, partitions: 1 })
  const counters = await openCounters()
  workloads['ask'] = () =>
    rateOf(
      awaited(1000, (_, calls) =>
        counters
          .get(`k${calls % KEYS}`)
          .ask.with({ timeout: 60_000 })
          .add(),
      ),
    )
  workloads['subscription'] = async () => {
    const subscribers = await openCounters()
    const subscription = await walrus.subscribe(payments, subscribers, { group: `group-${names++}` })
    const rate = await rateOf(async () => {
      while (subscription.stats().handled < SUBSCRIBED) await pause(5)
      return SUBSCRIBED
    })
    await subscription.stop()
    await subscribers.close()
    return rate
  }
}

/** @param {number[]} ports */
async function addTextWorkload(ports) {
  const sockets = Array.from({ length: 16 }, (_, n) =>
    connect({ host: '127.0.0.1', port: ports[n % 3], noDelay: true }),
  )
  /** @param {number} client @param {string} text */
  const request = async (client, text) => {
    const frame = Buffer.from(`size${text}`)
    frame.writeUInt32LE(text.length)
    sockets[client].write(frame)
    const [answer] = await once(sockets[client], 'data')
    if (answer.toString('utf8', 4) !== 'OK') throw new Error(answer.toString('utf8', 4))
  }
  await request(0, 'REGISTER text')
  const put = `PUT text ${'x'.repeat(VALUE.length)}`
  workloads['put-16'] = () => rateOf(awaited(16, (client) => request(client, put)))
}

if (place === 'host') await addLogWorkloads(await Walrus.open(directory))
else if (bin !== undefined) {
  const ports = await startNodes(join(build, bin.walrus), directory)
  if (Cluster !== undefined) await addLogWorkloads(await Cluster.connect(ports.map((port) => `127.0.0.1:${port}`)))
  await addTextWorkload(ports)
}

process.on('message', async (name) => process.send?.(await workloads[String(name)]()))
process.send?.(Object.keys(workloads))
