import fs from 'node:fs'
import path from 'node:path'
import { expect, test } from 'vitest'
import { openLog, temporaryDirectory } from './fixture.js'

const LIMIT = 4_000_000

const segmentBytesIn = (directory: string): number =>
  fs
    .readdirSync(directory)
    .filter((name) => name.endsWith('.log'))
    .reduce((sum, name) => sum + (fs.statSync(path.join(directory, name), { throwIfNoEntry: false })?.size ?? 0), 0)

test.each(['at its creation', 'by alter'])('a topic stays near a `retention.bytes` that is set %s', async (when) => {
  const directory = temporaryDirectory()
  const walrus = await openLog(directory, { durability: 'disk' })
  const retention = { bytes: LIMIT }
  const topic = await walrus.topic('events', when === 'by alter' ? {} : { retention })
  for (let round = 0; round < 40; round++) {
    if (round === 20) await topic.alter({ retention })
    await topic.append(Buffer.alloc(500_000))
  }
  const partition = path.join(directory, 'default', 'events', '0')
  await expect.poll(() => segmentBytesIn(partition), { timeout: 30_000 }).toBeLessThan(2 * LIMIT)
  expect(segmentBytesIn(partition)).toBeGreaterThanOrEqual(LIMIT)
})

test('a topic whose segments a trim has all removed is read, backed up and appended to, also after a restart', async () => {
  const [directory, backup] = [temporaryDirectory(), temporaryDirectory()]
  let walrus = await openLog(directory)
  let topic = await walrus.topic('events')
  const producer = topic.producer({ producerId: 'sender' })
  await producer.append(Buffer.alloc(1_000_000))
  await walrus.backup(backup)
  await topic.trim({ before: 'end' })
  expect(segmentBytesIn(path.join(directory, 'default', 'events', '0'))).toBeLessThan(1_000_000)
  await walrus.backup(backup)
  await walrus.close()
  for (const place of [directory, backup]) {
    walrus = await openLog(place)
    topic = await walrus.topic('events')
    const offsets = async (from?: Date): Promise<number[]> => {
      const found = []
      for await (const batch of topic.read({ from })) for (const { offset } of batch) found.push(offset)
      return found
    }
    expect([await offsets(), await offsets(new Date(0))]).toEqual([[], []])
    await topic.producer({ producerId: 'sender' }).append(Buffer.alloc(1))
    expect([await offsets(), await offsets(new Date(0))]).toEqual([[1], [1]])
    await walrus.close()
  }
})
