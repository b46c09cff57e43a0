// Workers whose handler is a module. Each job is a line of `workers/log-job-handler.js`.

import fs from 'node:fs'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { threadId } from 'node:worker_threads'
import { describe, expect, test } from 'vitest'
import { type JobOptions, type WorkOptions, withTestKit } from '#actors/index.js'
import { until } from '../../../core/test/support/waiting.js'
import {
  expectRefusal,
  openInlineLog,
  readAll,
  readValues,
  TestThread,
  temporaryDirectory,
  workerUrl,
} from '../log/fixture.js'
import { collectWarnings } from '../transaction/support.js'

const HANDLER = workerUrl('job-handler')
const SLOW = { tags: 'deep' }
const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

const block = (ms: number): unknown => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

async function open() {
  const [walrus, directory] = [await openInlineLog(undefined, { actors: { polling: false } }), temporaryDirectory()]
  const queue = await walrus.queue('jobs')
  const file = (name: string): string => path.join(directory, name)
  const lines = (name: string): string[] =>
    fs.existsSync(file(name)) ? fs.readFileSync(file(name), 'utf8').split('\n').slice(0, -1) : []
  let serial = 0
  const add = async (kind: string, { value, ...options }: JobOptions & { value?: unknown } = {}): Promise<string> =>
    (await queue.add({ kind, directory, value }, { id: `job ${++serial}`, ...options })).id
  return {
    walrus,
    queue,
    file,
    lines,
    add,
    warnings: collectWarnings(),
    work: (options?: WorkOptions) => queue.work(HANDLER, options),
    run: async (kind: string) => queue.result(await add(kind)),
    ended: (id: string) => Promise.allSettled([queue.result(id)]).then(async () => (await queue.get(id))!),
    begun: (id: string) => until(() => lines(id).length > 0),
    go: () => fs.writeFileSync(file('go'), ''),
    threads: async () => (await walrus.inspect()).threads.filter(({ name }) => name.startsWith('jobs job thread')),
  }
}

test('blocking jobs run side by side, and the calling thread stays free', async () => {
  const { queue, work, add, begun, go, run, threads } = await open()
  const worker = work({ parallel: 2 })
  const ids = [await add('spin until go', { value: 3 }), await add('spin until go', { value: 3 })]
  for (const id of ids) await begun(id).then(() => until(async () => (await queue.get(id))?.progress === 3))
  go()
  const used = await Promise.all(ids.map((id) => queue.result(id)))
  expect(new Set([threadId, ...used]).size).toBe(3)
  expect(used).toContain(await run('thread'))
  await worker.close()
  await until(async () => (await threads()).length === 0)
})

test('a thread has the whole context, the log and the trace, and its outcomes reach retryMs and the hooks', async () => {
  const { walrus, queue, work, add, ended, file } = await open()
  const out = await walrus.topic('out', { codec: 'json' })
  const [codes, heard]: unknown[][] = [[], []]
  const retryMs = (_attempt: number, error: unknown): number => codes.push((error as { code: string }).code)
  work({ retryMs, onDone: ({ id }) => heard.push(id), onFailed: ({ id }) => heard.push(id) })
  const traceId = '0af7651916cd43dd8448eb211c80319c'
  const headers = { traceparent: `00-${traceId}-b7ad6b7169203331-01`, 'walrus-queue': { tenant: 'acme' } }
  await queue.topic.append({ kind: 'context', directory: file('.') }, { key: 'job', headers })
  expect(await queue.result('job')).toEqual({ at: new Date(0).toJSON(), saved: 'postponed' })
  const records = await readAll(out)
  expect(records.map(({ value }) => value)).toEqual([1, 1, 2].map((attempt) => ['job', 'acme', attempt]))
  for (const record of records) expect(record.headers?.['traceparent']).toContain(traceId)
  expect((await ended(await add('hopeless', { id: 'hopeless' }))).error).toBe('NonRetryableError: no such address')
  expect((await ended(await add('unfit', { id: 'unfit' }))).error).toContain('does not fit the codec')
  await until(() => heard.length === 3)
  expect([codes, heard]).toEqual([['BUSY'], ['job', 'hopeless', 'unfit']])
})

test('a flood of progress is thinned out, and its last value arrives', async () => {
  const { walrus, queue, work, add } = await open()
  work()
  const id = await add('much progress', { value: 100_000 })
  await until(async () => (await queue.get(id))?.progress === 100_000)
  expect((await walrus.inspect()).threads[0].handled).toBeLessThan(5000)
})

test('a value that is thrown reaches retryMs, even if it is no error', async () => {
  const { work, add, ended } = await open()
  const thrown: unknown[] = []
  const values = [{ code: 'QUOTA', message: 'too many', status: 429 }, 'text']
  work({ retryMs: (_attempt, error) => void thrown.push(error) })
  for (const value of values) await ended(await add('throw a value', { value }))
  expect(thrown).toEqual(values)
})

test("of more saves than the worker's mailbox holds, the last is stored", async () => {
  const { work, add, ended, lines, begun, go } = await open()
  work()
  const id = await add('many saves', { value: 100 })
  await begun(id)
  go()
  while (lines(id).at(-1) !== 'saved') block(1)
  expect(await ended(id)).toMatchObject({ error: 'Error: failed', saved: [100, expect.any(String)] })
})

test("a block of the worker's thread does not count towards timeoutMs", SLOW, async () => {
  const { work, add, ended, begun, go } = await open()
  work({ timeoutMs: 3000 })
  const id = await add('save after go')
  await begun(id)
  go()
  block(3100)
  expect(await ended(id)).toMatchObject({ result: 'fine', attempts: 1 })
})

describe('an endless loop', () => {
  test('is terminated at timeoutMs, and the queue goes on', SLOW, async () => {
    const { queue, work, add, ended, run, threads } = await open()
    const worker = work({ timeoutMs: 1 })
    expect((await ended(await add('spin'))).error).toContain('HANDLER_TIMEOUT')
    expect(await threads()).toEqual([])
    await worker.close()
    work()
    await run('thread')
    expect(await queue.counts()).toMatchObject({ done: 1, failed: 1 })
  })

  test('is terminated by cancel, which first aborts the signal', async () => {
    const { queue, work, add, begun, ended, lines, threads } = await open()
    work()
    for (const kind of ['polite', 'spin']) {
      const id = await add(kind)
      await begun(id)
      await queue.cancel(id)
      expect((await ended(id)).state).toBe('cancelled')
    }
    expect([lines('reason'), await threads()]).toEqual([['HANDLER_ABORTED'], []])
  })

  test('is terminated at the deadline of close, which costs no attempt', SLOW, async () => {
    const { queue, work, add, begun, threads } = await open()
    const worker = work()
    const id = await add('spin')
    await begun(id)
    await worker.close({ deadlineMs: 10 })
    expect(await threads()).toEqual([])
    queue.work((_input, { attempt }) => attempt)
    expect(await queue.result(id)).toBe(1)
  })

  test("is terminated if its worker's thread is", SLOW, async () => {
    const { walrus, add, begun, threads } = await open()
    const thread = new TestThread('job-module-worker', { handle: walrus.handle() })
    await begun(await add('spin'))
    expect(await threads()).toHaveLength(1)
    await thread.worker.terminate()
    await until(async () => (await threads()).length === 0)
  })

  test('that appends leaves a sound topic', SLOW, async () => {
    const { walrus, queue, work, add, begun, ended } = await open()
    const out = await walrus.topic('out', { codec: 'json' })
    work()
    const id = await add('append')
    await begun(id)
    await queue.cancel(id)
    await ended(id)
    await out.append('last')
    const values = (await readValues(out)).filter((value) => value !== 'last')
    expect(values).toEqual(Array.from({ length: Math.max(values.length, 3) }, (_, index) => index))
  })
})

describe('blame', () => {
  test.for([
    ['exit', /code 3/],
    ['uncaught', /from a timer/],
    ['unhandled', /from a promise/],
    ['full heap', /OUT_OF_MEMORY/],
  ] as const)('%s fails only its own job', async ([kind, cause]) => {
    const { work, add, ended, run } = await open()
    // A small young generation keeps V8 from overshooting the limit so far that it aborts the process.
    work({ resourceLimits: { maxOldGenerationSizeMb: 40, maxYoungGenerationSizeMb: 8 } })
    const [id, next] = [await add(kind), await add('heap')]
    const { state, error, attempts } = await ended(id)
    expect([state, attempts, error]).toEqual(['failed', 1, expect.stringMatching(cause)])
    expect(error).toContain('HANDLER_CRASHED')
    expect(await ended(next)).toMatchObject({ result: 40, attempts: 1 })
    await run('thread')
  })

  test("a job moves to a new thread if an earlier job's timer ends the old one", async () => {
    const { work, add, ended, run } = await open()
    work()
    await run('leave a throw')
    expect(await ended(await add('victim'))).toMatchObject({ result: 'fine', attempts: 1 })
  })

  test("a job moves to a new thread if an earlier job's loop blocks the old one", SLOW, async () => {
    const { queue, work, add, ended, begun, go } = await open()
    work()
    const id = await add('leave a loop')
    await queue.result(id)
    go()
    await begun(id)
    expect(await ended(await add('victim'))).toMatchObject({ result: 'fine', attempts: 1 })
  })
})

describe('a module that does not load', () => {
  test.for([
    ['is missing', undefined],
    ['exports no function', 'export default 42'],
    ['exits', 'process.exit(1)'],
  ] as const)('ends its worker if it %s, and fails no job', async ([, source]) => {
    const { queue, add, file } = await open()
    if (source !== undefined) fs.writeFileSync(file('handler.mjs'), source)
    const id = await add('thread')
    await expectRefusal(queue.work(pathToFileURL(file('handler.mjs'))).closed, 'SPAWN_FAILED')
    expect(await queue.get(id)).toMatchObject({ state: 'waiting', attempts: 0 })
  })

  test('only postpones jobs if it has loaded before', SLOW, async () => {
    const { queue, add, ended, file, warnings } = await open()
    const source = "export default ({ kind }) => (kind === 'exit' ? process.exit(1) : 'fine')"
    fs.writeFileSync(file('handler.mjs'), source)
    queue.work(pathToFileURL(file('handler.mjs')))
    await ended(await add('exit'))
    fs.rmSync(file('handler.mjs'))
    const id = await add('thread')
    await until(() => warnings.some((warning) => warning.includes('cannot start a thread')))
    fs.writeFileSync(file('handler.mjs'), source)
    expect(await ended(id)).toMatchObject({ result: 'fine', attempts: 1 })
  })
})

test('a deploy hands a job over at its next save, and repeats no row', async () => {
  const { queue, work, add, lines, go } = await open()
  const id = await add('rows')
  for (let deploys = 0; deploys < 2; deploys++) {
    const [worker, from] = [work(), lines(id).length]
    await until(() => lines(id).length > from + 3)
    await worker.close({ deadlineMs: HOUR_MS })
  }
  expect(lines(id).map(Number)).toEqual(Array.from({ length: Number((await queue.get(id))!.saved) }, (_, row) => row))
  go()
  work()
  expect(await queue.result(id)).toBe(1)
})

test('options that do not fit the handler are refused', async () => {
  const { queue, work } = await open()
  await expectRefusal(() => queue.work('./handler.js' as never), 'INVALID_ARGUMENT', { field: 'handle' })
  await expectRefusal(() => work({ parallel: 101 }), 'INVALID_ARGUMENT', { field: 'parallel' })
  await expectRefusal(() => Object.assign(work(), { parallel: 101 }), 'INVALID_ARGUMENT', { field: 'parallel' })
  await expectRefusal(() => queue.work(() => {}, { resourceLimits: {} }), 'INVALID_ARGUMENT', {
    field: 'resourceLimits',
  })
})

describe('in the test kit', () => {
  test('a module resumes after a crash', () =>
    withTestKit(async (kit) => {
      let queue = await kit.walrus.queue('jobs')
      queue.work(HANDLER)
      await queue.add({ kind: 'days' }, { id: 'job' })
      await kit.advance(DAY_MS)
      await kit.crash()
      queue = await kit.walrus.queue('jobs')
      queue.work(HANDLER)
      await kit.advance(DAY_MS)
      expect((await queue.get('job'))?.result).toEqual([2, threadId])
    }))

  test('a thread is reused, and ends after ten idle seconds', () =>
    withTestKit(async ({ walrus, advance, until }) => {
      const queue = await walrus.queue('jobs')
      const paths = async () => JSON.stringify(await walrus.inspect()).match(/jobs job thread \d+/g)?.[0]
      queue.work(HANDLER, { parallel: 4 })
      // The first thread only checks the module.
      await advance(1)
      expect(await paths()).toBeUndefined()
      const seen: unknown[] = []
      for (const idleMs of [9000, 11_000, 0]) {
        await until(queue.result((await queue.add({ kind: 'thread' })).id))
        await advance(idleMs)
        seen.push(await paths())
      }
      expect(seen).toEqual(['jobs job thread 2', undefined, 'jobs job thread 3'])
    }))
})
