import { Worker } from 'node:worker_threads'
import type { Assignment, Replayed } from '../protocol.js'
import type { Conversation } from './conversation.js'
import { ENGINES } from './engines.js'
import type { FollowerData } from './follower.worker.js'
import type { ProducerAnswer, ProducerData, ProducerOrder } from './producer.worker.js'
import { COUNTS_AT, GO_AT, STOP_AT, WARM_GO_AT, WARM_STOP_AT } from './shared-words.js'
import { TailMemory } from './tail-memory.js'
import { WorkerLine } from './worker-line.js'

type ProducerLine = WorkerLine<ProducerAnswer, ProducerOrder>

/**
 * Runs each producer at full speed on its own thread. After a kill, the threads only reopen their topics. `tail` and `steady` have one
 * producer, and a tailing reader on another thread.
 */
export async function runProducers(conversation: Conversation): Promise<void> {
  const { assignment, engineName } = conversation
  const prepared = await (await ENGINES[engineName]()).prepare?.(assignment)
  const words = new Int32Array(new SharedArrayBuffer(4 * (COUNTS_AT + assignment.topics.length)))
  const tail = assignment.loads.length > 0 ? new TailMemory().buffer : undefined
  const start = (given: Assignment, topic: string, index: number): ProducerLine => {
    const workerData: ProducerData = {
      engineName,
      assignment: given,
      topic,
      index,
      shared: prepared?.shared,
      words,
      tail,
    }
    return new WorkerLine(new Worker(new URL('./producer.worker.js', import.meta.url), { name: topic, workerData }))
  }
  const producers = assignment.topics.map((topic, index) => start(assignment, topic, index))
  if (assignment.written.length === 0 && assignment.warmUpSeconds > 0)
    await startWarmUp(producers, words, assignment.warmUpSeconds)
  const [{ shared }] = await Promise.all(producers.map((producer) => producer.answer('ready')))
  let follower: Worker | undefined
  if (tail !== undefined) {
    const [topic] = assignment.topics
    const workerData: FollowerData = { engineName, assignment, topic, shared, tail }
    follower = new Worker(new URL('./follower.worker.js', import.meta.url), { name: 'follower', workerData })
    await new WorkerLine<{ name: 'ready' }, never>(follower).answer('ready')
  }
  conversation.send({ event: 'ready' })

  const records = assignment.written.length > 0 ? assignment.written : await write(conversation, producers, words)
  await follower?.terminate()
  const readers: ProducerLine[] = []
  // With retention, the records cannot be read back.
  if (assignment.retainBytes === 0) {
    await conversation.ordered('replay')
    const sum = records.reduce((total, count) => total + count, 0)
    if (assignment.kind === 'readers') {
      // Reuse the producer worker for each reader. With `written` set, it only reopens the topic, as it would after a kill.
      const [topic] = assignment.topics
      for (let reader = 0; reader < assignment.readers; reader++)
        readers.push(start({ ...assignment, written: records }, topic, 0))
      conversation.send(await replayAtOnce(readers, sum))
    } else conversation.send(await replayInTurn(producers, sum))
  }
  await conversation.ordered('end')
  await Promise.all([...producers, ...readers].map((line) => line.tell('close', 'closed')))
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

async function replayAtOnce(readers: readonly ProducerLine[], records: number): Promise<Replayed> {
  await Promise.all(readers.map((reader) => reader.answer('ready')))
  const startMs = performance.now()
  await Promise.all(readers.map((reader) => reader.tell('replay', 'replayed')))
  return { event: 'replayed', records: records * readers.length, seconds: (performance.now() - startMs) / 1000 }
}

async function write(
  conversation: Conversation,
  producers: readonly ProducerLine[],
  words: Int32Array,
): Promise<number[]> {
  const { assignment } = conversation
  await conversation.ordered('write')
  const written = producers.map((producer) => producer.answer('written'))
  const startMs = performance.now()
  Atomics.store(words, GO_AT, 1)
  Atomics.notify(words, GO_AT)
  const samples: number[] = []
  let count = 0
  const sampler = setInterval(() => {
    // If the timer fires late, fill in the samples that were missed.
    const due = Math.floor((performance.now() - startMs) / assignment.sampleMs)
    const sum = words.subarray(COUNTS_AT).reduce((total, records) => total + records, 0)
    // The 32-bit counters wrap during a long run, so accumulate the differences.
    count += (sum - count) >>> 0
    while (samples.length < due) samples.push(count)
  }, assignment.sampleMs)
  // A paced producer stops by itself, so it needs no timer.
  const stop =
    assignment.loads.length > 0
      ? undefined
      : setTimeout(() => Atomics.store(words, STOP_AT, 1), assignment.seconds * 1000)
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
    ...(assignment.topicsEach > 1 ? { earlier: assignment.topicsEach * producers.length } : {}),
    ...(assignment.loads.length > 0 ? { tails: results.flatMap(({ tails }) => tails) } : {}),
  })
  return records
}
