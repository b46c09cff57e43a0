// A producer's thread. It warms up on a separate topic, waits for the start signal, produces, and replays on request.
import { readFileSync } from 'node:fs'
import { parentPort, workerData } from 'node:worker_threads'
import { decodePayloads } from '../payloads.js'
import type { Assignment } from '../protocol.js'
import { ENGINES } from './engines.js'
import { COUNTS_AT, GO_AT, STOP_AT, WARM_GO_AT, WARM_STOP_AT } from './shared-words.js'
import { Expectation, Source } from './source.js'
import { warmUp } from './warm-up.js'

export interface ProducerData {
  engineName: string
  assignment: Assignment
  topic: string
  index: number
  shared: unknown
  words: Int32Array
}

export type ProducerOrder = 'replay' | 'close'
export type ProducerAnswer =
  | { name: 'running' }
  | { name: 'ready' }
  | { name: 'written'; records: number; bytes: number; startMs: number; endMs: number }
  | { name: 'replayed'; ms: number }
  | { name: 'closed' }

const { engineName, assignment, topic, index, shared, words }: ProducerData = workerData
const port = parentPort!
/** A monotonic clock that is the same on all threads. */
const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6
const answer = (message: ProducerAnswer): void => port.postMessage(message)

const engine = await ENGINES[engineName]()
const values = decodePayloads(readFileSync(assignment.payloads))
const sourceOf = (recordsMax: number, stopAt: number): Source =>
  new Source(values, index, recordsMax, { words, stopAt, countAt: COUNTS_AT + index })

await warmUp(engine, { assignment, shared }, { producer: index, values }, async (warm) => {
  answer({ name: 'running' })
  Atomics.wait(words, WARM_GO_AT, 0)
  const source = sourceOf(assignment.recordsMax, WARM_STOP_AT)
  await warm.produce(source)
  return source
})
const store = await engine.open({ assignment, shared, topic })
words[COUNTS_AT + index] = 0
answer({ name: 'ready' })
const records = await write()

port.on('message', async (order: ProducerOrder) => {
  if (order === 'replay') {
    const expectation = new Expectation(values, index, topic)
    const replayStartMs = nowMs()
    await store.replay(expectation)
    const ms = nowMs() - replayStartMs
    expectation.end(records)
    answer({ name: 'replayed', ms })
  } else {
    await store.close()
    answer({ name: 'closed' })
    port.close()
  }
})

async function write(): Promise<number> {
  Atomics.wait(words, GO_AT, 0)
  const source = sourceOf(assignment.recordsMax, STOP_AT)
  const startMs = nowMs()
  await store.produce(source)
  const endMs = nowMs()
  source.publish()
  answer({ name: 'written', records: source.count, bytes: source.bytes, startMs, endMs })
  return source.count
}
