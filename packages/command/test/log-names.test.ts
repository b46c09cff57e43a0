import fs from 'node:fs'
import path from 'node:path'
import { type Topic, Walrus } from '@walrus-log/actors'
import { findKey } from '@walrus-log/console'
import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { walrus } from './support/walrus-command.js'

const LATER = Date.UTC(2100, 0, 1)
const DAY_MS = 86_400_000

/** A topic with the values `value 0` to `value 4`, each in a batch of its own. */
async function filled(): Promise<{ dir: string; log: Walrus; topic: Topic<string> }> {
  const dir = path.join(temporaryDirectory(), 'data')
  const log = await Walrus.open(dir, { writers: 'inline' })
  onTestFinished(() => log.close())
  const topic = await log.topic('t', { codec: 'utf8' })
  for (let n = 0; n < 5; n++) await topic.append(`value ${n}`, { key: 'k' })
  return { dir, log, topic }
}

const json = async (dir: string, words: string) =>
  JSON.parse((await walrus([...words.split(' '), '--dir', dir, '--json'])).stdout)

test('read and peek take limit and bytesMax', async () => {
  const { topic } = await filled()
  const options = [{ limit: 2 }, { bytesMax: 16 }]
  for (const [index, limits] of options.entries()) {
    const consumer = topic.consumer(`g${index}`)
    await consumer.seek('start')
    expect(await consumer.peek(limits)).toHaveLength(2)
    expect(await consumer.read(limits)).toHaveLength(2)
  }
})

test('transform puts at most recordsMax inputs in a transaction', async () => {
  const { log, topic } = await filled()
  const output = await log.topic('output', { codec: 'utf8' })
  await topic.consumer('g', { follow: false }).transform(({ value }, tx) => tx.append(output, value), { recordsMax: 1 })
  const counts = []
  for await (const batch of output.read()) counts.push(batch.count)
  expect(counts).toEqual([1, 1, 1, 1, 1])
})

test('a record has its key as text, and its value or null', async () => {
  const { topic } = await filled()
  for (const key of ['ädä', '', new Uint8Array([0xff])]) await topic.append(null, { key })
  await topic.append('no key')
  const read = []
  for await (const batch of topic.read({ from: 5 }))
    for (const { keyText, valueOrNull } of batch) read.push([keyText, valueOrNull])
  expect(read).toEqual([
    ['ädä', null],
    ['', null],
    ['\ufffd', null],
    [null, 'no key'],
  ])
})

test('scheduled records have their times, and can be cancelled', async () => {
  const { dir, log, topic } = await filled()
  const due = { dueAt: LATER }
  expect(await topic.schedule('v', { id: 'a', key: 'ädä', at: LATER })).toEqual({ id: 'a', ...due, status: 'created' })
  const [pending] = (await topic.scheduled()).records
  expect(pending).toMatchObject({ ...due, keyText: 'ädä', valueOrNull: 'v' })
  expect(Object.keys(pending)).not.toContain('keyText')
  const timeline = [{ at: LATER }]
  expect(await findKey(log, 'ädä')).toMatchObject({ timeline })
  expect(await json(dir, 'find ädä')).toMatchObject({ timeline })
  const at = Date.now()
  await topic.schedule('v', { id: 'b', everyMs: DAY_MS, at })
  const records = [{ lastAt: at }, due]
  await expect.poll(() => topic.scheduled()).toMatchObject({ records })
  expect(await json(dir, 'scheduled list t')).toMatchObject({ records })
  expect([await topic.cancelScheduled('a'), await topic.cancelScheduled('b')]).toEqual([true, true])
  expect([await topic.cancelScheduled('a'), await topic.cancelScheduled('b')]).toEqual([false, false])
})

test('records in flight have their keys as text, and dead letters have their times', async () => {
  const { dir, log, topic } = await filled()
  const consumer = topic.consumer('g')
  await consumer.lag()
  const running = consumer.each(() => Promise.reject(new Error('no')), { retryMs: [DAY_MS], deadLetters: 'failed' })
  await expect.poll(() => topic.inFlight('g')).toMatchObject([{ keyText: 'k', state: 'retrying' }])
  await topic.failNow('g', (await topic.inFlight('g'))[0])
  await consumer.close()
  await running
  const { errors, letters } = await (await log.topic('failed')).deadLetters()
  const at = letters[0].record.timestamp
  const times = [{ firstAt: at, lastAt: at }]
  expect(errors).toMatchObject(times)
  expect(await json(dir, 'dead-letters failed')).toMatchObject({ errors: times })
})

test.each([
  ['recovery', 'truncate'],
  ['--repair', 'truncate'],
] as const)('%s %s ends the log at the first damage', async (how, word) => {
  const { dir, log } = await filled()
  await log.close()
  const file = path.join(dir, 'default/t/0', `${'0'.repeat(20)}.log`)
  const bytes = fs.readFileSync(file)
  bytes[bytes.indexOf('value 2')] ^= 4
  fs.writeFileSync(file, bytes)
  if (how === '--repair')
    expect((await walrus(['verify', how, word, '--dir', dir])).stdout).toContain('--repair truncate')
  await using repaired = await Walrus.open(dir, how === 'recovery' ? { recovery: word } : {})
  expect((await repaired.topic('t')).offsets()).toEqual([{ partition: 0, first: 0, next: 2 }])
})
