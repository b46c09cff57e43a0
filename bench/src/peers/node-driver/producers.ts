import { Worker } from 'node:worker_threads'
import type { Replayed } from '../protocol.js'
import type { Conversation } from './conversation.js'
import { ENGINES } from './engines.js'
import type { ProducerAnswer, ProducerData, ProducerOrder } from './producer.worker.js'
import { COUNTS_AT, GO_AT, STOP_AT, WARM_GO_AT, WARM_STOP_AT } from './shared-words.js'
import { WorkerLine } from './worker-line.js'

type ProducerLine = WorkerLine<ProducerAnswer, ProducerOrder>

/** Runs each producer at full speed on its own thread. */
export async function runProducers(conversation: Conversation): Promise<void> {
  const { assignment, engineName } = conversation
  const prepared = await (await ENGINES[engineName]()).prepare?.(assignment)
  const words = new Int32Array(new SharedArrayBuffer(4 * (COUNTS_AT + assignment.topics.length)))
  const producers = assignment.topics.map((topic, index): ProducerLine => {
    const workerData: ProducerData = { engineName, assignment, topic, index, shared: prepared?.shared, words }
    return new WorkerLine(new Worker(new URL('./producer.worker.js', import.meta.url), { name: topic, workerData }))
  })
  await startWarmUp(producers, words, assignment.warmUpSeconds)
  await Promise.all(producers.map((producer) => producer.answer('ready')))
  conversation.send({ event: 'ready' })

  const records = await write(conversation, producers, words)
  await conversation.ordered('replay')
  conversation.send(await replayInTurn(producers, records))
  await conversation.ordered('end')
  await Promise.all(producers.map((producer) => producer.tell('close', 'closed')))
  await prepared?.close()
}

/** The warm-up's time starts once all threads have opened their stores, because starting ten threads can take most of a second. */
async function startWarmUp(producers: readonly ProducerLine[], words: Int32Array, seconds: number): Promise<void> {
  await Promise.all(producers.map((producer) => producer.answer('running')))
  Atomics.store(words, WARM_GO_AT, 1)
  Atomics.notify(words, WARM_GO_AT)
  setTimeout(() => Atomics.store(words, WARM_STOP_AT, 1), seconds * 1000)
}

async function replayInTurn(producers: readonly ProducerLine[], records: number): Promise<Replayed> {
  let ms = 0
  for (const producer of producers) ms += (await producer.tell('replay', 'replayed')).ms
  return { event: 'replayed', records, seconds: ms / 1000 }
}

/** Returns the number of acknowledged records. */
async function write(
  conversation: Conversation,
  producers: readonly ProducerLine[],
  words: Int32Array,
): Promise<number> {
  const { assignment } = conversation
  await conversation.ordered('write')
  const written = producers.map((producer) => producer.answer('written'))
  const startMs = performance.now()
  Atomics.store(words, GO_AT, 1)
  Atomics.notify(words, GO_AT)
  const samples: number[] = []
  const sampler = setInterval(() => {
    // If the timer fires late, fill in the samples that were missed.
    const due = Math.floor((performance.now() - startMs) / assignment.sampleMs)
    const sum = words.subarray(COUNTS_AT).reduce((total, records) => total + records, 0)
    while (samples.length < due) samples.push(sum)
  }, assignment.sampleMs)
  const stop = setTimeout(() => Atomics.store(words, STOP_AT, 1), assignment.seconds * 1000)
  const results = await Promise.all(written)
  clearInterval(sampler)
  clearTimeout(stop)
  const records = results.map((result) => result.records)
  const endMs = Math.max(...results.map((result) => result.endMs))
  conversation.send({
    event: 'written',
    records,
    bytes: results.reduce((sum, { bytes }) => sum + bytes, 0),
    seconds: (endMs - Math.min(...results.map((result) => result.startMs))) / 1000,
    samples,
  })
  return records.reduce((sum, count) => sum + count, 0)
}
