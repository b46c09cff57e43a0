import { readFileSync } from 'node:fs'
import { type IntervalHistogram, monitorEventLoopDelay } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { decodePayloads } from '../payloads.js'
import { Schedule } from '../schedule.js'
import type { Conversation } from './conversation.js'
import type { Store } from './engine.js'
import { ENGINES } from './engines.js'
import { Expectation, Source } from './source.js'
import { warmUp } from './warm-up.js'

const IDLE_SECONDS = 1
const NS_PER_MS = 1e6

/** Produces on the main thread and measures its event-loop delay, like a service that writes while it serves requests. */
export async function watchLoop(conversation: Conversation): Promise<void> {
  const { assignment, engineName } = conversation
  const { recordsPerSecond, seconds, warmUpSeconds, recordsMax, payloads } = assignment
  const [topic] = assignment.topics
  const engine = await ENGINES[engineName]()
  const prepared = await engine.prepare?.(assignment)
  const values = decodePayloads(readFileSync(payloads))
  const newSource = (): Source => new Source(values, 0, recordsMax, { words: new Int32Array(2), stopAt: 0, countAt: 1 })

  await warmUp(engine, { assignment, shared: prepared?.shared }, { producer: 0, values }, async (warm) => {
    const source = newSource()
    await sendPaced(warm, source, recordsPerSecond, warmUpSeconds)
    return source
  })
  const store = await engine.open({ assignment, shared: prepared?.shared, topic })
  conversation.send({ event: 'ready' })

  await conversation.ordered('write')
  const idle = await delaysOf(() => sleep(IDLE_SECONDS * 1000))
  const source = newSource()
  const startMs = performance.now()
  const busy = await delaysOf(() => sendPaced(store, source, recordsPerSecond, seconds))
  conversation.send({
    event: 'written',
    records: [source.count],
    bytes: source.bytes,
    seconds: (performance.now() - startMs) / 1000,
    samples: [],
    delays: {
      idleP99: idle.percentile(99) / NS_PER_MS,
      p50: busy.percentile(50) / NS_PER_MS,
      p99: busy.percentile(99) / NS_PER_MS,
      p999: busy.percentile(99.9) / NS_PER_MS,
      most: busy.max / NS_PER_MS,
    },
  })

  await conversation.ordered('replay')
  const replayMs = performance.now()
  const expectation = new Expectation(values, 0, topic)
  await store.replay(expectation)
  expectation.end(source.count)
  conversation.send({ event: 'replayed', records: source.count, seconds: (performance.now() - replayMs) / 1000 })
  await conversation.ordered('end')
  await store.close()
  await prepared?.close()
}

/** Paces the records with ordinary timers. If an engine blocks the event loop, more records are due by the time the next timer fires. */
async function sendPaced(store: Store, source: Source, recordsPerSecond: number, seconds: number): Promise<void> {
  const schedule = new Schedule(recordsPerSecond)
  const startMs = performance.now()
  for (let ms = 0; ms < seconds * 1000 && !source.isOver; ms = performance.now() - startMs) {
    const due = schedule.dueAt(ms) - source.count
    if (due > 0) await store.send(source.takeMany(due))
    await sleep(schedule.tickMs)
  }
  await store.settled()
}

async function delaysOf(work: () => Promise<unknown>): Promise<IntervalHistogram> {
  const histogram = monitorEventLoopDelay({ resolution: 1 })
  histogram.enable()
  await work()
  histogram.disable()
  return histogram
}
