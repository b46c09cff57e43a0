import { defineJournaledActor, type Walrus } from '@walrus-log/actors'
import { expect, test } from 'vitest'
import { settingOf } from '../programs/programs.js'
import { World } from '../world/world.js'
import { SimulatedProcess, withProcesses } from './simulated-process.js'

interface Alarm {
  set(afterMs: number): void
  ring(dueMs: number): void
  start(): void
  tick(): void
  /** How late each alarm fired, in milliseconds, or the nominal time of each tick. */
  delays(): number[]
}

const alarm = defineJournaledActor<Alarm, number[], number>({
  initial: [],
  apply: (delays, delay) => [...delays, delay],
  commands: (_context, { state, persist, remind, currentReminder }) => ({
    set: (afterMs) => remind('alarm', { afterMs }).ring(Date.now() + afterMs),
    ring: (dueMs) => persist(Date.now() - dueMs),
    start: () => remind('job', { cron: '*/2 * * * * *', timeZone: 'Europe/Berlin', missed: 'each' }).tick(),
    tick: () => persist(currentReminder()!.dueAt),
    delays: state,
  }),
})

test.each(['is killed', 'closes'])('reminders and deletions move with their shard when the owning process %s', (end) =>
  withProcesses(async () => {
    const world = new World(1)
    await world.grow(3)
    const [first, second] = [1, 2].map(() => new SimulatedProcess(settingOf(world, 8000)))
    const done = <Result>(process: SimulatedProcess, use: (walrus: Walrus) => Promise<Result>): Promise<Result> =>
      world.settled('the call completes', process.run(use))
    const options = { topic: 'alarms', partitions: 2, idleMs: 500 }
    const patient = { timeoutMs: 60_000 }
    const keys = ['a', 'b', 'c', 'd', 'deleted']
    const before = await done(first, (walrus) => walrus.entities(alarm, options))
    await done(first, () => Promise.all(keys.map((key) => before.get(key).ask.with(patient).set(20_000))))
    await done(first, () => before.get('job').ask.with(patient).start())
    await world.pass(3_000)
    await done(first, () => before.delete('deleted', patient))
    if (end === 'closes') await done(first, (walrus) => walrus.close())
    first.kill()

    const after = await done(second, (walrus) => walrus.entities(alarm, options))
    await world.pass(25_000)
    const delays = await done(second, () => Promise.all(keys.map((key) => after.get(key).ask.with(patient).delays())))
    expect(delays.map(({ length }) => length)).toEqual([1, 1, 1, 1, 0])
    expect(delays.flat().filter((delayMs) => delayMs < 0 || delayMs >= 1_000)).toEqual([])
    const ticks = await done(second, () => after.get('job').ask.with(patient).delays())
    expect(ticks.length).toBeGreaterThanOrEqual(13)
    expect(ticks).toEqual(ticks.map((_, index) => ticks[0] + 2_000 * index))
  }),
)
