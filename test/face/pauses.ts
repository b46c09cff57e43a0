import { hostname } from 'node:os'
import { expect, test } from 'vitest'
import { defineActor, type SubscribedRecord, type Topic } from 'walrus-log'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { appendNumbers, numbers, sorted } from '../../packages/cluster/test/support/numbers.js'
import type { Account } from './actors.js'
import { readValues, takeValues } from './groups.js'
import { type Host, programUrl, uses } from './hosts.js'

const untilHandled = (topic: Topic<number>): Promise<unknown> =>
  until('the group has committed everything', async () => (await topic.groups())[0]?.lag === 0)

/** Pauses the group `g`, and waits without a timeout for its members to release their partitions. */
async function pause(topic: Topic<number>): Promise<void> {
  await until('the members have released their partitions', async () => {
    const { members } = await topic.pauseGroup('g')
    return members.every(({ partitions }) => partitions.length === 0)
  })
}

export function pauseTests(host: Host): void {
  const open = async (name: string, partitions = 2) => {
    const walrus = await host.walrus(uses(name, 'g'))
    return { walrus, topic: await walrus.topic<number>(name, { codec: 'json', partitions }) }
  }

  test.each(['a loop', 'each', 'an actor'])(
    'a consumer (using %s) receives no records while its group is paused, and resumes from the reset offsets',
    async (how) => {
      const { walrus, topic } = await open(`paused-${how.replace(' ', '-')}`)
      const seen: number[] = []
      const onRecords = (records: SubscribedRecord<number>[]) => void seen.push(...records.map(({ value }) => value))
      const start = async (): Promise<() => Promise<unknown>> => {
        if (how === 'an actor') {
          const actor = await walrus.spawn(defineActor(() => ({ onRecords })))
          const subscription = await walrus.subscribe(topic, actor, { group: 'g', name: how })
          return () => subscription.stop()
        }
        const consumer = topic.consumer('g', { name: how })
        const loop = async (): Promise<void> => {
          for await (const { value } of consumer) seen.push(value)
        }
        const running = how === 'each' ? consumer.each(({ value }) => void seen.push(value)) : loop()
        return () => Promise.all([consumer.close(), running])
      }
      const stop = await start()
      await appendNumbers(topic, 0, 4)
      await untilHandled(topic)
      await pause(topic)
      await appendNumbers(topic, 4, 8)
      const { isPaused, lag, members } = await topic.describeGroup('g')
      const member = { id: expect.any(Number), host: hostname(), pid: process.pid, name: how, partitions: [] }
      expect({ isPaused, lag, members }).toEqual({ isPaused: true, lag: 4, members: [member] })
      expect(await topic.resetGroup('g', { to: 1, dryRun: true })).toMatchObject({ members: 0 })
      await topic.resetGroup('g', { to: { 0: 1, 1: 3 } })
      await expect(topic.deleteGroup('g')).rejects.toMatchObject({ code: 'GROUP_ACTIVE' })
      expect(sorted(seen.splice(0))).toEqual(numbers(0, 4))
      expect(await topic.resumeGroup('g')).not.toHaveProperty('isPaused')
      await untilHandled(topic)
      await stop()
      expect(sorted(seen)).toEqual([2, 4, 6, 7])
    },
  )

  test('a member with manual checkpoints keeps its partition during a pause until it has committed', async () => {
    const { topic } = await open('paused-manual', 1)
    await appendNumbers(topic, 0, 5)
    await using consumer = topic.consumer('g', { checkpoint: 'manual' })
    expect(await takeValues(consumer, 5)).toEqual(numbers(0, 5))
    const paused = pause(topic)
    await until('the pause is durable', async () => (await topic.describeGroup('g')).isPaused === true)
    expect((await topic.describeGroup('g')).members).toMatchObject([{ partitions: [0] }])
    await consumer.commit()
    const later = takeValues(consumer, 1)
    await paused
    await appendNumbers(topic, 5, 6)
    await using latecomer = topic.consumer('g', { follow: false })
    expect(await readValues(latecomer)).toEqual([])
    await latecomer.close()
    await topic.resumeGroup('g')
    expect(await later).toEqual([5])
  })

  test('entities receive no records from a paused subscription, and no duplicates after its group is reset', async () => {
    const walrus = await host.walrus({
      ...uses('tolls', 'g', 'entities'),
      admin: ['cars', 'cars.states', 'cars.inbox', 'cars.answers'],
    })
    const topic = await walrus.topic<number>('tolls', { codec: 'json' })
    await using cars = await walrus.entities<Account>(programUrl('account'), { topic: 'cars', partitions: 1 })
    const { balance } = cars.get('a').ask.with({ timeoutMs: 60_000 })
    await using _subscription = await walrus.subscribe(topic, cars, { group: 'g' })
    await topic.producer().append(1, { key: 'a' })
    await untilHandled(topic)
    await pause(topic)
    await topic.producer().append(10, { key: 'a' })
    await topic.resetGroup('g', { to: 'start' })
    expect(await topic.describeGroup('g')).toMatchObject({ lag: 2, members: [{ name: 'entities cars' }] })
    expect(await balance()).toBe(1)
    await topic.resumeGroup('g')
    await untilHandled(topic)
    expect(await balance()).toBe(11)
  })

  test('a pause is idempotent, requires an existing group, and ends when the group or topic is deleted', async () => {
    const walrus = await host.walrus({ admin: ['paused-gone'], group: ['g'] })
    const begin = async (topic: Topic<number>): Promise<number[]> => {
      await using consumer = topic.consumer('g', { checkpoint: 'manual', follow: false })
      return await readValues(consumer)
    }
    for (const _incarnation of [1, 2]) {
      const topic = await walrus.topic<number>('paused-gone', { codec: 'json' })
      await appendNumbers(topic, 0, 1)
      await expect(topic.pauseGroup('g')).rejects.toMatchObject({ code: 'UNKNOWN_GROUP' })
      await expect(topic.resumeGroup('g')).rejects.toMatchObject({ code: 'UNKNOWN_GROUP' })
      expect(await begin(topic)).toEqual([0])
      expect(await topic.resumeGroup('g')).not.toHaveProperty('isPaused')
      for (const _call of [1, 2]) expect(await topic.pauseGroup('g')).toMatchObject({ isPaused: true })
      expect(await begin(topic)).toEqual([])
      await topic.deleteGroup('g')
      expect(await begin(topic)).toEqual([0])
      await topic.pauseGroup('g')
      await walrus.deleteTopic(topic.name)
    }
  })

  test('lagSeconds is the age of the oldest unhandled record across all partitions', async () => {
    const { topic } = await open('aging')
    await topic.consumer('g', { follow: false }).each(() => {})
    expect(await topic.describeGroup('g')).toMatchObject({ lagSeconds: 0 })
    const append = (partition: number, timestamp: number) => topic.producer({ partition }).append(0, { timestamp })
    await append(0, 1000)
    await topic.resetGroup('g', { to: 'end' })
    await append(0, 3000)
    await append(1, 2000)
    await append(1, 4000)
    const beforeMs = Date.now()
    const [{ lagSeconds }] = await topic.groups()
    expect(lagSeconds).toBeGreaterThanOrEqual((beforeMs - 2000) / 1000)
    expect(lagSeconds).toBeLessThanOrEqual((Date.now() - 2000) / 1000)
    await topic.resetGroup('g', { to: 'end' })
    await append(0, Date.now() + 3_600_000)
    expect(await topic.describeGroup('g')).toMatchObject({ lag: 1, lagSeconds: 0 })
  })
}
