// A topic whose `topic.json` is missing or empty.

import fs from 'node:fs'
import path from 'node:path'
import { NodeFileSystem, verifyLog } from '@walrus-log/core'
import { expect, test } from 'vitest'
import type { Walrus } from '#actors/index.js'
import { expectRefusal, openInlineLog, openLog, readValues, temporaryDirectory } from './fixture.js'

const settingsOf = (directory: string, topic: string): string => path.join(directory, 'default', topic, 'topic.json')

function repair(directory: string): void {
  const options = { fs: new NodeFileSystem(), directory: path.join(directory, 'default'), nowMs: Date.now() }
  expect([...verifyLog({ ...options, repair: 'skip' })].flatMap(({ remaining }) => remaining)).toEqual([])
}

/** Appends the values, and returns those that the group has not handled before. */
async function bill(walrus: Walrus, values: number[]): Promise<number[]> {
  const orders = await walrus.topic<number>('orders', { codec: 'json', partitions: 2 })
  for (const value of values) await orders.append(value, { key: String(value) })
  const handled: number[] = []
  await orders.consumer('billing', { follow: false }).each(({ value }) => void handled.push(value))
  return handled.sort()
}

test.each<[string, (file: string) => void]>([
  ['missing', (file) => fs.rmSync(file)],
  ['empty', (file) => fs.truncateSync(file)],
])('a topic whose settings are %s is refused, and its groups continue after a repair', async (_, damage) => {
  const [directory, backup] = [temporaryDirectory(), temporaryDirectory()]
  const first = await openLog(directory)
  await bill(first, [1, 2, 3])
  await first.topic('healthy')
  await first.backup(backup)
  await first.close()

  for (const place of [directory, backup]) {
    damage(settingsOf(place, 'orders'))
    const damaged = await openLog(place)
    for (const create of [true, false]) await expectRefusal(damaged.topic('orders', { create }), 'SEGMENT_CORRUPT')
    await expectRefusal(damaged.backup(temporaryDirectory()), 'SEGMENT_CORRUPT')
    expect(await damaged.topics()).toMatchObject([{ name: 'healthy' }])
    await (await damaged.topic('healthy')).parts.client.control.compactCursors(true)
    await damaged.close()

    repair(place)
    expect(await bill(await openLog(place), [4])).toEqual([4])
  }
})

test('a repair recovers the creation time, and guesses the codec until a request names it', async () => {
  const directory = temporaryDirectory()
  const first = await openInlineLog(directory)
  const { config } = await first.topic('digits', { codec: 'utf8' })
  await (await first.topic('digits')).append('7')
  await first.close()
  fs.rmSync(settingsOf(directory, 'digits'))
  repair(directory)

  const walrus = await openInlineLog(directory)
  expect(await walrus.topics()).toMatchObject([{ codec: 'json', durability: 'disk', createdAt: config.createdAt }])
  expect(await readValues(await walrus.topic('digits', { codec: 'utf8' }))).toEqual(['7'])
  await expectRefusal(walrus.topic('digits', { codec: 'json' }), 'TOPIC_MISMATCH')
})

test('a queue keeps its jobs through a repair', async () => {
  const directory = temporaryDirectory()
  const first = await openLog(directory)
  const { id } = await (await first.queue('mail')).add({ to: 'ada' })
  await first.close()
  fs.rmSync(settingsOf(directory, 'mail'))
  repair(directory)
  expect(await (await (await openLog(directory)).queue('mail')).get(id)).toMatchObject({ input: { to: 'ada' } })
})

test('a topic that has grown opens with its first count of partitions after a repair', async () => {
  const directory = temporaryDirectory()
  const first = await openLog(directory)
  await bill(first, [1])
  await (await first.topic('orders')).alter({ partitions: 4 })
  await first.close()
  fs.rmSync(settingsOf(directory, 'orders'))
  repair(directory)

  const walrus = await openLog(directory)
  expect(await bill(walrus, [2])).toEqual([2])
  for (const partitions of [2, 4]) expect((await walrus.topic('orders', { partitions })).config.partitions).toBe(4)
  for (const partitions of [1, 5]) await expectRefusal(walrus.topic('orders', { partitions }), 'TOPIC_MISMATCH')
})
