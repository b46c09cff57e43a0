// A reset's dry run must say what the group's handlers then get.

import { expect, test } from 'vitest'
import { type TestKit, type Topic, withTestKit } from '#actors/index.js'
import { below, randomOf, SEED } from '../../../core/test/support/random.js'
import { collectWarnings, numbers } from '../transaction/support.js'

const DAY_MS = 86_400_000
const placeOf = ({ partition, offset }: { partition: number; offset: number }): string => `${partition}/${offset}`

async function drain(kit: TestKit, topic: Topic<number>): Promise<string[]> {
  const places: string[] = []
  const consumer = topic.consumer('g')
  void consumer.each((record) => void places.push(placeOf(record)))
  await kit.until(topic.caughtUp('g'), 2 * DAY_MS)
  await kit.until(consumer.close())
  return places
}

test.for(numbers(30).map((run) => SEED + run))('the preview of a reset equals its effect (seed %i)', (seed) =>
  withTestKit(async (kit) => {
    collectWarnings()
    const random = randomOf(seed)
    const topic = await kit.walrus.topic<number>('in', { codec: 'json', partitions: 1 + below(random, 3) })
    const add = async (count: number): Promise<void> => {
      for (const value of numbers(count)) await topic.append(value, { key: `k${below(random, 25)}` })
    }
    await add(40)
    // Each redriven copy is for one of the two groups.
    for (const group of ['g', 'other']) {
      const options = { retryMs: [], deadLetters: `${group}.dead` }
      const fail = () => (random() < 0.2 ? Promise.reject(new Error('dead')) : undefined)
      await kit.until(topic.consumer(group, { follow: false }).each(fail, options))
    }
    const passed = new Set<string>()
    for await (const batch of topic.read()) for (const record of batch) passed.add(placeOf(record))
    for (const group of ['g', 'other']) await kit.until((await kit.walrus.topic(`${group}.dead`)).redrive())
    await add(40)
    // Some records wait for a retry, with their keys' later ones, while the others are handled.
    const consumer = topic.consumer('g')
    void consumer.each(
      (record) => (random() < 0.15 ? Promise.reject(new Error('later')) : void passed.add(placeOf(record))),
      {
        parallel: 8,
        retryMs: [DAY_MS],
      },
    )
    await kit.advance(1000)
    await kit.until(consumer.close())
    await add(below(random, 10))
    const own: string[] = []
    for await (const batch of topic.read({ redriven: true }))
      for (const record of batch)
        if (!record.isRedriven || (record.headers!['walrus-redriven'] as { group: string }).group === 'g')
          own.push(placeOf(record))

    const to = Object.fromEntries(topic.offsets().map(({ next }, partition) => [partition, below(random, next + 1)]))
    const { effect } = await kit.until(topic.resetGroup('g', { to, dryRun: true }))
    await kit.until(topic.resetGroup('g', { to }))
    const delivered = await drain(kit, topic)
    expect(effect).toEqual({
      again: delivered.filter((place) => passed.has(place)).length,
      skipped: own.filter((place) => !passed.has(place) && !delivered.includes(place)).length,
      isExact: true,
    })
  }),
)

test('a dry run counts the member of a paused group whose handler hangs, as the reset refuses it', () =>
  withTestKit(async (kit) => {
    const topic = await kit.walrus.topic<number>('in', { codec: 'json' })
    await topic.append(1)
    void topic.consumer('g').each(() => kit.sleep(DAY_MS))
    await kit.advance(100)
    await kit.until(topic.pauseGroup('g'))
    expect(await kit.until(topic.resetGroup('g', { to: 'end', dryRun: true }))).toMatchObject({ members: 1 })
    await expect(kit.until(topic.resetGroup('g', { to: 'end' }))).rejects.toMatchObject({ code: 'GROUP_ACTIVE' })
  }))
