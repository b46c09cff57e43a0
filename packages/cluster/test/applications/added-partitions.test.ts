import { partitionOfKey, type Topic, type Walrus } from '@walrus-log/actors'
import { expect, test } from 'vitest'
import { settingOf } from '../programs/programs.js'
import { World } from '../world/world.js'
import { SimulatedProcess, withProcesses } from './simulated-process.js'

/** A key that maps to the second of two partitions. */
const key = [...'abcdefgh'].find((text) => partitionOfKey(Buffer.from(text), 2) === 1)!

interface Topics {
  walrus: Walrus
  input: Topic<string>
  output: Topic<string>
}

const fail = (): never => {
  throw new Error('the handler fails')
}

/** Each way starts what it needs, and returns a function that causes one record in `output`. */
const WAYS: Record<string, (topics: Topics) => () => Promise<unknown>> = {
  'a transaction':
    ({ walrus, output }) =>
    () =>
      walrus.transaction((tx) => tx.append(output, 'job', { key })),
  'a stage': ({ input, output }) => {
    input
      .consumer('stage')
      .transform((_, tx) => tx.append(output, 'job', { key }))
      .catch(() => {})
    return () => input.producer().append('job')
  },
  "a stage's dead letters": ({ input }) => {
    input
      .consumer('stage')
      .transform(fail, { deadLetters: 'output' })
      .catch(() => {})
    return () => input.producer().append('job', { key })
  },
  'the dead letters of each': ({ input }) => {
    input
      .consumer('workers')
      .each(fail, { deadLetters: 'output' })
      .catch(() => {})
    return () => input.producer().append('job', { key })
  },
  'a scheduled record with a partition':
    ({ output }) =>
    () =>
      output.schedule('job', { afterMs: 0, partition: output.config.partitions - 1 }),
}

test.each(Object.keys(WAYS))('a client that writes only through %s learns of an added partition', (way) =>
  withProcesses(async () => {
    const world = new World(1)
    await world.grow(1)
    const [writer, admin] = [0, 1].map(() => new SimulatedProcess(settingOf(world, 30_000)))
    const run = <Result>(process: SimulatedProcess, use: (walrus: Walrus) => Promise<Result>): Promise<Result> =>
      world.settled('the call completes', process.run(use))
    const open = (walrus: Walrus, name: string) => walrus.topic<string>(name, { codec: 'utf8' })
    const write = await run(writer, async (walrus) =>
      WAYS[way]({ walrus, input: await open(walrus, 'input'), output: await open(walrus, 'output') }),
    )
    await run(admin, async (walrus) => (await open(walrus, 'output')).alter({ partitions: 2 }))
    for (let count = 0; count < 3; count++) {
      await world.pass(2000)
      await run(writer, write)
    }
    await world.pass(2000)
    const partitions: number[] = []
    await run(admin, async (walrus) => {
      for await (const batch of (await open(walrus, 'output')).read())
        for (const { partition } of batch) partitions.push(partition)
    })
    expect(partitions.sort()).toEqual([0, 1, 1])
  }),
)
