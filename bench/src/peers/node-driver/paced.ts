import type { Assignment, Tail } from '../protocol.js'
import { Schedule } from '../schedule.js'
import { nowMs, sleepUntil } from './clock.js'
import { nextTurn } from './each-second.js'
import type { Store } from './engine.js'
import type { Source } from './source.js'
import type { TailMemory } from './tail-memory.js'

const POLL_MS = 1

/**
 * Runs one phase per load. Before them, `tail` warms up at its first load, and `steady` measures the maximum rate that the producer and
 * reader sustain. A phase sends for its time, or until it has sent its share of `recordsMax`, and ends once the reader has caught up.
 */
export async function produceTails(
  store: Store,
  source: Source,
  memory: TailMemory,
  { kind, loads, seconds, mostSeconds, warmUpSeconds, depth, recordsMax }: Assignment,
): Promise<Tail[]> {
  const recordsPerPhase = Math.floor((recordsMax - 1) / (loads.length + 1))

  async function received(): Promise<void> {
    await store.settled()
    while (memory.received < source.count) {
      sleepUntil(nowMs() + POLL_MS)
      await nextTurn()
    }
  }

  async function recordsPerSecondMax(): Promise<number> {
    const startMs = nowMs()
    while (nowMs() < startMs + mostSeconds * 1000) {
      await store.send(source.takeMany(depth))
      await nextTurn()
    }
    await received()
    return source.count / ((nowMs() - startMs) / 1000)
  }

  async function produceAt(load: number, recordsPerSecond: number, phaseSeconds: number): Promise<Tail> {
    const schedule = new Schedule(recordsPerSecond)
    const first = source.count
    const startMs = nowMs()
    memory.begin(schedule, startMs, first)
    for (;;) {
      const sent = source.count - first
      const ms = nowMs() - startMs
      if (ms >= phaseSeconds * 1000 || sent >= recordsPerPhase) break
      const due = Math.min(schedule.dueAt(ms), recordsPerPhase) - sent
      if (due > 0) {
        await store.send(source.takeMany(Math.min(due, depth)))
        // Some engines send their buffered records only at the end of the event-loop turn.
        await nextTurn()
      } else sleepUntil(startMs + schedule.msOf(sent))
    }
    await received()
    const receivedSeconds = (nowMs() - startMs) / 1000
    return { load, recordsPerSecond: (source.count - first) / receivedSeconds, buckets: memory.buckets }
  }

  // The first record proves that the reader has opened the topic.
  await store.send(source.takeMany(1))
  await received()
  let unit = 1
  if (kind === 'steady') unit = await recordsPerSecondMax()
  else await produceAt(loads[0], loads[0], warmUpSeconds)
  const tails: Tail[] = []
  for (const load of loads) tails.push(await produceAt(load, unit * load, seconds))
  return tails
}
