import { expect, test } from 'vitest'
import type { BatchContext, LogRecord } from 'walrus-log'
import { program } from '../../packages/actors/test/system/program.js'
import { collectWarnings } from '../../packages/actors/test/transaction/support.js'
import { appendNumbers, numbers, sorted, valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { until } from '../../packages/core/test/support/waiting.js'
import { type Host, uses } from './hosts.js'

export function stageTests(host: Host): void {
  test('a stage on threads stores its output once, and makes a dead letter of a record that ends its thread', async () => {
    collectWarnings()
    const names = ['threaded', 'threaded.out', 'threaded.dead']
    const walrus = await host.walrus({ produce: names, consume: names, group: ['threaded'] })
    const [input, out, dead] = await Promise.all(
      names.map((name) => walrus.topic<number>(name, { codec: 'json', partitions: name === 'threaded' ? 2 : 1 })),
    )
    await appendNumbers(input, 0, 50)
    const url = program({
      'stage.js': `
        let out
        export async function onStart({ walrus, args }) { out = await walrus.topic(args) }
        export default ({ value }, tx) => (value === 7 ? process.exit(1) : tx.append(out, value))`,
    })
    const consumer = input.consumer('threaded', { follow: false })
    await consumer.transform(url('stage.js'), { threads: 2, args: out.name, deadLetters: dead.name })
    expect(sorted(await valuesOf(out))).toEqual(numbers(0, 50).filter((value) => value !== 7))
    expect([await valuesOf(dead), (await input.describeGroup('threaded')).lag]).toEqual([[7], 0])
  })

  test('transformBatch and eachBatch give up only their bad records', async () => {
    const names = ['batched', 'batched.out', 'batched.dead']
    const walrus = await host.walrus({ produce: names, consume: names, group: ['batched'] })
    const [input, out, dead] = await Promise.all(
      names.map((name) => walrus.topic<number>(name, { codec: 'json', partitions: 2 })),
    )
    await appendNumbers(input, 0, 50)
    const options = { deadLetters: dead.name }
    await input.consumer('batched', { follow: false }).transformBatch((records, { transactionOf }) => {
      for (const record of records) transactionOf(record).append(out, record.value)
      if (records.some(({ value }) => value === 7)) throw new Error('bad')
    }, options)
    const rows: number[] = []
    await out.consumer('batched', { follow: false }).eachBatch((records) => {
      if (records.some(({ value }) => value === 30)) throw new Error('bad')
      for (const { value } of records) rows.push(value)
    }, options)
    expect(sorted(rows)).toEqual(numbers(0, 50).filter((value) => value !== 7 && value !== 30))
    expect(sorted(await valuesOf(dead))).toEqual([7, 30])
    expect(await out.describeGroup('batched')).toMatchObject({ lag: 0, deliveries: { retrying: 0, deadLetters: 1 } })
  })

  test('a stage in a child process stores its output once, and survives a record that ends its process', async () => {
    collectWarnings()
    const names = ['isolated', 'isolated.out', 'isolated.dead']
    const walrus = await host.walrus({ produce: names, consume: names, group: ['isolated'] })
    const [input, out, dead] = await Promise.all(names.map((name) => walrus.topic<number>(name, { codec: 'json' })))
    await appendNumbers(input, 0, 50)
    const url = program({
      'stage.js': `
        let out
        export async function onStart({ walrus, args }) { out = await walrus.topic(args) }
        export default async ({ value }, tx) => (value === 7 ? process.exit(1) : value === 9 ? out.append(value) : tx.append(out, value))`,
    })
    const consumer = input.consumer('isolated', { follow: false })
    await consumer.transform(url('stage.js'), { isolation: 'process', args: out.name, deadLetters: dead.name })
    expect(sorted(await valuesOf(out))).toEqual(numbers(0, 50).filter((value) => value !== 7))
    expect([await valuesOf(dead), (await input.describeGroup('isolated')).lag]).toEqual([[7], 0])
  })

  test('a job in a child process keeps its state when that ends, and adds another job', async () => {
    collectWarnings()
    const own = ['queue-isolated']
    const queue = await (await host.walrus({ admin: own, produce: own, consume: own })).queue(own[0])
    const url = program({
      'job.js': `
        export default async (name, { walrus, save, saved }) => {
          if (name === '') return 'added'
          if (saved === undefined) await save('kept'), process.exit(1)
          await (await walrus.queue(name)).add('', { id: 'second' })
          return saved
        }`,
    })
    await using _worker = queue.work(url('job.js'), { isolation: 'process', retryMs: [0] })
    await queue.add(own[0], { id: 'first' })
    expect([await queue.result('first'), await queue.result('second')]).toEqual(['kept', 'added'])
  })

  test('a sink continues if another process trims past its position while it starts', async () => {
    const warnings = collectWarnings()
    const rights = { ...uses('overtaken', 'overtaken'), admin: ['overtaken'] }
    const walrus = await host.walrus(rights)
    const topic = await walrus.topic<number>('overtaken', { codec: 'json' })
    const other = await (await (host.peer?.() ?? host.walrus(rights))).topic('overtaken')
    await appendNumbers(topic, 0, 6)
    const stored: string[] = []
    await topic
      .consumer('overtaken', { follow: false })
      .eachBatch((_, { positions }) => stored.push(positions.get(0)!), { recordsMax: 2, positions: () => [] })
    const rows: number[] = []
    const positions = () => other.trim({ before: topic.offsets()[0].next - 2 }).then(() => [stored[0]])
    await topic
      .consumer('overtaken', { follow: false })
      .eachBatch((records) => rows.push(...records.map(({ value }) => value)), { positions })
    expect([rows, warnings]).toEqual([[4, 5], [expect.stringContaining('the log has removed them')]])
  })

  test("a sink stores each record once, although its former owner's batch arrives late", async () => {
    const walrus = await host.walrus(uses('sunk', 'sunk'))
    const topic = await walrus.topic<number>('sunk', { codec: 'json' })
    await appendNumbers(topic, 0, 10)
    const rows: number[] = []
    const stored = new Map<number, string>()
    const store = (records: LogRecord<number>[], { positions, previous }: BatchContext): void => {
      if ((stored.get(0) ?? null) !== previous.get(0)) throw new Error('another call has stored these records')
      stored.set(0, positions.get(0)!)
      for (const { value } of records) rows.push(value)
    }
    const options = { recordsMax: 4, positions: () => stored.values() }
    const former = topic.consumer('sunk')
    let late: (() => void) | undefined
    await former.eachBatch(async (...batch) => {
      late = () => store(...batch)
      await former.close()
    }, options)
    const next = await (await (host.peer?.() ?? walrus)).topic<number>('sunk')
    await next.consumer('sunk', { follow: false }).eachBatch((...batch) => {
      late?.()
      late = undefined
      store(...batch)
    }, options)
    expect([rows, (await topic.describeGroup('sunk')).lag]).toEqual([numbers(0, 10), 0])
  })
}

/** Each close waits for the full output for some seconds. */
export function fullOutputTests(host: Host): void {
  test('closing a stage whose output is full never counts as a crash', async () => {
    const warnings = collectWarnings()
    const names = ['stalled', 'stalled.out', 'stalled.dead']
    const walrus = await host.walrus({ produce: names, consume: names, group: ['stalled'] })
    const input = await walrus.topic<number>('stalled', { codec: 'json' })
    const out = await walrus.topic<string>('stalled.out', { codec: 'json', bufferBytes: 65_536 })
    await out.createGroup('stalled')
    await out.append('x'.repeat(70_000))
    await until(async () => (await out.stats()).buffer!.fill >= 1)
    await appendNumbers(input, 0, 3)
    for (let closes = 0; closes < 4; closes++) {
      const consumer = input.consumer('stalled')
      const running = consumer.transform((_, tx) => tx.append(out, 'row'), { deadLetters: 'stalled.dead' })
      running.catch(() => {})
      await until(() => consumer.stats().handled > 0)
      await expect(consumer.close()).rejects.toMatchObject({ code: 'TOPIC_FULL' })
    }
    expect(warnings.filter((warning) => warning.includes('crashed'))).toEqual([])
    expect((await input.describeGroup('stalled')).lag).toBe(3)
  })
}
