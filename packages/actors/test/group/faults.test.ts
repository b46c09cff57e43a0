import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, test } from 'vitest'
import type { Topic, Walrus, WalrusError, WalrusEvent } from '#actors/index.js'
import { type Fault, Faults } from '../log/faults.js'
import { errorOf, openLog, TestThread, temporaryDirectory } from '../log/fixture.js'

const faults = new Faults()
/** The number of records is small, because a writer that dies too often within a minute is not restarted. */
const RECORDS = 3

async function openFaulty(directory: string): Promise<{ walrus: Walrus; topic: Topic<string> }> {
  const walrus = await openLog(directory, { writerThreadsMax: 1, fileSystem: Faults.fileSystem })
  const topic = await walrus.topic<string>('t', { codec: 'utf8' })
  return { walrus, topic }
}

/** Consumes all records, retrying failed calls. Returns the values and the error codes. */
async function consume(topic: Topic<string>, group: string): Promise<{ values: string[]; codes: string[] }> {
  const consumer = topic.consumer(group)
  await consumer.lag()
  faults.inject(fault)
  const records = consumer[Symbol.asyncIterator]()
  const values: string[] = []
  const codes: string[] = []
  const retrying = async <Result>(action: () => Promise<Result>): Promise<Result> => {
    for (;;) {
      try {
        return await action()
      } catch (error) {
        codes.push((error as WalrusError).code)
        if (codes.length > 3) throw error
      }
    }
  }
  while (values.length < RECORDS) values.push((await retrying(() => records.next())).value!.value)
  await retrying(() => consumer.commit())
  faults.heal()
  await consumer.close()
  return { values, codes }
}

let fault: Fault

describe("with checkpoint: 'each', no record is repeated or skipped", () => {
  test.each<[string, Omit<Fault, 'at'>, string[]]>([
    ['the reserve pays for a cursor write', { action: 'ENOSPC', kinds: ['write'] }, []],
    ['a cursor write hits a full disk', { action: 'ENOSPC', kinds: ['write'], times: 12 }, ['DISK_FULL']],
    ['a cursor sync fails', { action: 'EIO', kinds: ['sync'] }, ['SEGMENT_POISONED']],
    ['the writer dies before any file system call', { action: 'exit 1' }, []],
  ])('when %s', async (_name, kind, codesWanted) => {
    const directory = temporaryDirectory()
    const { walrus, topic } = await openFaulty(directory)
    for (let index = 0; index < RECORDS; index++) await topic.producer().append(String(index))
    const seen = new Set<string>()
    let groups = 0
    for (let at = 1; at < 40; at++) {
      fault = { ...kind, at }
      const { values, codes } = await consume(topic, `g${groups++}`)
      expect(values, `at call ${at}`).toEqual(['0', '1', '2'])
      for (const code of codes) seen.add(code)
      if (faults.fired === 0) break
    }
    expect(groups).toBeGreaterThan(3)
    expect([...seen]).toEqual(codesWanted)
    await walrus.close()
    const again = await openFaulty(directory)
    const stats = await again.topic.stats()
    expect(stats.groups).toHaveLength(groups)
    expect(stats.groups.filter(({ lag }) => lag > 0)).toEqual([])
  })
})

test('a cursor that is before the first offset is moved to that offset and an event is emitted, even if another topic has corrupt settings', async () => {
  const directory = temporaryDirectory()
  const walrus = await openLog(directory)
  const topic = await walrus.topic<string>('t', { codec: 'utf8', segmentEntries: 2 })
  for (let index = 0; index < 7; index++) await topic.producer().append(String(index))
  const consumer = topic.consumer('g')
  await consumer.read(1)
  await consumer.commit()
  await consumer.close()
  await topic.trim({ before: 4 })
  await walrus.topic('other')
  await walrus.close()
  fs.writeFileSync(path.join(directory, 'default', 'other', 'topic.json'), '{')
  const events: WalrusEvent[] = []
  const again = await openLog(directory, { onEvent: (event) => events.push(event) })
  const same = await again.topic<string>('t')
  await same.producer().append('7')
  const records = await same.consumer('g').read()
  expect(records.map(({ value }) => value)).toEqual(['4', '5', '6', '7'])
  expect(events).toEqual([
    { type: 'cursor-moved', reason: 'trimmed', topic: 't', partition: 0, group: 'g', from: 1, to: 4, dropped: 3 },
  ])
})

test('a first segment that goes missing is not taken for a trim, and is read once it is back', async () => {
  const directory = temporaryDirectory()
  const walrus = await openLog(directory)
  const topic = await walrus.topic<string>('t', { codec: 'utf8', segmentEntries: 1 })
  for (const value of ['0', '1', '2']) await topic.append(value)
  const file = path.join(directory, 'default', 't', '0', `${'0'.repeat(20)}.log`)
  fs.renameSync(file, `${directory}/aside`)
  const consumer = topic.consumer('g')
  expect(await errorOf(consumer.read())).toMatchObject({ code: 'SEGMENT_CORRUPT', offset: 0 })
  fs.renameSync(`${directory}/aside`, file)
  expect((await consumer.read())[0].value).toBe('0')
})

test('a corrupt cursor log causes consumers to fail, but not producers', async () => {
  const directory = temporaryDirectory()
  const walrus = await openLog(directory)
  const topic = await walrus.topic<string>('t', { codec: 'utf8' })
  await topic.producer().append('0')
  const consumer = topic.consumer('g')
  await consumer.read()
  await consumer.close()
  await walrus.close()
  const file = path.join(directory, 'default', '__cursors', '0', `${'0'.repeat(20)}.log`)
  const bytes = fs.readFileSync(file)
  // Corrupt the first batch. The second batch proves that the first was acknowledged.
  bytes[64 + 100] ^= 1
  fs.writeFileSync(file, bytes)
  const again = await openLog(directory)
  const same = await again.topic<string>('t')
  expect(await same.producer().append('1')).toMatchObject({ offset: 1 })
  expect(await errorOf(same.consumer('g').read())).toMatchObject({ code: 'SEGMENT_CORRUPT', file })
})

test('a consumer that failed to join its group joins on the next call', async () => {
  const { topic } = await openFaulty(temporaryDirectory())
  await topic.producer().append('0')
  // Create the cursor log first, so that the injected fault affects a write to that log.
  await topic.consumer('first').lag()
  let fired = 0
  for (let at = 1; at < 40; at++) {
    faults.inject({ action: 'ENOSPC', kinds: ['write'], at })
    const consumer = topic.consumer(`g${at}`)
    const read = () => consumer.read()
    const records = await read().catch(read).catch(read)
    expect(
      records.map(({ value }) => value),
      `at call ${at}`,
    ).toEqual(['0'])
    if (faults.fired === 0) break
    fired++
  }
  faults.heal()
  expect(fired).toBeGreaterThan(0)
})

test('a consumer in an attached thread fails with CLOSED when the log is closed', async () => {
  const walrus = await openLog()
  await walrus.topic('t', { codec: 'utf8' })
  const log = new SharedArrayBuffer(64)
  const thread = new TestThread('consumer', { handle: walrus.handle(), group: 'g', checkpoint: 'each', log })
  await thread.next()
  await walrus.close()
  const error = await errorOf(thread.next())
  expect(error).toMatchObject({ code: 'CLOSED' })
})
