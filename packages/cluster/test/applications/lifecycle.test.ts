import { defineJournaledActor, NonRetryableError, type SubscribedRecord, type Walrus } from '@walrus-log/actors'
import { expect, test } from 'vitest'
import { settingOf } from '../programs/programs.js'
import { numbers, valuesOf } from '../support/numbers.js'
import { World } from '../world/world.js'
import { SimulatedProcess, withProcesses } from './simulated-process.js'

async function scene(seed: number) {
  const world = new World(seed)
  await world.grow(3)
  const [here, there] = [1, 2].map(() => new SimulatedProcess(settingOf(world, 8000)))
  const done = <Result>(process: SimulatedProcess, use: (walrus: Walrus) => Promise<Result>): Promise<Result> =>
    world.settled('the call completes', process.run(use))
  return { world, here, there, done }
}

const open = (walrus: Walrus, name: string) => walrus.topic<number>(name, { codec: 'json', partitions: 3 })

test.for([1, 2])('another process can await a pipeline, which then drains: seed %i', (seed) =>
  withProcesses(async () => {
    const { here, there, done } = await scene(seed)
    const stored = new Set<number>()
    const runs = await done(here, async (walrus) => {
      const [input, out, queue] = await Promise.all([open(walrus, 'in'), open(walrus, 'out'), walrus.queue('q')])
      const [stage, sink, worker] = [input.consumer('stage'), out.consumer('sink'), queue.work(() => {})]
      const runs = [
        stage.transform(({ value }, tx) => tx.append(out, value)),
        sink.each(({ value }) => void stored.add(value)),
        worker.closed,
      ]
      await Promise.all([stage.ready(), sink.ready(), worker.ready()])
      return runs
    })
    for (const round of numbers(0, 8)) {
      await done(there, async (walrus) => {
        const [input, out] = await Promise.all([open(walrus, 'in'), open(walrus, 'out')])
        await input.append(round)
        await input.caughtUp('stage')
        expect(await valuesOf(out)).toContain(round)
        await out.caughtUp('sink')
      })
      expect(stored).toContain(round)
    }
    await done(here, (walrus) => Promise.all([walrus.close({ drainMs: 5000 }), ...runs]))
  }),
)

const list = defineJournaledActor<
  { onRecords(records: SubscribedRecord<number>[]): void; all(): number[] },
  number[],
  number
>({
  initial: () => [],
  apply: (values, value) => [...values, value],
  commands: (_context, { state, persist }) => ({
    onRecords([{ value }]) {
      if (value === 70) throw new NonRetryableError('never')
      return persist(value)
    },
    all: state,
  }),
})

test("a key's records reach an entity in another process in series, and its NonRetryableError comes back", () =>
  withProcesses(async () => {
    const { here, there, done } = await scene(1)
    const options = { topic: 'lists', partitions: 1, supervision: { onFailure: 'resume' } } as const
    await done(there, (walrus) => walrus.entities(list, options))
    const seen = await done(here, async (walrus) => {
      const [source, lists] = await Promise.all([open(walrus, 'in'), walrus.entities(list, { ...options, threads: 0 })])
      await source.appendBatch(numbers(0, 200), { key: 'a' })
      await walrus.subscribe(source, lists, { group: 'g', recordsMax: 50, deadLetters: 'dead' })
      await source.caughtUp('g')
      const answers = (await (await walrus.topic('lists.answers')).stats()).partitions[0].next
      return { all: await lists.get('a').ask.all(), dead: await valuesOf(await walrus.topic('dead')), answers }
    })
    expect(seen).toMatchObject({ all: numbers(0, 200).filter((value) => value !== 70), dead: [70] })
    expect(seen.answers).toBeLessThan(20)
  }))
