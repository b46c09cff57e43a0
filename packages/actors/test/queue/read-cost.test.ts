// Budgets for the bytes that a queue reads from real files, in all threads. Only bytes that were read can be decoded.

import fs from 'node:fs'
import path from 'node:path'
import { systemErrorCode } from '@walrus-log/core'
import { describe, expect, test } from 'vitest'
import { openInlineLog, temporaryDirectory, untilPasses } from '../log/fixture.js'
import { addJobs, type Backlog, drain, inputOf, JOB_BYTES, SHAPES, scatteredIds } from './backlogs.js'

type ShapeName = keyof typeof SHAPES
type History = 'added' | 'restarted' | 'copied'

async function bytesReadBy(action: () => Promise<unknown>): Promise<number> {
  const total = (): number => Number(/rchar: (\d+)/.exec(fs.readFileSync('/proc/self/io', 'utf8'))![1])
  const before = total()
  await action()
  return total() - before
}

/**
 * Writes so much garbage that the queue copies all its jobs forward once, and trims their records. With twice as much, it would soon copy
 * them again, and those reads would count as the jobs'. So the amount must not depend on how long a trim takes.
 */
async function copyForward(queue: Backlog, count: number): Promise<void> {
  const mebibytes = 28 + count / 1400
  for (let left = mebibytes; left > 0; left--) await queue.add('.'.repeat(1024 * 1024), { id: '0' })
  // Each turn writes an entry until the rest of the garbage is cleaned too.
  for (let seen = -1; seen !== queue.topic.offsets()[0].next; await queue.counts()) seen = queue.topic.offsets()[0].next
  await untilPasses(() => expect(queue.topic.offsets()[0].first).toBeGreaterThanOrEqual(count))
}

async function bytesPerStart(count: number, shape: ShapeName, history: History): Promise<number> {
  const directory = temporaryDirectory()
  let walrus = await openInlineLog(directory)
  let queue: Backlog = await walrus.queue('jobs')
  await addJobs(queue, count, SHAPES[shape])
  if (history === 'copied') await copyForward(queue, count)
  if (history === 'restarted') {
    await walrus.close()
    walrus = await openInlineLog(directory)
    queue = await walrus.queue('jobs')
  }
  await queue.counts()
  const isScattered = /^mixed|^100 tenants, each/.test(shape)
  const bytes = await bytesReadBy(async () =>
    expect(await drain(queue, count)).toBeGreaterThanOrEqual(isScattered ? 0.5 : 0),
  )
  await walrus.close()
  fs.rmSync(directory, { recursive: true })
  return bytes / count
}

test('a record that was damaged after the service has seen it is not delivered, and the others in its batch are', async () => {
  const directory = temporaryDirectory()
  const queue: Backlog = await (await openInlineLog(directory)).queue('jobs')
  await addJobs(queue, 3, SHAPES['one tenant'])
  const folder = path.join(directory, 'default/jobs/0')
  const file = path.join(folder, fs.readdirSync(folder).find((name) => name.endsWith('.log'))!)
  const descriptor = fs.openSync(file, 'r+')
  fs.writeSync(descriptor, 'X', fs.readFileSync(file).indexOf(inputOf('1')) + 50)
  fs.closeSync(descriptor)
  expect([(await queue.get('0'))!.input, (await queue.get('2'))!.input]).toEqual([inputOf('0'), inputOf('2')])
  expect(await queue.get('1').then((job) => job!.input, systemErrorCode)).toBeOneOf([undefined, 'SEGMENT_CORRUPT'])
})

describe.runIf(process.platform === 'linux')('a queue reads about its own bytes', () => {
  test('for each job of a backlog that starts out of order', async () => {
    expect(await bytesPerStart(10_000, 'mixed due times', 'added')).toBeLessThan(3 * JOB_BYTES)
  })

  test.each<[ShapeName, History]>([
    ...Object.keys(SHAPES).map((shape): [ShapeName, History] => [shape as ShapeName, 'added']),
    ['mixed due times', 'restarted'],
    ['one tenant', 'copied'],
    ['mixed due times', 'copied'],
  ])('for each job of a backlog of any size: %s, %s', { tags: 'deep' }, async (shape, history) => {
    const [small, large] = [await bytesPerStart(10_000, shape, history), await bytesPerStart(100_000, shape, history)]
    expect(large).toBeLessThan((history === 'added' ? 1.5 : 3) * JOB_BYTES)
    // Ids are a digit longer, and a larger backlog has more segments to open.
    expect(large).toBeLessThan(1.2 * small)
  })

  test('for results that finish together, and for each later get', async () => {
    const [count, resultBytes] = [250, 20_000]
    const directory = temporaryDirectory()
    const walrus = await openInlineLog(directory)
    let queue: Backlog = await walrus.queue('jobs')
    await addJobs(queue, count, SHAPES['one tenant'])
    const ids = scatteredIds(count)
    const resultOf = (id: string): string => id.padEnd(resultBytes, '.')
    const results = Promise.all(ids.map((id) => queue.result(id)))
    const awaited = await bytesReadBy(async () => {
      queue.work((_, { id }) => resultOf(id), { parallel: count })
      expect((await results).every((result, index) => result === resultOf(ids[index]))).toBe(true)
    })
    await untilPasses(async () => expect((await queue.counts()).done).toBe(count))
    await walrus.close()
    queue = await (await openInlineLog(directory)).queue('jobs')
    await queue.counts()
    const got = await bytesReadBy(async () => {
      for (const id of ids) expect(await queue.get(id)).toMatchObject({ input: inputOf(id), result: resultOf(id) })
    })
    expect(Math.max(awaited, got) / count).toBeLessThan(3 * resultBytes)
  })
})
