import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { expect, test } from 'vitest'
import type { Consumer } from 'walrus-log'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { appendNumbers, numbers, sorted } from '../../packages/cluster/test/support/numbers.js'
import { type Host, programUrl, uses } from './hosts.js'

export const readValues = async (consumer: Consumer<number>, max?: number): Promise<number[]> =>
  (await consumer.read(max)).map(({ value }) => value)

/** Waits until the consumer has received `count` records. */
export async function takeValues(consumer: Consumer<number>, count: number): Promise<number[]> {
  const values: number[] = []
  while (values.length < count)
    for (const { value } of await consumer.read({ limit: count - values.length, wait: true })) values.push(value)
  return values
}

export function groupTests(host: Host): void {
  test('a group resumes after its last commit, and every group receives all records', async () => {
    const orders = await (await host.walrus(uses('orders', 'billing', 'shipping'))).topic<number>('orders', {
      codec: 'json',
    })
    await appendNumbers(orders, 0, 10)
    const first = orders.consumer('billing', { checkpoint: 'manual' })
    expect(await readValues(first, 3)).toEqual([0, 1, 2])
    await first.commit()
    expect((await first.peek(2)).map(({ value }) => value)).toEqual([3, 4])
    expect(await readValues(first, 1)).toEqual([3])
    await first.putBack()
    expect(await readValues(first, 2)).toEqual([3, 4])
    expect(await first.lag()).toBe(5)
    await first.close()
    const values: number[] = []
    await using second = orders.consumer('billing', { follow: false })
    for await (const { value } of second) values.push(value)
    expect(values).toEqual(numbers(3, 10))
    await using other = orders.consumer('shipping', { checkpoint: { every: 100 } })
    expect(await readValues(other)).toEqual(numbers(0, 10))
  })

  test('a new group can start at an offset, a time or the end, and a consumer can seek', async () => {
    const starts = await (await host.walrus(uses('starts', 'g*'))).topic<number>('starts', { codec: 'json' })
    const producer = starts.producer()
    await Promise.all(numbers(0, 5).map((number) => producer.append(number, { timestamp: 1000 * number })))
    const [offset, time, end, beyond] = [3, new Date(1500), 'end' as const, 9].map((from, index) =>
      starts.consumer(`g${index}`, { from, checkpoint: 'manual' }),
    )
    await expect(beyond.read()).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
    expect(await end.lag()).toBe(0)
    await producer.append(5)
    expect(await Promise.all([offset, time, end].map((each) => readValues(each)))).toEqual([
      [3, 4, 5],
      [2, 3, 4, 5],
      [5],
    ])
    await end.seek(4)
    expect(await readValues(end)).toEqual([4, 5])
    await Promise.all([offset, time, end, beyond].map((each) => each.close()))
  })

  test('the consumers of a group share its partitions, and take over those of a consumer that leaves', async () => {
    const walrus = await host.walrus(uses('jobs', 'workers'))
    const jobs = await walrus.topic<number>('jobs', { codec: 'json', partitions: 2 })
    const one = jobs.consumer('workers', { checkpoint: { every: 100 } })
    await one.lag()
    await using other = jobs.consumer('workers', { checkpoint: { every: 100 } })
    await appendNumbers(jobs, 0, 20)
    await until('each has a partition', async () => (await one.lag()) === 10 && (await other.lag()) === 10)
    const values = [...(await readValues(one, 4)), ...(await readValues(other))]
    await one.commit()
    await one.close()
    expect(sorted([...values, ...(await takeValues(other, 6))])).toEqual(numbers(0, 20))
    await other.commit()
    expect((await walrus.inspect()).log?.groups).toContainEqual({ group: 'workers', topic: 'jobs', lag: 0 })
  })

  test('another consumer takes over the partitions of a terminated thread, from its last commit', async () => {
    const walrus = await host.walrus(uses('tasks', 'g'))
    const tasks = await walrus.topic<number>('tasks', { codec: 'json' })
    await appendNumbers(tasks, 0, 10)
    const worker = new Worker(programUrl('consumer'), { workerData: { handle: walrus.handle(), topic: 'tasks' } })
    expect(await once(worker, 'message')).toEqual([[0, 1, 2]])
    await using successor = tasks.consumer('g', { checkpoint: 'manual' })
    expect(await readValues(successor)).toEqual([])
    await worker.terminate()
    expect(await takeValues(successor, 7)).toEqual(numbers(3, 10))
  })
}
