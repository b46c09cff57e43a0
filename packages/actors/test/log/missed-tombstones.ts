import { expect } from 'vitest'
import type { Topic, Walrus } from '#actors/index.js'
import { errorOf, readAll } from './fixture.js'

/** Stops after `batchesMax` batches, and returns the last position. */
export async function readFrom(topic: Topic<string | null>, position?: string, batchesMax = Infinity): Promise<string> {
  let batches = 0
  for await (const batch of topic.read({ positions: position === undefined ? [] : [position] })) {
    position = batch.position
    if (++batches === batchesMax) break
  }
  return position!
}

/** Checks that only the reads which have missed a tombstone of the topic `users` are refused. Returns such a read's position. */
export async function expectMissedTombstone(walrus: Walrus): Promise<string> {
  const settings = { codec: 'utf8', cleanup: 'compact', deleteGraceMs: 0, segmentEntries: 2 } as const
  const users = await walrus.topic<string | null>('users', settings)
  const producer = users.producer()
  const compactAway = async (key: string, value: string | null): Promise<void> => {
    while ((await readAll(users)).some((record) => record.key === key && record.value === value)) {
      await producer.append('busy', { key: 'busy' })
      await new Promise((resolve) => setTimeout(resolve, 10))
    }
  }
  await producer.append('kept', { key: 'kept' })
  await producer.append('first', { key: 'ada' })
  const early = await readFrom(users)
  await producer.append('second', { key: 'ada' })
  await producer.append('third', { key: 'ada' })
  await compactAway('ada', 'second')
  const position = await readFrom(users, early)
  const paused = users.read({ positions: [position], follow: true })
  await producer.append('fourth', { key: 'ada' })
  await paused.next()

  await producer.append(null, { key: 'ada' })
  await compactAway('ada', null)
  const error = await errorOf(readFrom(users, position))
  expect(error).toMatchObject({ code: 'LOG_DIVERGED', topic: 'users', partition: 0, offset: 0 })
  expect(await errorOf(paused.next())).toMatchObject({ code: 'LOG_DIVERGED', offset: 0 })
  const sink = users.consumer('sink', { follow: false }).eachBatch(() => {}, { positions: () => [position] })
  expect(await errorOf(sink)).toMatchObject({ code: 'LOG_DIVERGED', offset: 0, resumeAt: error.resumeAt })
  // A rebuild needs no such tombstone, even if it is interrupted.
  const rebuilding = await readFrom(users, error.resumeAt, 1)
  expect(await readFrom(users, rebuilding)).not.toBe(rebuilding)
  return position
}

/** Checks that a rebuild continues after the removal of a tombstone whose key it has not seen. */
export async function expectOvertakenRebuild(walrus: Walrus): Promise<void> {
  const settings = { codec: 'utf8', cleanup: 'compact', segmentEntries: 2 } as const
  const topic = await walrus.topic<string | null>('rebuilt', settings)
  const appendUntil = async (isDone: () => Promise<boolean>): Promise<void> => {
    while (!(await isDone())) {
      await topic.append('busy', { key: 'busy' })
      await new Promise((resolve) => setTimeout(resolve, 10))
    }
  }
  await topic.append('kept', { key: 'kept' })
  await topic.append('first', { key: 'ada' })
  await topic.append(null, { key: 'ada' })
  await appendUntil(async () => (await readFrom(topic, undefined, 1)).includes(':~'))
  const position = await readFrom(topic, undefined, 1)
  await topic.alter({ deleteGraceMs: 0 })
  await appendUntil(async () => (await readAll(topic)).every(({ key }) => key !== 'ada'))
  expect(await readFrom(topic, position)).not.toBe(position)
}
