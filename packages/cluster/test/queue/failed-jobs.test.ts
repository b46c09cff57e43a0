// Hooks, bulk retries, replacement, removal and schedules, on each kind of log.

import { type JobInfo, type JobQueue, NonRetryableError, type QueueOptions, type Walrus } from '@walrus-log/actors'
import { describe, expect, test } from 'vitest'
import { inKit, onCluster, onPlainLog, onSharedLog, type Play, type Process, type Stage } from './stages.js'

type Jobs = JobQueue<unknown, unknown>

interface Scene {
  queue: Jobs
  walrus: Walrus
  /** Resolves once the condition holds. */
  until(condition: () => unknown): Promise<void>
  pause(): Promise<void>
}

const never = (): Promise<never> => new Promise(() => {})
const fail = (input: unknown): never => {
  throw new Error(`no ${input}`)
}
const range = (length: number): number[] => Array.from({ length }, (_, index) => index)
const idsOf = (jobs: { id: string }[]): string[] => jobs.map(({ id }) => id)

function inProcess<Result>(
  process: Process,
  use: (scene: Scene) => Promise<Result>,
  options?: QueueOptions,
): Promise<Result> {
  const { pause } = process
  const until = async (condition: () => unknown): Promise<void> => {
    while (!(await condition())) await pause()
  }
  return process.run(async (walrus) => use({ queue: await walrus.queue('jobs', options), walrus, until, pause }))
}

/** A handler that returns its input once `finish` is called. */
function held(): { started: unknown[]; signals: AbortSignal[]; finish(): void; handle: Parameters<Jobs['work']>[0] } {
  const [started, signals, waiting] = [[] as unknown[], [] as AbortSignal[], [] as (() => void)[]]
  return {
    started,
    signals,
    finish: () => waiting.shift()!(),
    handle(input, { signal }) {
      started.push(input)
      signals.push(signal)
      return new Promise((resolve) => waiting.push(() => resolve(input)))
    },
  }
}

describe.each<[string, Play<Stage>]>([
  ['in the test kit', inKit],
  ['on a plain log', onPlainLog],
  ['on a shared log', onSharedLog],
  ['on a cluster', onCluster],
])('%s', (_, play) => {
  const story = (title: string, use: (scene: Scene) => Promise<void>, options?: QueueOptions): void =>
    test(title, () => play(async (stage) => inProcess(await stage.start(), use, options)))

  story(
    'hooks hear once of each job that has finished for good, although none is kept',
    async ({ queue, until }) => {
      const [failed, done] = [[] as JobInfo[], [] as JobInfo[]]
      const handlers = {
        ok: () => 'sent',
        down: () => fail('server'),
        bad: () => Promise.reject(new NonRetryableError('address')),
      }
      const options = { parallel: 4, retryMs: [10] }
      queue.work((kind) => handlers[kind as 'ok'](), {
        ...options,
        onFailed: (job) => failed.push(job),
        onDone: (job) => done.push(job),
      })
      await queue.addAll(Object.keys(handlers).map((id) => ({ id, input: id, tenant: 'acme', retryMs: [10, 10] })))
      await until(() => failed.length === 2)
      expect(done).toMatchObject([{ id: 'ok', input: 'ok', state: 'done', result: 'sent', tenant: 'acme' }])
      expect(failed).toMatchObject([
        { id: 'bad', input: 'bad', attempts: 1, error: 'NonRetryableError: address' },
        { id: 'down', input: 'down', attempts: 3, error: 'Error: no server', stack: expect.stringContaining('fail') },
      ])
      await until(async () => (await queue.counts()).failed === 0)
    },
    { keepMs: 0, keepFailedMs: 0 },
  )

  story(
    'one worker with the hook hears of the failures of a worker without it',
    async ({ queue, until, pause }) => {
      const heard: string[] = []
      for (const _ of range(2))
        queue.work(never, { onFailed: ({ id, input, error }) => heard.push(`${id} ${input} ${error}`) }).parallel = 0
      await until(async () => (await queue.admin.status()).workers.length === 2)
      queue.work(fail, { parallel: 10 })
      await queue.addAll(range(30).map((input) => ({ id: `j${input}`, input })))
      await until(() => heard.length >= 30)
      await pause()
      expect(heard.sort()).toEqual(
        range(30)
          .map((n) => `j${n} ${n} Error: no ${n}`)
          .sort(),
      )
    },
    { keepFailedMs: 0 },
  )

  story('a hook that throws or hangs stops no job, and is not called again', async ({ queue, until }) => {
    const heard: unknown[] = []
    const worker = queue.work(fail, { onFailed: ({ input }) => (heard.push(input) % 2 ? never() : fail('database')) })
    await queue.addAll(range(6).map((input) => ({ input })))
    await until(() => heard.length === 6)
    await worker.close({ deadlineMs: 50_000 })
    queue.work(fail, { onFailed: ({ input }) => heard.push(input) })
    await queue.add(6)
    await until(() => heard.length > 6)
    expect(heard).toEqual(range(7))
  })

  story('a call that a closing worker cuts short is repeated in the next one', async ({ queue, until }) => {
    const heard: string[] = []
    const worker = queue.work(fail, { onFailed: ({ id }) => heard.push(id) && never() })
    await queue.add(1, { id: 'a' })
    await until(() => heard.length === 1)
    await worker.close()
    expect(await queue.remove('a')).toBe(true)
    queue.work(fail, { onFailed: ({ id, error }) => heard.push(`${id} ${error}`) })
    await until(() => heard.length === 2)
    expect([heard[1], await queue.get('a'), await queue.list('failed')]).toEqual(['a Error: no 1', undefined, []])
  })

  story('retryAll takes the jobs that had failed, by error and tenant, and each once', async ({ queue, until }) => {
    const calls = range(12).fill(0)
    const handle = (n: unknown): never => fail(++calls[n as number] && (n as number) % 2 ? 'address' : 'server')
    queue.work(handle, { parallel: 12, onFailed() {} })
    await queue.addAll(range(12).map((input) => ({ input, tenant: input < 4 ? 'small' : 'large' })))
    const allFailed = () => until(async () => (await queue.counts()).failed === 12)
    for (const [filter, count] of [
      [{ error: 'server' }, 6],
      [{ tenant: 'small' }, 4],
      [{ tenant: 'small', error: 'address' }, 2],
      [{ tenant: 'none' }, 0],
      [{ error: 'none' }, 0],
      [undefined, 12],
    ] as const) {
      await allFailed()
      expect(await queue.retryAll(filter)).toBe(count)
    }
    await allFailed()
    expect(calls).toEqual([4, 4, 4, 4, 3, 2, 3, 2, 3, 2, 3, 2])
    const { groups, seen, nowMs } = await queue.admin.failures()
    expect(groups.map(({ group, count }) => `${count} ${group}`).sort()).toEqual([
      '6 Error: no address',
      '6 Error: no server',
    ])
    expect(await queue.admin.retryCounted({ group: groups[0].group }, seen, nowMs)).toBe(6)
    await allFailed()
    expect(await queue.admin.retryCounted({}, seen, nowMs)).toBe(6)
  })

  story('with delayed, retry ends any delay, and retryAll only those after a failure', async ({ queue, until }) => {
    const [dayMs, delayed] = [86_400_000, true]
    queue.work((input, { attempt }) => (attempt === 1 && input !== 'later' ? fail(input) : attempt), {
      retryMs: [dayMs],
    })
    await queue.addAll(['a', 'b', 'c', 'd'].map((id) => ({ id, input: `${id}!`, tenant: id })))
    await queue.add('later', { id: 'later', afterMs: dayMs })
    await until(async () => (await queue.counts()).delayed === 5)
    expect([await queue.retry('a'), await queue.retryAll()]).toEqual([false, 0])
    expect([await queue.retry('a', { delayed }), await queue.result('a')]).toEqual([true, 2])
    expect([await queue.retry('a', { delayed }), await queue.retry('none', { delayed })]).toEqual([false, false])
    for (const [id, filter] of Object.entries({ c: { tenant: 'c' }, d: { error: 'd!' }, b: {} }))
      expect([await queue.retryAll({ ...filter, delayed }), await queue.result(id)]).toEqual([1, 2])
    expect([await queue.retry('later', { delayed }), await queue.result('later')]).toEqual([true, 1])
    for (const call of [() => queue.retry('a', { delayed: 1 as never }), () => queue.retryAll({ delayed: 1 as never })])
      await expect(call()).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })

  story('jobs yields each job once, while the loop retries, removes or replaces them', async ({ queue, until }) => {
    const worker = queue.work(fail, { parallel: 10, onFailed() {} })
    await queue.addAll(range(9).map((input) => ({ id: `j${input}`, input, tenant: `t${input % 3}` })))
    await until(async () => (await queue.counts()).failed === 9)
    const yielded: unknown[] = []
    for await (const { id, input } of queue.jobs('failed'))
      expect(await (yielded.push(input) % 2 ? queue.retry(id) : queue.remove(id))).toBe(true)
    expect(yielded).toEqual(range(9).reverse())
    await until(async () => (await queue.counts()).failed === 5)
    await worker.close()
    expect(idsOf(await queue.list('failed', { tenant: 't2' }))).toEqual(['j8', 'j2'])
    expect(idsOf(await queue.list('failed', { error: 'no 4', limit: 1 }))).toEqual(['j4'])
    await queue.addAll(range(3).map((input) => ({ id: `w${input}`, input })))
    for await (const { id } of queue.jobs('waiting')) yielded.push((await queue.add(0, { id, replace: true })).id)
    expect(yielded.slice(9)).toEqual(['w0', 'w1', 'w2'])
  })

  story('a hundred replacements leave one job, and a wait for it gets the last result', async ({ queue }) => {
    await queue.add('first', { id: 'a', afterMs: 3_600_000, priority: 5, tenant: 'acme' })
    const result = queue.result('a')
    await Promise.all(range(100).map((input) => queue.add(input, { id: 'a', afterMs: 2000, replace: true })))
    expect(await queue.counts()).toMatchObject({ delayed: 1, waiting: 0, cancelled: 0 })
    expect(await queue.get('a')).toEqual(expect.objectContaining({ input: 99, priority: 0 }))
    const started: unknown[] = []
    queue.work((input) => started.push(input) && input)
    expect(await result).toBe(99)
    expect(await queue.add('again', { id: 'a', replace: true })).toEqual({ id: 'a', isNew: true })
    expect([await queue.result('a'), started]).toEqual(['again', [99, 'again']])
  })

  story('the replacement of a running job starts after it', async ({ queue, until, pause }) => {
    const [{ started, signals, finish, handle }, done] = [held(), [] as unknown[]]
    queue.work(handle, { parallel: 5, onDone: ({ result }) => done.push(result) })
    await queue.add('old', { id: 'a' })
    await until(() => started.length === 1)
    for (const input of ['skipped', 'new']) await queue.add(input, { id: 'a', replace: true })
    await pause()
    expect([started, signals[0].aborted, await queue.get('a')]).toMatchObject([
      ['old'],
      false,
      { input: 'new', state: 'waiting' },
    ])
    finish()
    await until(() => started.length === 2)
    finish()
    expect(await queue.result('a')).toBe('new')
    await until(() => done.length === 2)
    expect([done, await queue.counts()]).toMatchObject([['old', 'new'], { done: 1, running: 0, waiting: 0 }])
  })

  story('remove frees the id in every state, and cancels a running job', async ({ queue, until, pause }) => {
    const { started, signals, finish, handle } = held()
    queue.work((input, context) => (input === 'failed' ? fail(input) : input === 'done' || handle(input, context)), {
      parallel: 2,
      onFailed() {},
    })
    for (const id of ['done', 'failed', 'running']) await queue.add(id, { id })
    await until(async () => started.length === 1 && (await queue.counts()).running === 1)
    await queue.pause()
    await queue.addAll([
      { id: 'waiting', input: 0 },
      { id: 'cancelled', input: 0 },
      { id: 'delayed', input: 0, afterMs: 1e9 },
    ])
    await queue.cancel('cancelled')
    const waited = queue.result('waiting').catch(({ code }) => code)
    await pause()
    for (const id of ['waiting', 'delayed', 'running', 'done', 'failed', 'cancelled'])
      expect([
        (await queue.get(id))?.state,
        await queue.remove(id),
        await queue.remove(id),
        await queue.get(id),
      ]).toEqual([id, true, false, undefined])
    await queue.resume()
    expect([await waited, await queue.add('next', { id: 'running' })]).toEqual([
      'UNKNOWN_JOB',
      { id: 'running', isNew: true },
    ])
    await until(() => signals[0].aborted)
    await pause()
    expect(started).toEqual(['running'])
    finish()
    await until(() => started.length === 2)
    expect(await queue.counts()).toMatchObject({ waiting: 0, delayed: 0, running: 1, done: 0, failed: 0, cancelled: 0 })
  })

  story(
    'failed jobs have a bound of their own',
    async ({ queue, until }) => {
      queue.work((n) => (n as number) % 2 === 0 || fail(n), { parallel: 10, onFailed() {} })
      await queue.addAll(range(40).map((input) => ({ input })))
      await until(async () => Object.values(await queue.counts()).join() === '0,0,0,2,15,0,false')
    },
    { keepMax: 2, keepFailedMax: 15 },
  )

  story(
    'a schedule skips the occurrences that would overlap, and is listed and ended through its queue',
    async ({ queue, until, pause }) => {
      await queue.add('input', { id: 'sync', everyMs: 100, overlap: 'skip', tenant: 'acme' })
      const wait = async (): Promise<void> => {
        for (const _ of range(20)) await pause()
      }
      await wait()
      expect((await queue.counts()).waiting).toBe(1)
      const { started, finish, handle } = held()
      queue.work(handle, { parallel: 5 })
      await wait()
      expect([started.length, (await queue.counts()).waiting]).toEqual([1, 0])
      finish()
      await until(() => started.length === 2)
      const schedule = {
        id: 'sync',
        input: 'input',
        everyMs: 100,
        overlap: 'skip',
        tenant: 'acme',
        priority: 0,
        isPaused: false,
      }
      expect(await queue.schedules()).toEqual([{ ...schedule, dueAt: expect.any(Number) }])
      expect([await queue.removeSchedule('sync'), await queue.removeSchedule('sync'), await queue.schedules()]).toEqual(
        [true, false, []],
      )
    },
  )

  story('a job in a transaction has typed options, and exists only after the commit', async ({ queue, walrus }) => {
    const aborted = walrus.transaction((tx) => fail(queue.addIn(tx, 0, { id: 'no' })))
    await expect(aborted).rejects.toThrow('no no')
    let id = ''
    await walrus.transaction((tx) => {
      expect(() => queue.addIn(tx, 1, { priority: 1000 })).toThrow(/priority/)
      id = queue.addIn(tx, 1, { tenant: 'acme', priority: 3, afterMs: 3_600_000 })
    })
    expect(await queue.list('delayed')).toMatchObject([{ id, input: 1, tenant: 'acme', priority: 3 }])
    expect(await queue.get('no')).toBeUndefined()
  })

  test('a failure whose hook is cut short by a kill is reported after it, although the job is not kept', () =>
    play(async (stage) => {
      const heard: string[] = []
      const first = await stage.start()
      await inProcess(
        first,
        async ({ queue, until }) => {
          queue.work(fail, { onFailed: ({ id }) => heard.push(id) && never() })
          await queue.add(1, { id: 'a' })
          await until(async () => heard.length === 1 && (await queue.get('a')) === undefined)
        },
        { keepFailedMs: 0 },
      )
      await first.kill()
      await inProcess(await stage.start(), async ({ queue, until }) => {
        queue.work(fail, { onFailed: ({ id, input, error }) => heard.push(`${id} ${input} ${error}`) })
        await until(() => heard.length === 2)
      })
      expect(heard).toEqual(['a', 'a 1 Error: no 1'])
    }))
})
