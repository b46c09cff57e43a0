import type { Assignment, Tail } from '../protocol.js'
import { Schedule } from '../schedule.js'
import { nowMs, sleepUntil } from './clock.js'
import { nextTurn } from './each-second.js'
import type { Store } from './engine.js'
import type { Source } from './source.js'
import type { TailMemory } from './tail-memory.js'

const POLL_MS = 1

/**
 * Measures the maximum rate that the producer and reader sustain, then runs one phase per load. A phase starts once the reader has caught
 * up. It ends after `seconds`, or when it has sent its share of `recordsMax`.
 */
export async function produceTails(
  store: Store,
  source: Source,
  memory: TailMemory,
  { loads, seconds, mostSeconds, depth, recordsMax }: Assignment,
): Promise<Tail[]> {
  const recordsPerPhase = Math.floor(recordsMax / (loads.length + 1))

  async function received(): Promise<void> {
    await store.settled()
    while (memory.received < source.count) {
      sleepUntil(nowMs() + POLL_MS)
      await nextTurn()
    }
  }

  async function recordsPerSecondMax(): Promise<number> {
    // The first record proves that the reader has opened the topic.
    await store.send(source.takeMany(1))
    await received()
    const startMs = nowMs()
    while (source.count < recordsPerPhase && nowMs() < startMs + mostSeconds * 1000) {
      await store.send(source.takeMany(depth))
      await nextTurn()
    }
    await received()
    return source.count / ((nowMs() - startMs) / 1000)
  }

  async function produceAt(load: number, recordsPerSecond: number): Promise<Tail> {
    const schedule = new Schedule(recordsPerSecond)
    const first = source.count
    const startMs = nowMs()
    memory.begin(schedule, startMs, first)
    for (;;) {
      const sent = source.count - first
      const ms = nowMs() - startMs
      if (ms >= seconds * 1000 || sent >= recordsPerPhase) break
      const due = schedule.dueAt(ms) - sent
      if (due > 0) {
        await store.send(source.takeMany(Math.min(due, depth)))
        // Some engines send their buffered records only at the end of the event-loop turn.
        await nextTurn()
      } else sleepUntil(startMs + schedule.msOf(sent))
    }
    const sentSeconds = (nowMs() - startMs) / 1000
    await received()
    return { load, recordsPerSecond: (source.count - first) / sentSeconds, buckets: memory.buckets }
  }

  const most = await recordsPerSecondMax()
  const tails: Tail[] = []
  for (const load of loads) tails.push(await produceAt(load, most * load))
  return tails
}
