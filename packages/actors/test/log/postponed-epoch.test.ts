// An opening may leave the save of its epoch to the first record.

import fs from 'node:fs'
import path from 'node:path'
import { loadHistory, NodeFileSystem, saveHistory, type TopicHistory } from '@walrus-log/core'
import { describe, expect, test } from 'vitest'
import type { Topic, TopicOptions } from '#actors/index.js'
import { Faults } from './faults.js'
import { errorOf, openInlineLog, openLog, temporaryDirectory, workerUrl } from './fixture.js'
import { MovableLog } from './movable-log.js'

const disk = new NodeFileSystem()
const folderOf = (directory: string): string => path.join(directory, 'default', 'orders')
const historyOf = (directory: string): TopicHistory => loadHistory(disk, folderOf(directory))
const offsetsOf = (directory: string): number[] | undefined =>
  historyOf(directory).partitions[0]?.map(({ offset }) => offset)

/** A closed log whose topic has one record, and no history yet. */
async function written(options: Pick<TopicOptions, 'partitions' | 'durability'> = {}): Promise<string> {
  const directory = temporaryDirectory()
  const walrus = await openInlineLog(directory)
  const orders = await walrus.topic('orders', { codec: 'utf8', durability: 'disk', ...options })
  await orders.producer({ partition: 0 }).append('first')
  await walrus.close()
  return directory
}

async function readOn(topic: Topic<unknown>, positions: string[] = []): Promise<string[]> {
  let last = positions
  for await (const { position } of topic.read({ positions })) last = [position]
  return last
}

describe("an opening's epoch", () => {
  test('is saved with the first record, so that readers, backups and later openings accept its positions', async () => {
    const [directory, backup] = [await written(), temporaryDirectory()]
    const idle = await openInlineLog(directory)
    const before = await readOn(await idle.topic('orders'))
    await idle.close()
    expect(offsetsOf(directory)).toBeUndefined()

    const walrus = await openLog(directory)
    const orders = await walrus.topic('orders')
    const reader = await (await openLog(directory, { readOnly: true })).topic('orders')
    await orders.append('second')
    expect(offsetsOf(directory)).toEqual([0, 1])
    const positions = await readOn(orders, before)
    expect(await readOn(reader, before)).toEqual(positions)
    await walrus.backup(backup)
    await walrus.close()
    for (const place of [directory, backup])
      expect(await readOn(await (await openInlineLog(place)).topic('orders'), positions)).toEqual(positions)
  })

  test.each<[string, Parameters<typeof written>[0], Partial<TopicHistory> | undefined]>([
    ['has several partitions', { partitions: 2 }, undefined],
    ['is not synced', { durability: 'os' }, undefined],
    ['may have lost records', {}, { loss: 'restore' }],
    ['has removed tombstones', {}, { purged: [1] }],
    ['was last opened in the future', {}, { epochId: Date.now() + 86_400_000 }],
  ])('is saved at once if the topic %s', async (_, options, known) => {
    const directory = await written(options)
    if (known !== undefined) saveHistory(disk, folderOf(directory), { ...historyOf(directory), ...known })
    await (await openInlineLog(directory)).topic('orders')
    expect(offsetsOf(directory)).toEqual([0, 1])
  })

  test('is saved before an added partition takes a record', async () => {
    const directory = await written()
    await (await (await openInlineLog(directory)).topic('orders')).alter({ partitions: 2 })
    expect(offsetsOf(directory)).toEqual([0, 1])
  })

  test('moves with its partition, and is saved only once', async () => {
    const directory = await written()
    const log = await MovableLog.open(directory)
    const orders = await log.walrus.topic('orders')
    expect(await log.move('orders/0', 1)).toBe(true)
    await orders.append('second')
    expect(offsetsOf(directory)).toEqual([0, 1])
    fs.rmSync(path.join(folderOf(directory), 'history.json'))
    expect(await log.move('orders/0', 0)).toBe(true)
    await orders.append('third')
    expect(offsetsOf(directory)).toBeUndefined()
  })

  test('refuses the append if it cannot be saved, and is saved by a restarted writer', async () => {
    const [directory, faults] = [await written(), new Faults()]
    const orders = await (await openLog(directory, { fileSystem: Faults.fileSystem })).topic('orders')
    faults.inject({ action: 'EIO', at: 1, kinds: ['rename'] })
    expect(await errorOf(orders.append('refused'))).toMatchObject({ code: 'SEGMENT_POISONED' })
    faults.inject({ action: 'exit 1', at: 1, kinds: ['rename'] })
    expect(await orders.append('second')).toMatchObject({ offset: 1 })
    expect([faults.fired, offsetsOf(directory)]).toEqual([1, [0, 1]])
  })
})

test.each([1, 3])(
  'on a full disk, %i partitions open and can be trimmed, but take no record before their epoch',
  async (partitions) => {
    const directory = await written({ partitions, durability: 'os' })
    const full = path.join(directory, 'full')
    fs.writeFileSync(full, '')
    const walrus = await openLog(directory, { fileSystem: workerUrl('full-for-history') })
    const orders = await walrus.topic('orders')
    await orders.trim({ before: 1, partition: 0 })
    await orders.alter({ partitions: partitions + 1 })
    const producers = Array.from({ length: partitions + 1 }, (_, partition) => orders.producer({ partition }))
    for (const producer of producers)
      expect(await errorOf(producer.append('refused'))).toMatchObject({ code: 'DISK_FULL' })
    expect(offsetsOf(directory)).toBeUndefined()

    fs.rmSync(full)
    await producers.at(-1)!.append('second')
    expect(offsetsOf(directory)).toEqual([0, 1])
    await Promise.all(producers.map((producer) => producer.append('third')))
    expect(offsetsOf(directory)).toEqual([0, 1])
  },
)

test('a change of settings makes the next opening sync their folder, because a kill may have interrupted it', async () => {
  const [directory, faults] = [await written(), new Faults()]
  const syncsOfOpening = async (change: object): Promise<number> => {
    const walrus = await openLog(directory, { fileSystem: Faults.fileSystem })
    faults.count(['sync', 'syncDirectory'])
    const orders = await walrus.topic('orders')
    const { calls } = faults
    await orders.alter(change)
    await walrus.close()
    return calls
  }
  expect(await syncsOfOpening({ retention: { ms: 1e9 } })).toBe(0)
  expect(await syncsOfOpening({})).toBeGreaterThan(0)
})
