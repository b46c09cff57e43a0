// Tests of a subscription whose entities run in the same thread.

import { defineJournaledActor, type SubscribedRecord, type Walrus } from '@walrus-log/actors'
import { expect, test } from 'vitest'
import { settingOf } from '../programs/programs.js'
import { numbers } from '../support/numbers.js'
import { World } from '../world/world.js'
import { SimulatedProcess, withProcesses } from './simulated-process.js'

const OPTIONS = { topic: 'lists', partitions: 1 }

/** Stores non-negative values, and ignores the others. */
const list = defineJournaledActor<
  { onRecords(records: SubscribedRecord<number>[]): void; add(value: number): void; values(): number[] },
  number[],
  number
>({
  initial: () => [],
  apply: (values, value) => [...values, value],
  commands: (_context, { state, persist }) => ({
    onRecords: ([{ value }]) => (value < 0 ? undefined : persist(value)),
    add: (value) => persist(value),
    values: () => state(),
  }),
})

async function scene() {
  const world = new World(1)
  await world.grow(3)
  const [here, there] = [1, 2].map(() => new SimulatedProcess(settingOf(world, 8000)))
  const done = <Result>(process: SimulatedProcess, use: (walrus: Walrus) => Promise<Result>): Promise<Result> =>
    world.settled('the call completes', process.run(use))
  const running = await done(here, (walrus) => walrus.entities(list, OPTIONS))
  const lists = await done(here, (walrus) => walrus.entities(list, { ...OPTIONS, threads: 0 }))
  const source = await done(here, (walrus) => walrus.topic<number>('source', { codec: 'json' }))
  const subscription = await done(here, (walrus) => walrus.subscribe(source, lists, { group: 'listing' }))
  return {
    world,
    here,
    there,
    done,
    running,
    lists,
    append: (values: number[]) =>
      done(here, async () => {
        const producer = source.producer()
        await Promise.all(values.map((value) => producer.append(value, { key: 'a' })))
        await producer.close()
      }),
    untilHandled: (count: number) =>
      world.until(`${count} records are handled`, () => subscription.stats().handled >= count),
    values: () => done(here, () => lists.get('a').ask.values()),
    endOf: (topic: string) =>
      done(there, async (walrus) => (await (await walrus.topic(topic)).stats()).partitions[0].next),
  }
}

test('records for entities in the same thread bypass the inbox, and an answer is logged only if no event is persisted', () =>
  withProcesses(async () => {
    const { append, untilHandled, endOf, values } = await scene()
    // The sender learns the shard's epoch from its first message, which goes through the log.
    await values()
    const [inbox, answers] = [await endOf('lists.inbox'), await endOf('lists.answers')]
    await append(numbers(0, 10))
    await untilHandled(10)
    expect([await endOf('lists.inbox'), await endOf('lists.answers')]).toEqual([inbox, answers])

    await append([-1, -1, -1])
    await untilHandled(13)
    expect([await endOf('lists.inbox'), await endOf('lists.answers')]).toEqual([inbox, answers + 3])
    expect(await values()).toEqual(numbers(0, 10))
  }))

test('a record does not overtake earlier messages from the same thread to the same entity', () =>
  withProcesses(async () => {
    const { here, lists, append, untilHandled, values } = await scene()
    for (const round of numbers(0, 20)) {
      const sent = here.run(async () => lists.get('a').tell.add(2 * round))
      await Promise.all([append([2 * round + 1]), sent])
      await untilHandled(round + 1)
    }
    expect(await values()).toEqual(numbers(0, 40))
  }))

test('each record is handled once and in order while its partition moves to another process and back', () =>
  withProcesses(async () => {
    const { here, there, done, running, append, untilHandled, endOf, values } = await scene()
    await append(numbers(0, 600))
    await untilHandled(20)
    const elsewhere = await done(there, (walrus) => walrus.entities(list, OPTIONS))
    await done(here, () => running.close())
    await untilHandled(300)
    await done(here, (walrus) => walrus.entities(list, OPTIONS))
    await done(there, () => elsewhere.close())
    await untilHandled(600)
    const throughInbox = await endOf('lists.inbox')
    expect(throughInbox).toBeGreaterThan(0)
    expect(throughInbox).toBeLessThan(400)
    expect(await values()).toEqual(numbers(0, 600))
  }))
