import { hostname } from 'node:os'
import { expect, test } from 'vitest'
import type { ResetGroupOptions, Topic } from 'walrus-log'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { appendNumbers, numbers, sorted } from '../../packages/cluster/test/support/numbers.js'
import { walrus } from '../../packages/command/test/support/walrus-command.js'
import { readValues, takeValues } from './groups.js'
import { type ClusterHost, type Host, uses } from './hosts.js'

/** Consumes and commits the remaining records of group `g`, and returns their values. */
async function drain(topic: Topic<number>, from: 'start' | 'end' = 'start'): Promise<number[]> {
  const values: number[] = []
  await using consumer = topic.consumer('g', { follow: false, from, checkpoint: { every: 100 } })
  for await (const { value } of consumer) values.push(value)
  return sorted(values)
}

const refusal = (call: Promise<unknown>): Promise<unknown> => call.then(String, ({ code }) => code)

export function groupAdminTests(host: Host): void {
  /** Creates a two-partition topic with the numbers 0 to 9, one second apart, which group `g` has already handled. */
  async function handled(name: string): Promise<Topic<number>> {
    const topic = await (await host.walrus(uses(name, 'g'))).topic<number>(name, { codec: 'json', partitions: 2 })
    const producers = [0, 1].map((partition) => topic.producer({ partition }))
    await Promise.all(
      numbers(0, 10).map((number) => producers[number % 2].append(number, { timestamp: 1000 * number })),
    )
    await Promise.all(producers.map((producer) => producer.close()))
    expect(await drain(topic)).toEqual(numbers(0, 10))
    return topic
  }

  test('a group can be reset to the start, the end, an offset, per-partition offsets, or a time', async () => {
    const topic = await handled('resets')
    const plan = {
      topic: 'resets',
      group: 'g',
      members: 0,
      partitions: [0, 1].map((partition) => ({ partition, from: 5, to: 0, lag: 5 })),
    }
    expect(await topic.resetGroup('g', { to: 'start', dryRun: true })).toEqual({
      ...plan,
      dryRun: true,
      effect: { again: 10, skipped: 0, isExact: true },
    })
    expect(await drain(topic)).toEqual([])
    expect(await topic.resetGroup('g', { to: 'start' })).toEqual({ ...plan, dryRun: false })
    expect(await drain(topic)).toEqual(numbers(0, 10))
    for (const [options, values] of [
      [{ to: 4 }, [8, 9]],
      [{ to: 3, partition: 1 }, [7, 9]],
      [{ to: { 0: 3 } }, [6, 8]],
      [{ to: new Date(6500) }, [7, 8, 9]],
      [{ to: new Date(20_000) }, []],
    ] as const) {
      await topic.resetGroup('g', options)
      expect(await drain(topic)).toEqual(values)
    }
    await appendNumbers(topic, 10, 14)
    await topic.resetGroup('g', { to: 'end' })
    expect(await drain(topic)).toEqual([])
  })

  test('an invalid group reset or deletion is rejected and moves no cursor', async () => {
    const topic = await handled('refused-resets')
    const before = await topic.describeGroup('g')
    const bad: ResetGroupOptions[] = [{ to: 6 }, { to: { 0: 1, 1: 6 } }, { to: 6, dryRun: true }]
    for (const options of bad) expect(await refusal(topic.resetGroup('g', options))).toBe('OFFSET_OUT_OF_RANGE')
    const invalid: (ResetGroupOptions | undefined)[] = [
      { to: {} },
      { to: -1 },
      { to: { 2: 0 } },
      { to: 0, partition: 2 },
      { to: [0], partition: 0 },
      undefined,
    ]
    for (const options of invalid) expect(await refusal(topic.resetGroup('g', options!))).toBe('INVALID_ARGUMENT')
    const unknown = [topic.resetGroup('h', { to: 0 }), topic.deleteGroup('h'), topic.describeGroup('h')]
    expect(await Promise.all(unknown.map(refusal))).toEqual(Array(3).fill('UNKNOWN_GROUP'))
    expect(await topic.groups()).toEqual([before])
  })

  test('a group with an active member can be described and allows a dry run, but cannot be reset or deleted', async () => {
    const topic = await handled('busy-group')
    await appendNumbers(topic, 10, 13)
    await using consumer = topic.consumer('g', { checkpoint: 'manual' })
    await takeValues(consumer, 3)
    const described = await topic.describeGroup('g')
    const { id } = described.members[0]
    expect(described).toEqual({
      topic: 'busy-group',
      group: 'g',
      members: [{ id, partitions: [0, 1], host: hostname(), pid: process.pid }],
      lag: 3,
      lagSeconds: expect.any(Number),
      partitions: [
        { partition: 0, first: 0, cursor: 5, next: 7, lag: 2, member: id },
        { partition: 1, first: 0, cursor: 5, next: 6, lag: 1, member: id },
      ],
    })
    expect(await topic.resetGroup('g', { to: 'start', dryRun: true })).toMatchObject({ members: 1 })
    expect(await refusal(topic.resetGroup('g', { to: 'start' }))).toBe('GROUP_ACTIVE')
    expect(await refusal(topic.deleteGroup('g'))).toBe('GROUP_ACTIVE')
    await consumer.commit()
    expect(await readValues(consumer)).toEqual([])
    expect(await topic.describeGroup('g')).toMatchObject({ lag: 0 })
  })

  test('a deleted group disappears from the statistics, and its next consumer starts a new group', async () => {
    const topic = await handled('deleted-group')
    await appendNumbers(topic, 10, 12)
    expect(await topic.deleteGroup('g', { dryRun: true })).toMatchObject({ group: 'g', lag: 2 })
    expect(await topic.deleteGroup('g')).toMatchObject({ group: 'g', lag: 2 })
    expect([await topic.groups(), (await topic.stats()).groups]).toEqual([[], []])
    expect(await refusal(topic.deleteGroup('g'))).toBe('UNKNOWN_GROUP')
    expect(await drain(topic, 'end')).toEqual([])
    await topic.deleteGroup('g')
    expect(await drain(topic)).toEqual(numbers(0, 12))
    expect(await topic.groups()).toMatchObject([{ group: 'g', lag: 0 }])
  })

  test('a group reset clears the out-of-order completions and failed attempts of each()', async () => {
    const topic = await (await host.walrus(uses('marked', 'g'))).topic<number>('marked', { codec: 'json' })
    await appendNumbers(topic, 0, 3)
    const consumer = topic.consumer('g')
    const running = consumer.each(({ value }) => value > 0 || Promise.reject('no'), {
      retryMs: [60_000],
      order: 'none',
    })
    await until('one record is left', async () => {
      const [group] = await topic.groups()
      return group?.lag === 1 && group.deliveries?.retrying === 1
    })
    await Promise.all([consumer.close(), running])
    await topic.resetGroup('g', { to: 0 })
    expect(await topic.describeGroup('g')).not.toHaveProperty('deliveries')
    expect(await drain(topic)).toEqual([0, 1, 2])
  })
}

export function groupCommandTests(host: ClusterHost): void {
  test('the command lists the members of a group, and resets or deletes it only after they have left', async () => {
    const flags = ['--cluster', (await host.addresses()).join()]
    const run = (name: string, ...more: string[]) => walrus(['group', name, 'audited', 'g', ...more, ...flags])
    const topic = await (await host.walrus()).topic<number>('audited', { codec: 'json' })
    await appendNumbers(topic, 0, 3)
    const consumer = topic.consumer('g', { checkpoint: 'manual' })
    await takeValues(consumer, 3)
    // The lag in seconds appears once the records are a second old.
    expect((await run('describe')).stdout).toMatch(
      /^Group g of topic audited: lag 3( \([\d,]+ s\))?, 1 member\n.*member/s,
    )
    expect(await run('reset', '--to', 'end')).toMatchObject({ code: 1, stderr: expect.stringMatching(/^GROUP_ACTIVE/) })
    await consumer.close()
    expect(JSON.parse((await run('reset', '--to', 'end', '--json')).stdout).partitions).toMatchObject([{ to: 3 }])
    expect(await run('delete')).toEqual({
      code: 0,
      stdout: 'Deleted group g of topic audited, with a lag of 0\n',
      stderr: '',
    })
  })
}
