// An application that uses every feature, written against the public API. Each operation is something that a request handler might do.
//
//   append, producer, transaction, schedule, and the connections ──▶ events ──▶ a reader, which counts each record
//   each ──▶ jobs ── each ──▶ counted by the handler, or from jobs.dead
//   transform ──▶ orders ── transform ──▶ events
//   queue, small-queue ──▶ their queues ──▶ counted by the worker, or from the result
//
// Every record has a source and a number, so the check that none is lost or duplicated needs constant memory.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { request } from 'node:http'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import { Cluster, defineActor, listenConsole } from 'walrus-log'
import counter from './counter.actor.js'

/** @typedef {import('walrus-log').Walrus} Walrus */
/** @typedef {{ source: string, number: number, padding?: string }} Numbered */
/** @typedef {import('walrus-log').Topic<Numbered>} Topic */
/** @typedef {import('walrus-log').JobQueue<Numbered, Numbered>} JobQueue */
/**
 * @typedef {object} WorkloadOptions
 * @property {string[]} addresses of the nodes' client ports; empty on one host
 * @property {() => Promise<string>} kafkaAddress
 * @property {number} paddingBytes of the records that fill the internal topics
 * @property {(error: unknown) => void} onFault
 */

/** Records stay long enough for a reader that a heap snapshot has stopped. */
const SHORT = /** @type {const} */ ({ codec: 'json', partitions: 2, segmentMs: 20_000, retention: { ms: 120_000 } })
/** The number of entities that are never deleted, and of the keys of the compacted topic. */
const KEYS = 32
/** A queue with default settings levels off only after several times the 100,000 jobs that it keeps. */
const JOBS_PER_CALL = 500
const SMALL_LIMITS = { concurrency: 4, concurrencyPerTenant: 1, keepMax: 100, keepMs: 60_000, keepFailedMs: 60_000 }
const TIMEOUT_MS = 120_000
const RETRY_MS = 200
const ECHO = new URL('./echo.actor.js', import.meta.url)
const COUNTER = new URL('./counter.actor.js', import.meta.url)

/** Checks that each number of one source arrives exactly once. */
class Tally {
  sent = 0
  /** All numbers below this one have arrived. */
  next = 0
  /** @type {Set<number>} */
  #early = new Set()

  /** @param {Numbered} record */
  see({ source, number }) {
    assert.ok(number >= this.next && !this.#early.has(number), `record ${number} of ${source} is duplicated`)
    this.#early.add(number)
    while (this.#early.delete(this.next)) this.next++
  }
}

/** @param {Walrus} walrus @param {WorkloadOptions} options */
export async function openWorkload(walrus, { addresses, kafkaAddress, paddingBytes, onFault }) {
  const padding = '.'.repeat(paddingBytes)
  const [events, jobs, dead, orders, profiles, fixed] = /** @type {Topic[]} */ (
    await Promise.all([
      ...['events', 'jobs', 'jobs.dead', 'orders'].map((name) => walrus.topic(name, SHORT)),
      walrus.topic('profiles', { codec: 'json', cleanup: 'compact', segmentEntries: 128, deleteGraceMs: 1000 }),
      walrus.topic('fixed', { codec: 'json' }),
    ])
  )
  await fixed.appendBatch(Array.from({ length: 10 }, (_, number) => ({ source: 'fixed', number })))

  /** @type {Map<string, Tally>} */
  const tallies = new Map()
  /** @param {string} source @returns {Numbered} */
  const numbered = (source) => {
    if (!tallies.has(source)) tallies.set(source, new Tally())
    return { source, number: /** @type {Tally} */ (tallies.get(source)).sent++ }
  }
  /** @param {{ value: Numbered }} record */
  const see = ({ value }) => {
    try {
      tallies.get(value.source)?.see(value)
    } catch (error) {
      onFault(error)
    }
  }
  /** @param {Topic} topic */
  const follow = async (topic) => {
    for await (const batch of topic.read({ follow: true })) for (const record of batch) see(record)
  }
  /** @type {import('walrus-log').Deliver<Numbered>} */
  const work = (record, { attempt }) => {
    if (record.value.number % 7 === 0 || (record.value.number % 3 === 0 && attempt === 1)) throw new Error('job failed')
    see(record)
  }
  /** @type {import('walrus-log').Transform<Numbered>} */
  const forward = ({ value }, tx) => {
    tx.append(events, value)
    if (value.number % 5 === 0 && tx.attempt === 1) throw new Error('order failed')
  }

  /** Starts a part of the application on first use, so that a single operation can be measured alone. @type {<Part>(start: () => Part) => () => Part} */
  const lazy = (start) => {
    /** @type {ReturnType<typeof start>} */
    let part
    return () => (part ??= start())
  }
  const worker = lazy(() =>
    jobs
      .consumer('work')
      .each(work, { retryMs: [10], deadLetters: dead.name })
      .catch(onFault),
  )
  const stage = lazy(() =>
    orders
      .consumer('stage')
      .transform(forward, { retryMs: [10] })
      .catch(onFault),
  )
  const defaultQueue = lazy(async () => {
    const queue = /** @type {JobQueue} */ (await walrus.queue('queue'))
    const handle = (/** @type {Numbered} */ value) => {
      see({ value })
      return value
    }
    queue.work(handle, { parallel: 100 }).closed.catch(onFault)
    return queue
  })
  const smallQueue = lazy(async () => {
    const queue = /** @type {JobQueue} */ (await walrus.queue('small-queue', SMALL_LIMITS))
    // The oldest job must not keep the later records.
    await queue.add({ source: 'never', number: 0 }, { afterMs: 1e10 })
    /** @type {import('walrus-log').JobHandler<Numbered, Numbered>} */
    const handle = (value, { attempt, progress }) => {
      progress(attempt)
      if (value.number % 7 === 0 || (value.number % 3 === 0 && attempt === 1)) throw new Error('job failed')
      return value
    }
    queue.work(handle, { parallel: 4, retryMs: [1], timeoutMs: TIMEOUT_MS }).closed.catch(onFault)
    return queue
  })
  /** Opens a queue with a worker, and runs one job. @param {string} name */
  const usedQueue = async (name) => {
    const queue = await walrus.queue(name)
    const worker = queue.work((input) => input)
    assert.equal(await queue.result((await queue.add(name)).id), name)
    return worker
  }
  const page = lazy(() => listenConsole(walrus, { port: 0 }))
  const broker = lazy(kafkaAddress)
  /** @param {number} round */
  const kafkaClient = async (round) => {
    const { Kafka, logLevel } = await import('kafkajs')
    const patient = { connectionTimeout: TIMEOUT_MS, retry: { retries: 30, maxRetryTime: 4000 } }
    return new Kafka({ ...patient, brokers: [await broker()], clientId: `client-${round}`, logLevel: logLevel.NOTHING })
  }
  const journaled = lazy(() => walrus.spawn(counter, { name: 'counter' }))
  const counters = lazy(async () => {
    const small = { partitions: 2, threads: 1, segmentBytes: 64 * 1024, keepBytes: 256 * 1024, replayMax: 64 }
    const entities = await walrus.entities(COUNTER, { ...small, topic: 'counters', awakeMax: 8, idleMs: 2000 })
    // By default, the tombstones of deleted entities keep their segments for a day.
    await walrus.topic('counters.states', { deleteGraceMs: 30_000 })
    return /** @type {import('walrus-log').Entities<import('./counter.actor.js').Counter>} */ (entities)
  })
  /** @param {string} key */
  const askCounter = async (key) => (await counters()).get(key).ask.with({ timeoutMs: TIMEOUT_MS })
  let added = 0
  let journaledCount = 0
  for (const topic of [events, dead]) follow(topic).catch(onFault)

  /** @type {Record<string, (round: number) => Promise<unknown>>} */
  const operations = {
    topic: () => walrus.topic('events'),
    append: (round) => events.append(numbered('append'), { key: `key ${round}` }),
    producer: () => events.producer().append(numbered('producer')),
    async 'closed-producer'() {
      const producer = events.producer()
      await producer.append(numbered('closed-producer'))
      await producer.close()
    },
    async break() {
      for await (const _batch of fixed.read()) break
    },
    async consumer() {
      const consumer = fixed.consumer('kept', { checkpoint: 'manual' })
      await consumer.peek({ limit: 1 })
      await consumer.close()
    },
    transaction: () =>
      walrus.transaction((tx) => {
        tx.append(events, { ...numbered('transaction'), padding })
        tx.append(events, numbered('transaction'))
      }),
    schedule: (round) =>
      events.schedule({ ...numbered('schedule'), padding }, { afterMs: 50, id: round % 2 ? `id ${round}` : undefined }),
    async entity(round) {
      const ask = await askCounter(`kept ${round % KEYS}`)
      const isLater = round % 5 === 0
      await (isLater ? ask.addLater() : ask.add(padding.slice(0, 1024)))
      added += isLater ? 2 : 1
    },
    async actor(round) {
      const local = defineActor(() => ({ echo: (/** @type {number} */ number) => number }))
      const ref = await (round % 2 ? walrus.spawn(local) : walrus.spawn(ECHO, { placement: 'shared' }))
      assert.equal(await ref.ask.with({ timeoutMs: TIMEOUT_MS }).echo(round), round)
      await walrus.stop(ref)
    },
    async console(round) {
      const [call, input] = CONSOLE_CALLS[round % CONSOLE_CALLS.length]
      const options = { method: 'POST', headers: { 'x-walrus-console': '1' }, agent: false }
      const posted = request(`${(await page()).url}?call=${call}`, options).end(JSON.stringify(input))
      const lines = await text((await once(posted, 'response'))[0])
      const last = JSON.parse(lines.trim().split('\n').at(-1) ?? '')
      // The console runs only a few searches at once.
      const isRefused = call === 'search' && last.error?.code === 'RESOURCE_EXHAUSTED'
      assert.ok('result' in last || isRefused, `${call} answered ${lines}`)
    },
    each() {
      void worker()
      return jobs.append(numbered('each'))
    },
    transform() {
      void stage()
      return orders.append(numbered('transform'))
    },
    async queue() {
      const queue = await defaultQueue()
      const added = await queue.addAll(Array.from({ length: JOBS_PER_CALL }, () => ({ input: numbered('queue') })))
      await queue.result(added[JOBS_PER_CALL - 1].id)
    },
    async 'small-queue'(round) {
      const [queue, value] = [await smallQueue(), numbered('small-queue')]
      const isCancelled = round % 5 === 0
      const options = { id: `id ${round}`, tenant: `tenant ${round}`, afterMs: isCancelled ? 1e10 : round % 2 }
      const { id } = await queue.add({ ...value, padding }, options)
      if (isCancelled) await queue.cancel(id)
      const code = isCancelled ? 'JOB_CANCELLED' : value.number % 7 === 0 ? 'JOB_FAILED' : undefined
      see({ value: code ? await assert.rejects(queue.result(id), { code }).then(() => value) : await queue.result(id) })
    },
    async 'new-queue'(round) {
      await (await usedQueue(`new-queue-${round}`)).close()
      await walrus.deleteTopic(`new-queue-${round}`)
    },
    // Only for soak.test.ts, because these queues stay.
    'idle-queue': (round) => usedQueue(`idle-${round}`),
    compaction: (round) => profiles.append({ source: 'profiles', number: round }, { key: `key ${round % KEYS}` }),
    async journal() {
      await (await journaled()).ask.with({ timeoutMs: TIMEOUT_MS }).add('')
      journaledCount++
    },
    async 'new-entity'(round) {
      assert.equal(await (await askCounter(`new ${round}`)).add(''), 1)
      await (await counters()).delete(`new ${round}`, { timeoutMs: TIMEOUT_MS })
    },
    async 'new-group'(round) {
      let count = 0
      await fixed.consumer(`group-${round}`, { follow: false }).each(() => void count++)
      assert.equal(count, 10)
      await fixed.deleteGroup(`group-${round}`)
    },
    async 'new-topic'(round) {
      const name = `topic-${round}`
      const topic = /** @type {Topic} */ (await walrus.topic(name, { codec: 'json', partitions: 2 }))
      const record = { source: name, number: 0 }
      await topic.producer({ producerId: 'named' }).append(record)
      await walrus.transaction((tx) => tx.append(topic, record))
      await topic.schedule(record, { afterMs: 3_600_000 })
      let count = 0
      await topic.consumer(`group-${round}`, { follow: false }).each(() => void count++)
      assert.equal(count, 2)
      await walrus.deleteTopic(name)
    },
    async 'kafka-connection'(round) {
      const producer = (await kafkaClient(round)).producer({ idempotent: true })
      await producer.connect()
      // Without a key, KafkaJS sends a retry to another partition, which cannot recognize it.
      const message = { key: `key ${round}`, value: JSON.stringify(numbered('kafka')) }
      await producer.send({ topic: 'events', messages: [message] })
      await producer.disconnect()
    },
    async 'kafka-group'(round) {
      const kafka = await kafkaClient(round)
      const groupId = `kafka-${round}`
      const consumer = kafka.consumer({ groupId, maxWaitTimeInMs: 20 })
      await consumer.subscribe({ topic: 'fixed', fromBeginning: true })
      await new Promise((resolve, reject) => consumer.run({ eachBatch: async () => resolve(0) }).catch(reject))
      await consumer.disconnect()
      const admin = kafka.admin()
      await deleteKafkaGroup(admin, groupId)
      await admin.disconnect()
    },
  }
  if (addresses.length > 0) {
    operations['client-connection'] = async (round) => {
      const other = await Cluster.connect([addresses[round % addresses.length]], { timeoutMs: TIMEOUT_MS })
      const topic = /** @type {Topic} */ (await other.topic('events'))
      await topic.append(numbered('client'))
      await other.transaction((tx) => tx.append(topic, numbered('client')))
      await topic.schedule(numbered('client'), { afterMs: 50 })
      await (await other.topic('fixed')).consumer('clients', { checkpoint: 'manual' }).peek({ limit: 1 })
      await other.close()
    }
    operations['text-connection'] = async (round) => {
      const answer = await askText(
        addresses[round % addresses.length],
        `PUT events ${JSON.stringify(numbered('text'))}`,
      )
      assert.equal(answer, 'OK')
    }
  }

  return {
    operations,
    /** Describes an acknowledged record that has not arrived yet, if there is one. No operation may be running. */
    async missing() {
      for (const [source, { next, sent }] of tallies) if (next < sent) return `record ${next} of ${source} is missing`
      let count = 0
      for (let key = 0; added > 0 && key < KEYS; key++) count += await (await askCounter(`kept ${key}`)).count()
      if (count !== added) return `the entities have counted ${count} of ${added}`
      if (journaledCount > 0) assert.equal(await (await journaled()).ask.count(), journaledCount)
      return undefined
    },
    acknowledged: () => [...tallies.values()].reduce((sum, { sent }) => sum + sent, added + journaledCount),
  }
}

/** @type {[string, object][]} */
const CONSOLE_CALLS = [
  ['overview', {}],
  ['records', { topic: 'fixed' }],
  ['topic', { topic: 'events' }],
  ['groups', { topic: 'fixed' }],
  ['process', {}],
  ['scheduled', { topic: 'events' }],
  ['deadLetters', { topic: 'jobs.dead' }],
  ['search', { topic: 'fixed', grep: 'fixed' }],
]

/**
 * Balancing can move the coordinator, and KafkaJS does not repeat this request.
 *
 * @param {import('kafkajs').Admin} admin
 * @param {string} groupId
 */
async function deleteKafkaGroup(admin, groupId) {
  const endMs = performance.now() + TIMEOUT_MS
  for (let attempt = 1; ; attempt++) {
    const failure = await admin.deleteGroups([groupId]).then(
      () => undefined,
      (error) => error.groups?.[0].error ?? error,
    )
    if (failure === undefined || (attempt > 1 && failure.type === 'GROUP_ID_NOT_FOUND')) return
    // A member whose LeaveGroup went to the former coordinator stays until its session ends.
    if (!(failure.retriable || failure.type === 'NON_EMPTY_GROUP') || performance.now() > endMs) throw failure
    await pause(RETRY_MS)
  }
}

/** Sends one request of the text protocol on a new connection. @param {string} address @param {string} request */
async function askText(address, request) {
  const [host, port] = address.split(':')
  const socket = connect(Number(port), host)
  const frame = Buffer.from(`....${request}`)
  frame.writeUInt32LE(frame.length - 4)
  socket.write(frame)
  let answer = Buffer.alloc(0)
  for await (const chunk of socket) {
    answer = Buffer.concat([answer, chunk])
    if (answer.length >= 4 && answer.length === 4 + answer.readUInt32LE()) break
  }
  return answer.toString('utf8', 4)
}
