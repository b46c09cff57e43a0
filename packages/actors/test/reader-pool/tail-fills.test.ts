import fs from 'node:fs'
import path from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { describe, expect, onTestFinished, test } from 'vitest'
import {
  closeFiles,
  type FillReply,
  type FillRequest,
  readTails,
  TAIL_BYTES_MAX,
  type Tail,
  type TailsReply,
} from '#actors/log/pool/read-tasks.js'
import { ReaderPool } from '#actors/log/pool/reader-pool.js'
import { FILLS_MAX, TASK_BYTES_MAX, TailFills } from '#actors/log/pool/tail-fills.js'
import { openLog, temporaryDirectory } from '../log/fixture.js'

const START = { baseOffset: 0, position: 64, offset: 0 }

const requestOf = (slot: number, bytes = 100, changes: Partial<FillRequest> = {}): FillRequest => ({
  fileSystem: undefined,
  slot,
  directory: '',
  skip: false,
  from: START,
  memory: new Uint8Array(bytes),
  highWatermark: 1,
  written: { baseOffset: 0, position: START.position + bytes },
  ...changes,
})

const ALONE: FillReply = { ok: true, bytes: 0, start: START, next: START }

/** Fills whose tasks end only when the test says so. A shared task finds one byte for each tail, its slot, except in the slots `without`. */
function heldTasks(without: number[] = []) {
  const tasks: { slots: number | number[]; end(): void; fail(error: Error): void }[] = []
  const hold = <Reply>(slots: number | number[], reply: Reply): Promise<Reply> =>
    new Promise((resolve, fail) => tasks.push({ slots, end: () => resolve(reply), fail }))
  const fills = new TailFills({
    fill: (request) => hold(request.slot, ALONE),
    readTails(tails) {
      const slots = tails.map(([, slot]) => slot)
      return hold<TailsReply>(slots, {
        ends: slots.map((slot) => (without.includes(slot) ? undefined : [1, 0, 65, slot, 7])),
        batches: Uint8Array.from(slots.filter((slot) => !without.includes(slot))),
      })
    },
  })
  const endLast = (): Promise<void> => {
    tasks.at(-1)!.end()
    return nextTurn()
  }
  return { fills, tasks, endLast, started: () => tasks.map(({ slots }) => slots) }
}

describe('small fills', () => {
  test('of a single reader start at once, also after a failure', async () => {
    const { fills, tasks, started } = heldTasks()
    const first = fills.fill(requestOf(0))
    tasks[0].end()
    await first
    const second = fills.fill(requestOf(1))
    tasks[1].fail(new Error('no thread'))
    await expect(second).rejects.toThrow('no thread')
    void fills.fill(requestOf(2))
    expect(started()).toEqual([0, 1, 2])
  })

  test('that arrive during a task share the next, and one that gets no batches is repeated alone, beside later ones', async () => {
    const { fills, tasks, endLast, started } = heldTasks([2])
    const requests = [0, 1, 2, 3].map((slot) => requestOf(slot))
    const replies = requests.map((request) => fills.fill(request))
    await endLast()
    void fills.fill(requestOf(4))
    await endLast()
    expect(started()).toEqual([0, [1, 2, 3], 2, [4]])
    for (const slot of [1, 3]) {
      const next = { baseOffset: 0, position: 65, offset: slot, generation: 7 }
      expect(await replies[slot]).toEqual({ ok: true, bytes: 1, start: START, next })
      expect([...requests[slot].memory.subarray(0, 2)]).toEqual([slot, 0])
    }
    tasks[2].end()
    expect(await replies[2]).toBe(ALONE)
  })

  test.each([
    ['count', 100, FILLS_MAX],
    ['bytes', TAIL_BYTES_MAX, TASK_BYTES_MAX / TAIL_BYTES_MAX],
  ])('share a task only up to its limit of %s, oldest first', async (_limit, bytes, count) => {
    const { fills, endLast, started } = heldTasks()
    const slots = Array.from({ length: 2 * count + 3 }, (_, slot) => slot)
    for (const slot of slots) void fills.fill(requestOf(slot, bytes))
    for (let task = 0; task < 4; task++) await endLast()
    expect(started().map((slots) => [slots].flat().length)).toEqual([1, count, count, 2])
    expect(started().flat()).toEqual(slots)
  })

  test('start no task once the pool has closed', async () => {
    const { fills, tasks, endLast, started } = heldTasks()
    const [, running] = [0, 1].map((slot) => fills.fill(requestOf(slot)))
    await endLast()
    const waiting = fills.fill(requestOf(2))
    fills.close()
    tasks[1].fail(new Error('the thread was ended'))
    await Promise.all([running, waiting].map((reply) => expect(reply).rejects.toMatchObject({ code: 'CLOSED' })))
    expect(started()).toEqual([0, [1]])
  })

  test('run alone if their shared task fails', async () => {
    const { fills, tasks, endLast, started } = heldTasks()
    const [, failing, other] = [0, 1, 2].map((slot) => fills.fill(requestOf(slot)))
    await endLast()
    tasks[1].fail(new Error('the thread has ended'))
    await nextTurn()
    expect(started()).toEqual([0, [1, 2], 1, 2])
    tasks[2].fail(new Error('it has ended again'))
    tasks[3].end()
    await expect(failing).rejects.toThrow('it has ended again')
    expect(await other).toBe(ALONE)
  })
})

test.each<[string, FillRequest]>([
  ['a backlog', requestOf(1, TAIL_BYTES_MAX + 1)],
  ['the object store', requestOf(1, 100, { isCold: true })],
  ['an earlier segment', requestOf(1, 100, { written: { baseOffset: 5, position: 164 } })],
  ['a segment whose end is not known', requestOf(1, 0)],
  ['an offset', requestOf(1, 100, { from: { offset: 0 } })],
  ['a time', requestOf(1, 100, { from: { timestampMs: 0 } })],
  ['a log that skips damage', requestOf(1, 100, { skip: true })],
  ['more than its window', requestOf(1, 100, { memory: new Uint8Array(99) })],
  ['ranges', requestOf(1, 100, { ranges: [0, 64, 100] })],
])('a read of %s has a task of its own, which delays no small fill', (_what, request) => {
  const { fills, started } = heldTasks()
  for (const each of [request, requestOf(0), request]) void fills.fill(each)
  expect(started()).toEqual([1, 0, 1])
})

/** A pool, and a small fill for each of six partitions with one record. */
async function sixPartitions() {
  const directory = temporaryDirectory()
  const walrus = await openLog(directory)
  const topic = await walrus.topic('t', { partitions: 6, codec: 'utf8' })
  for (let partition = 0; partition < 6; partition++) await topic.producer({ partition }).append(`value ${partition}`)
  await walrus.close()
  const segments = fs
    .readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.log') && name.split(path.sep).at(-3) === 't')
    .map((name) => path.join(directory, name))
    .sort()
  const pool = new ReaderPool(directory, undefined)
  onTestFinished(() => pool.close())
  const requests = segments.map((file, slot) =>
    requestOf(slot, 1000, { directory: path.dirname(file), memory: new Uint8Array(new SharedArrayBuffer(4096)) }),
  )
  const fillAll = (): Promise<unknown[]> =>
    Promise.all(
      requests.map(async (request) => {
        const reply = await pool.fill(request)
        if (!reply.ok) return reply.error.code
        return Buffer.from(request.memory.subarray(0, reply.bytes)).includes(`value ${request.slot}`)
      }),
    )
  return { pool, segments, requests, fillAll }
}

test('a missing file, damage or an outdated end affects only its own fill of a shared task', async () => {
  const { pool, segments, requests, fillAll } = await sixPartitions()
  fs.rmSync(segments[2])
  fs.writeFileSync(segments[3], fs.readFileSync(segments[3], 'latin1').replace('value', 'VALUE'), 'latin1')
  requests[4].written.position = START.position + 8
  expect(await fillAll()).toEqual([true, true, 'SEGMENT_CORRUPT', 'SEGMENT_CORRUPT', true, true])
  // The first fill, the shared task, and three repeats.
  expect(pool.snapshot().done).toBe(5)
})

test('a shared task keeps as many files open as it may', { tags: 'linux' }, async () => {
  const { segments, requests } = await sixPartitions()
  const closeAll = (): void => closeFiles(new Int32Array(new SharedArrayBuffer(4)).fill(1))
  onTestFinished(closeAll)
  const tails = Array.from(
    { length: 40 },
    (_, slot): Tail => [1000, slot, 0, requests[0].directory, undefined, 1, 0, 64, 0, undefined],
  )
  const openAfter = async (filesMax: number, closesFile = false): Promise<number> => {
    closeAll()
    const { ends } = await readTails({ fileSystem: undefined, closesFile, filesMax, tails })
    expect(ends).not.toContain(undefined)
    const descriptors = fs.readdirSync('/proc/self/fd').map((name) => `/proc/self/fd/${name}`)
    return descriptors.filter((link) => fs.existsSync(link) && fs.readlinkSync(link) === fs.realpathSync(segments[0]))
      .length
  }
  expect([await openAfter(30.5), await openAfter(2), await openAfter(30, true)]).toEqual([30, 16, 0])
})

test('readers of many topics get their own records in order, while others are closed or lose their topics', async () => {
  const walrus = await openLog()
  const names = Array.from({ length: 24 }, (_, index) => `t${index}`)
  const topics = await Promise.all(names.map((name) => walrus.topic<string>(name, { codec: 'utf8' })))
  const leaving = new AbortController()
  const readers = topics.map((topic, index) =>
    topic.read({ follow: true, ...(index === 5 && { signal: leaving.signal }) }),
  )
  const next = (index: number): Promise<unknown> =>
    readers[index].next().then(
      ({ value: batch }) => Array.from(batch!, ({ value }) => value),
      (error) => (error.name === 'AbortError' ? 'aborted' : error.code),
    )
  const tasksDone = async (): Promise<number> => (await walrus.inspect()).log!.readerPool.done
  const append = (round: number) => Promise.all(topics.map((topic) => topic.append(`${topic.name} ${round}`)))
  const valuesOf = (round: number): unknown[] => names.map((name) => [`${name} ${round}`])
  const tasks: number[] = []
  for (let round = 0; round < 3; round++) {
    await append(round)
    const before = await tasksDone()
    expect(await Promise.all(topics.map((_, index) => next(index)))).toEqual(valuesOf(round))
    tasks.push((await tasksDone()) - before)
  }
  // The first fill has a task of its own. A long turn defers some readers to the next, which may add one.
  expect(tasks.at(-1)).toBeLessThanOrEqual(3)
  await append(3)
  await walrus.deleteTopic('t9')
  const last = Promise.all(topics.map((_, index) => next(index)))
  leaving.abort()
  expect(await last).toEqual(Object.assign(valuesOf(3), { 9: 'UNKNOWN_TOPIC' }))
  expect(await next(5)).toBe('aborted')
  await Promise.all(readers.map((reader) => reader.return()))
})
