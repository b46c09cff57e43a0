// A producer's thread. It warms up on a separate topic, waits for the start signal, produces, and replays on request.
import { readFileSync } from 'node:fs'
import { parentPort, workerData } from 'node:worker_threads'
import { decodePayloads } from '../payloads.js'
import type { Assignment, Tail } from '../protocol.js'
import { nowMs } from './clock.js'
import { ENGINES } from './engines.js'
import { produceTails } from './paced.js'
import { COUNTS_AT, GO_AT, STOP_AT, WARM_GO_AT, WARM_STOP_AT } from './shared-words.js'
import { Expectation, Source } from './source.js'
import { TailMemory } from './tail-memory.js'
import { warmUp } from './warm-up.js'

export interface ProducerData {
  engineName: string
  assignment: Assignment
  topic: string
  index: number
  shared: unknown
  words: Int32Array
  /** Memory shared with the tailing reader, if there is one. */
  tail: SharedArrayBuffer | undefined
}

export type ProducerOrder = 'replay' | 'close'
export type ProducerAnswer =
  | { name: 'running' }
  | { name: 'ready'; shared: unknown }
  | { name: 'written'; records: number; bytes: number; startMs: number; endMs: number; tails: Tail[] }
  | { name: 'replayed'; ms: number }
  | { name: 'closed' }

const { engineName, assignment, topic, index, shared, words, tail }: ProducerData = workerData
const port = parentPort!
const answer = (message: ProducerAnswer): void => port.postMessage(message)

const engine = await ENGINES[engineName]()
const values = decodePayloads(readFileSync(assignment.payloads))
const { topicsEach } = assignment
const isReopening = assignment.written.length > 0
/** With many topics, send each topic's first record before timing starts, because that record creates the topic's files. */
const earlier = topicsEach === 1 ? 0 : topicsEach
const sourceOf = (recordsMax: number, stopAt: number, before = 0): Source =>
  new Source(values, index, recordsMax, { words, stopAt, countAt: COUNTS_AT + index }, before)

if (!isReopening && assignment.warmUpSeconds > 0)
  await warmUp(engine, { assignment, shared }, { producer: index, values }, async (warm) => {
    answer({ name: 'running' })
    Atomics.wait(words, WARM_GO_AT, 0)
    const source = sourceOf(assignment.recordsMax, WARM_STOP_AT)
    await warm.produce(source)
    return source
  })
const store = await engine.open({ assignment, shared, topic })
if (!isReopening && earlier > 0) await store.produce(sourceOf(earlier, STOP_AT))
words[COUNTS_AT + index] = 0
answer({ name: 'ready', shared: store.shared ?? shared })
const records = isReopening ? assignment.written[index] : await write()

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
  const source = sourceOf(assignment.recordsMax, STOP_AT, earlier)
  const startMs = nowMs()
  let tails: Tail[] = []
  if (tail === undefined) await store.produce(source)
  else tails = await produceTails(store, source, new TailMemory(tail), assignment)
  const endMs = nowMs()
  source.publish()
  const sent = earlier + source.count
  answer({ name: 'written', records: sent, bytes: source.bytes, startMs, endMs, tails })
  return sent
}
