// One build's workloads on a host or a cluster, for bench-release.mjs: `node release-workloads.mjs BUILD DIRECTORY [NODES]`.

import { once } from 'node:events'
import { connect } from 'node:net'
import { awaited, fill, importBuild, rateOf, rateOfSubscription, serve } from './workload-parts.mjs'

const [build, directory, nodeList] = process.argv.slice(2)
const nodes = nodeList ? nodeList.split(',') : []
const { Cluster, Walrus, defineJournaledActor } = await importBuild(build)

const VALUE = new Uint8Array(727)
const KEYS = 2000
// The sizes of one run, which takes a few tenths of a second, so that the builds take several turns.
const [RECORDS, SENT, BACKLOG] = nodes.length === 0 ? [300_000, 100_000, 10_000] : [100_000, 20_000, 5000]
const SUBSCRIBED = 10_000

/** @typedef {Pick<import('../../dist/index.js').Walrus, 'topic' | 'entities' | 'subscribe' | 'queue'>} Log */
/** @type {import('./workload-parts.mjs').Workloads} */
const workloads = {}
let names = 0

/** @param {Log} walrus @param {number} records @param {number} partitions */
const filledTopic = async (walrus, records, partitions) =>
  fill(await walrus.topic(`source-${names++}`, { codec: 'json', partitions }), records, KEYS)

/** @param {Log} walrus */
function addLogWorkloads(walrus) {
  const openSink = () => walrus.topic('sink', { retention: { bytes: 2e8 }, segmentBytes: 64 << 20 })
  for (const clients of [1, 16, 100])
    workloads[`append-${clients}`] = async () => {
      const sink = await openSink()
      const producers = Array.from({ length: clients }, () => sink.producer())
      return awaited(clients, (client) => producers[client].append(VALUE))
    }
  workloads['send'] = async () => {
    const producer = (await openSink()).producer()
    return () =>
      rateOf(async () => {
        for (let n = 0; n < SENT; n++) while (!producer.send(VALUE)) await producer.ready()
        await producer.flush()
        return SENT
      })
  }
  workloads['read'] = async () => {
    const source = await filledTopic(walrus, RECORDS, 2)
    return () =>
      rateOf(async () => {
        let records = 0
        for (let pass = 0; pass < 4; pass++)
          for await (const batch of source.read()) for (const { value } of batch) if (value >= 0) records++
        return records
      })
  }
  // Skip releases without entities. They also lack `each`, which was added at the same time.
  if (!('entities' in walrus)) return
  workloads['each'] = async () => {
    const source = await filledTopic(walrus, RECORDS, 2)
    return () =>
      rateOf(async () => {
        const consumer = source.consumer(`group-${names++}`, { follow: false, checkpoint: { every: 10_000 } })
        await consumer.each(() => {}, { parallel: 32 })
        return RECORDS
      })
  }
  addEntityWorkloads(walrus)
  if ('queue' in walrus) addQueueWorkloads(walrus)
}

/** @param {Log} walrus */
function addQueueWorkloads(walrus) {
  for (const clients of [1, 100])
    workloads[`job-${clients}`] = async () => {
      const echoes = await walrus.queue(`echoes-${clients}`)
      echoes.work((input) => input, { parallel: 100 })
      return awaited(clients, async (client) => echoes.result((await echoes.add(client)).id))
    }
  workloads['backlog'] = async () => async () => {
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
function addEntityWorkloads(walrus) {
  /** @type {import('../../dist/index.js').JournaledOptions<{ add(): Promise<number>, onRecords(): Promise<void> }, number, number, undefined>} */
  const counter = {
    initial: 0,
    apply: (count, added) => count + added,
    commands: (_context, { persist }) => ({ add: () => persist(1, (count) => count), onRecords: () => persist(1) }),
  }
  const openCounters = () =>
    walrus.entities(defineJournaledActor(counter), { topic: `counters-${names++}`, partitions: 1 })
  workloads['ask'] = async () => {
    const counters = await openCounters()
    return awaited(1000, (_, calls) =>
      counters
        .get(`k${calls % KEYS}`)
        .ask.with({ timeoutMs: 60_000 })
        .add(),
    )
  }
  workloads['subscription'] = async () => {
    const payments = await filledTopic(walrus, SUBSCRIBED, 1)
    return async () => {
      const subscribers = await openCounters()
      const subscription = await walrus.subscribe(payments, subscribers, { group: `group-${names++}` })
      const rate = await rateOfSubscription(subscription, SUBSCRIBED)
      await subscribers.close()
      return rate
    }
  }
}

async function textWorkload() {
  const sockets = Array.from({ length: 16 }, (_, n) => {
    const [host, port] = nodes[n % nodes.length].split(':')
    return connect({ host, port: Number(port), noDelay: true })
  })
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
  return awaited(16, (client) => request(client, put))
}

if (nodes.length === 0) addLogWorkloads(await Walrus.open(directory))
else {
  if (Cluster !== undefined) addLogWorkloads(await Cluster.connect(nodes))
  workloads['put-16'] = textWorkload
}
serve(workloads)
