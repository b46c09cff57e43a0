import { defineJournaledActor, type Walrus } from '@walrus-log/actors'
import { expect, test } from 'vitest'
import { settingOf } from '../programs/programs.js'
import { World } from '../world/world.js'
import { SimulatedProcess, withProcesses } from './simulated-process.js'

type Stuck = 'a handler' | 'onStart'

const forEver = (): Promise<never> => new Promise(() => {})

const counterOf = (stuck?: Stuck) =>
  defineJournaledActor<{ add(): number; onRecords(): number; count(): number }, number, 'added'>({
    initial: 0,
    apply: (count) => count + 1,
    commands(_context, { state, persist }) {
      const add = () => (stuck === 'a handler' ? forEver() : persist('added', (count) => count))
      const onStart = () => (stuck === 'onStart' ? forEver() : undefined)
      return { add, onRecords: add, count: () => state(), onStart }
    },
  })

test.each<Stuck>(['a handler', 'onStart'])(
  "if %s is stuck when its process stops, the shard's next owner still receives messages from other processes",
  (stuck) =>
    withProcesses(async () => {
      const world = new World(1)
      await world.grow(1)
      const [first, second, sender] = [1, 2, 3].map(() => new SimulatedProcess(settingOf(world, 8000)))
      const done = <Result>(process: SimulatedProcess, use: (walrus: Walrus) => Promise<Result>): Promise<Result> =>
        world.settled('the call completes', process.run(use))
      const options = { topic: 'counters', partitions: 1 }
      await done(first, (walrus) => walrus.entities(counterOf(stuck), options))
      const counters = await done(sender, (walrus) => walrus.entities(counterOf(), { ...options, threads: 0 }))
      const ends: unknown[] = []
      await done(sender, async (walrus) => {
        await (await walrus.topic('orders', { codec: 'utf8' })).producer().append('order', { key: 'subscribed' })
        void (await walrus.subscribe('orders', counters, { group: 'counting' })).ended.then((end) => ends.push(end))
        counters.get('told').tell.add()
      })
      const asked = sender.run(() => counters.get('asked').ask.with({ timeoutMs: 60_000 }).add().catch(String))
      await world.pass(1000)

      await expect(done(first, (walrus) => walrus.close())).rejects.toMatchObject({ code: 'STOP_TIMEOUT' })
      first.kill()
      await done(second, (walrus) => walrus.entities(counterOf(), options))
      await world.pass(5000)
      const countOf = (key: string): Promise<number> => done(sender, () => counters.get(key).ask.count())
      const counts = [await countOf('told'), await countOf('subscribed')]
      expect({ ends, counts, answer: await asked }).toEqual({ ends: [], counts: [1, 1], answer: 1 })
    }),
)
