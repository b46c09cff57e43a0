import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { expect, onTestFinished, test } from 'vitest'
import type { Topic, Walrus } from '#actors/index.js'
import { openInlineLog, openLog, readAll, temporaryDirectory } from '../log/fixture.js'
import { newName, suiteLog } from '../suite-log.js'
import { codeOf, collectWarnings, FAULTY, inject, type TopicFault } from '../transaction/support.js'

const logOf = suiteLog()

/** A topic whose values have all failed in the group `g`, in partition 1. */
async function failed(values: unknown[], walrus: Walrus = logOf(), name = newName()) {
  const origin = await walrus.topic<unknown>(name, { codec: 'json', partitions: 2 })
  await origin.producer({ partition: 1 }).appendBatch(values, { key: 'k', headers: { own: 1 } })
  await origin
    .consumer('g', { follow: false })
    .each(() => Promise.reject('no'), { retryMs: [], deadLetters: `${name}.dead` })
  return { origin, letters: await walrus.topic<unknown>(`${name}.dead`) }
}

async function received(topic: Topic<unknown>, group: string): Promise<unknown[]> {
  const values: unknown[] = []
  await topic.consumer(group, { follow: false }).each(({ value }) => void values.push(value))
  return values
}

const pendingOf = async (letters: Topic<unknown>): Promise<unknown[]> =>
  (await letters.deadLetters()).letters.map(({ record }) => record.value)

test('an edited letter reaches only the group that failed it, with its key, headers and partition', async () => {
  const { origin, letters } = await failed(['a', 'b', 'c'])
  expect(await letters.redrive({ offset: 1, value: 'B' })).toEqual({ redriven: 1, skipped: 0 })
  expect([await received(origin, 'g'), await received(origin, 'other')]).toEqual([['B'], ['a', 'b', 'c']])
  for await (const [record] of origin.read({ partition: 1, from: 3, redriven: true })) {
    expect(Buffer.from(record.key!).toString()).toBe('k')
    expect(record.headers).toEqual({ own: 1, 'walrus-redriven': expect.objectContaining({ isEdited: true }) })
  }
  expect(origin.offsets().map(({ next }) => next)).toEqual([0, 4])
  expect(await pendingOf(letters)).toEqual(['a', 'c'])
})

test('of concurrent and repeated redrives of a letter, one takes effect', async () => {
  const { origin, letters } = await failed(['a'])
  const reports = await Promise.all([1, 2, 3].map((value) => letters.redrive({ offset: 0, value })))
  reports.push(await letters.redrive({ offset: 0, value: 4 }), await letters.redrive())
  expect(reports.map(({ redriven }) => redriven).sort()).toEqual([0, 0, 0, 0, 1])
  expect(await received(origin, 'g')).toEqual([reports.findIndex(({ redriven }) => redriven === 1) + 1])
})

test('bytes are copied unchanged during the call, and null removes the value', async () => {
  const { origin, letters } = await failed(['a', 'b'])
  const bytes = Buffer.from('12345678901234567890')
  const redriving = letters.redrive({ offset: 0, bytes })
  bytes.fill(0)
  await redriving
  await letters.redrive({ offset: 1, value: null })
  const stored: unknown[] = []
  for await (const batch of origin.read({ partition: 1, from: 2, redriven: true }))
    for (const record of batch) stored.push(record.bytes && Buffer.from(record.bytes).toString())
  expect(stored).toEqual(['12345678901234567890', null])
})

test('an invalid or oversized edit is refused, and the letter stays pending', async () => {
  const { origin, letters } = await failed(['a'])
  for (const [options, field] of [
    [{ value: 1 }, 'offset'],
    [{ offset: 0, value: new Map() }, 'value'],
    [{ offset: 0, bytes: 'a' }, 'bytes'],
    [{ offset: 0, value: 1, bytes: Buffer.from('1') }, 'bytes'],
  ])
    await expect(letters.redrive(options as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', field })
  await expect(letters.discard({ offset: 0, value: 1 } as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  await expect(letters.redrive({ offset: 0, value: 'x'.repeat(2 ** 23) })).rejects.toMatchObject({
    code: 'RECORD_TOO_LARGE',
  })
  expect([await pendingOf(letters), await received(origin, 'g')]).toEqual([['a'], []])
})

test('a letter without a key cannot lose its value', async () => {
  const origin = await logOf().topic(newName(), { codec: 'json' })
  await origin.append('a')
  await origin.consumer('g', { follow: false }).each(() => Promise.reject('no'), { deadLetters: `${origin.name}.dead` })
  const letters = await logOf().topic<unknown>(`${origin.name}.dead`)
  await expect(letters.redrive({ offset: 0, value: null })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  expect(await pendingOf(letters)).toEqual(['a'])
})

test('after kills during edits, each letter is delivered once', async () => {
  const directory = temporaryDirectory()
  const values = Array.from({ length: 200 }, (_, index) => index + 1)
  const first = await openInlineLog(directory)
  await failed(values, first, 'jobs')
  await first.close()
  const program = `const { Walrus } = await import(${JSON.stringify(new URL('../../../../dist/index.js', import.meta.url))})
    const letters = await (await Walrus.open(process.argv[1])).topic('jobs.dead')
    for (const { record: { offset, value } } of (await letters.deadLetters({ limit: 30 })).letters) {
      await letters.redrive({ offset, value: -value })
      console.log(offset)
    }`
  for (let kill = 0; kill < 4; kill++) {
    const child = spawn(process.execPath, ['--input-type=module', '-e', program, directory], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    onTestFinished(() => void child.kill('SIGKILL'))
    // Each delay reaches another step of the next edit.
    createInterface({ input: child.stdout }).once('line', () => setTimeout(() => child.kill('SIGKILL'), 3 * kill))
    await once(child, 'close')
  }
  const walrus = await openInlineLog(directory)
  await (await walrus.topic('jobs.dead')).redrive()
  const redriven = (await readAll(await walrus.topic<number>('jobs'), { redriven: true }))
    .slice(values.length)
    .map(({ value }) => value)
  expect(redriven.filter((value) => value < 0).length).toBeGreaterThanOrEqual(4)
  expect(redriven.map(Math.abs).sort((one, other) => one - other)).toEqual(values)
})

/** Tries another edit of the first letter of `jobs`. Returns how many letters that has redriven, and what the group then receives. */
async function editAgain(directory: string) {
  const walrus = await openInlineLog(directory)
  const { redriven } = await (await walrus.topic<unknown>('jobs.dead')).redrive({ offset: 0, value: 'second' })
  return [redriven, await received(await walrus.topic('jobs'), 'g')]
}

test('a restored backup has an edit with its mark, or neither', async () => {
  const [directory, before, during, after] = [0, 1, 2, 3].map(temporaryDirectory)
  collectWarnings()
  const walrus = await openLog(directory, FAULTY)
  const { origin, letters } = await failed(['a'], walrus, 'jobs')
  await walrus.backup(before)
  // The edit is committed, but its record cannot be appended yet.
  inject(directory, { topic: 'jobs', call: 'write', action: 'ENOSPC' })
  expect(await codeOf(letters.redrive({ offset: 0, value: 'first' }))).toBe('UNKNOWN_OUTCOME')
  await walrus.backup(during)
  inject(directory)
  await expect.poll(() => origin.offsets()[1].next).toBe(2)
  await walrus.backup(after)
  expect(await editAgain(before)).toEqual([1, ['second']])
  expect(await editAgain(during)).toEqual([0, ['first']])
  expect(await editAgain(after)).toEqual([0, ['first']])
})

test.each<[string, Omit<TopicFault, 'action'>, unknown[]]>([
  // The first write grants the partition of the letters.
  ['before its commit', { topic: '__cursors', call: 'write', at: 2 }, [1, ['B', 'second']]],
  ['between its commit and its append', { topic: 'jobs', call: 'write' }, [0, ['B', 'first']]],
  ['after its append', { topic: 'jobs', call: 'after write' }, [0, ['B', 'first']]],
])('an edit that is killed %s takes effect whole or not at all', async (_when, fault, expected) => {
  const directory = temporaryDirectory()
  const first = await openLog(directory)
  await failed(['a', 'b'], first, 'jobs')
  await first.close()
  // A log's first transaction has additional writes, so the fault begins after an edit of the other letter.
  const program = `const { Walrus } = await import(${JSON.stringify(new URL('../../../../dist/index.js', import.meta.url))})
    const letters = await (await Walrus.open(process.argv[1], ${JSON.stringify(FAULTY)})).topic('jobs.dead')
    await letters.redrive({ offset: 1, value: 'B' })
    await new Promise((resolve) => process.once('message', resolve).send('edited'))
    await letters.redrive({ offset: 0, value: 'first' })`
  const child = spawn(process.execPath, ['--input-type=module', '-e', program, directory], {
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  })
  onTestFinished(() => void child.kill('SIGKILL'))
  await once(child, 'message')
  inject(directory, { ...fault, action: 'kill' })
  child.send('edit')
  expect(await once(child, 'close')).toEqual([null, 'SIGKILL'])
  expect(await editAgain(directory)).toEqual(expected)
})
