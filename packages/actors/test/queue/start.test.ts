import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import type { Walrus } from '@walrus-log/actors'
import { expect, test } from 'vitest'
import { openLog, temporaryDirectory } from '../log/fixture.js'

const cursorFiles = ({ directory }: Walrus): string[] => readdirSync(path.join(directory, '__cursors'))

async function runJob(walrus: Walrus, name = 'q'): Promise<void> {
  const queue = await walrus.queue<number, number>(name)
  const worker = queue.work((value) => value + 1)
  expect(await queue.result((await queue.add(1)).id)).toBe(2)
  await worker.close()
}

/** Returns what a consumer of the group has not handled yet. */
async function consume(walrus: Walrus): Promise<string[]> {
  const values: string[] = []
  const topic = await walrus.topic<string>('t', { codec: 'utf8' })
  const consumer = topic.consumer('g', { follow: false })
  await consumer.each(({ value }) => void values.push(value))
  await consumer.close()
  return values
}

test('jobs in a new or a reopened log need no pool thread, and no partition for cursors', async () => {
  const directory = temporaryDirectory()
  for (let opens = 0; opens < 2; opens++) {
    const walrus = await openLog(directory, { durability: 'disk' })
    for (const name of ['a', 'b', 'c']) await runJob(walrus, name)
    expect((await walrus.inspect()).log?.readerPool).toEqual({ threads: 0, waiting: 0, done: 0 })
    expect(cursorFiles(walrus)).toEqual(['topic.json'])
    await walrus.close()
  }
})

test.each(['the same open', 'a later open', 'a backup'])(
  'a log that has had only queues keeps cursors in %s',
  async (where) => {
    let directory = temporaryDirectory()
    let walrus = await openLog(directory)
    await runJob(walrus)
    if (where === 'a backup') {
      directory = path.join(temporaryDirectory(), 'copy')
      await walrus.backup(directory)
    }
    if (where !== 'the same open') {
      await walrus.close()
      walrus = await openLog(directory)
    }
    const append = async (value: string) => (await walrus.topic<string>('t', { codec: 'utf8' })).append(value)
    await append('first')
    const reader = await openLog(directory, { readOnly: true })
    expect(await (await reader.topic('t')).groups()).toEqual([])
    expect(await consume(walrus)).toEqual(['first'])
    await expect.poll(async () => (await reader.topic('t')).groups()).toHaveLength(1)
    await walrus.close()
    walrus = await openLog(directory)
    await append('second')
    expect(await consume(walrus)).toEqual(['second'])
    await runJob(walrus)
  },
)

test('a queue and a consumer that begin together both leave their marks in the cursor log', async () => {
  const directory = temporaryDirectory()
  const walrus = await openLog(directory)
  await (await walrus.topic<string>('t', { codec: 'utf8' })).append('first')
  const [values] = await Promise.all([consume(walrus), runJob(walrus)])
  expect(values).toEqual(['first'])
  await walrus.close()
  const settings = JSON.parse(readFileSync(path.join(walrus.directory, '__cursors', 'topic.json'), 'utf8'))
  expect(settings.features).toEqual(['queues'])
  expect(await consume(await openLog(directory))).toEqual([])
})
