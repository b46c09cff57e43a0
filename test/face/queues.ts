import { setTimeout as sleep } from 'node:timers/promises'
import { threadId } from 'node:worker_threads'
import { expect, onTestFinished, test } from 'vitest'
import { type QueueOptions, type QueueWorker, Walrus, type WorkOptions, withTestKit } from 'walrus-log'
import { type Input, Jobs, numbered, type Queue } from '../../packages/cluster/test/queue/jobs.js'
import { numbers } from '../../packages/cluster/test/support/numbers.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { until } from '../../packages/core/test/support/waiting.js'
import { type Host, programUrl } from './hosts.js'

// The checks that kill nothing. ../queue/kills.test.ts has the others.

const PAUSE_MS = 10
const DAY_MS = 86_400_000

/** Where a check runs. */
interface Stage {
  /** Three clients of one log. Where it can have several processes, the last is another one. */
  clients: Walrus[]
  pause(): Promise<void>
  until(isSo: () => boolean | Promise<boolean>): Promise<void>
  /** Waits for a promise that needs time to pass. */
  wait<Value>(promise: Promise<Value>): Promise<Value>
  /** Opens a backup. The test kit has none, and crashes instead. */
  copy(): Promise<Walrus>
}

async function onHost(host: Host, check: (stage: Stage) => Promise<void>): Promise<void> {
  const own = ['queue-*']
  const rights = { admin: own, produce: own, consume: ['*'], group: ['walrus-redrive'], operate: true }
  const walrus = await host.walrus(rights)
  async function copy(): Promise<Walrus> {
    const target = temporaryDirectory()
    await walrus.backup(target)
    const opened = await Walrus.open(target, { writerThreadsMax: 1 })
    onTestFinished(() => opened.close())
    return opened
  }
  await using attached = await Walrus.attach(walrus.handle())
  const clients = [walrus, attached, (await host.peer?.()) ?? walrus]
  await check({ clients, pause: () => sleep(PAUSE_MS), until, wait: (promise) => promise, copy })
}

const inKit = (check: (stage: Stage) => Promise<void>): Promise<void> =>
  withTestKit(
    async (kit) =>
      check({
        clients: [kit.walrus, await Walrus.attach(kit.walrus.handle()), kit.walrus],
        pause: () => kit.sleep(PAUSE_MS),
        async until(isSo) {
          for (let left = 1000; !(await isSo()); await kit.advance(PAUSE_MS))
            expect(--left, `waiting for ${isSo}`).toBeGreaterThan(0)
        },
        wait: (promise) => kit.until(promise, 1000 * PAUSE_MS),
        copy: () => kit.crash().then(() => kit.walrus),
      }),
    { eventsMax: 200_000 },
  )

async function setScene(stage: Stage, name: string, options: QueueOptions | undefined, workers: QueueWorker[]) {
  const jobs = new Jobs()
  const queues: Queue[] = []
  for (const client of stage.clients) queues.push(await client.queue(name, options))
  function work(client: number, options?: WorkOptions): QueueWorker {
    workers.push(queues[client].work(jobs.handler(String(client), stage.pause), options))
    return workers.at(-1)!
  }
  return {
    ...stage,
    name,
    jobs,
    queues,
    queue: queues[0],
    work,
    workAll: (options: WorkOptions) => queues.map((_queue, client) => work(client, options)),
    untilStarts: (count: number, id?: string) => stage.until(() => jobs.starts(id).length >= count),
    untilDone: (count: number) => stage.until(async () => (await queues[0].counts()).done === count),
  }
}

type Scene = Awaited<ReturnType<typeof setScene>>

export function queueTests(host: Host | 'test kit'): void {
  let count = 0
  function check(title: string, run: (scene: Scene) => Promise<void>, options?: QueueOptions): void {
    const name = `queue-${count++}`
    const workers: QueueWorker[] = []
    const play = async (stage: Stage) => run(await setScene(stage, name, options, workers))
    const playAndClose = (stage: Stage) => play(stage).finally(() => Promise.all(workers.map((one) => one.close())))
    test(title, () => (host === 'test kit' ? inKit(play) : onHost(host, playAndClose)))
  }

  const gated = numbers(0, 12).map(() => ({ input: { gate: 'all' } }))
  async function addInTurn(queue: Queue): Promise<void> {
    for (const { input } of gated) await queue.add(input, { tenant: 'acme' })
  }
  for (const [what, add] of [
    ['the jobs of one tenant', addInTurn],
    ['the jobs of one bulk add', (queue: Queue) => queue.addAll(gated)],
  ] as const) {
    check(`${what} spread over all workers`, async ({ jobs, queue, workAll, untilStarts, untilDone }) => {
      workAll({ parallel: 4 })
      await add(queue)
      await untilStarts(12)
      const workers = jobs.starts().map(({ by }) => by)
      expect(workers.sort().join('')).toBe('000011112222')
      jobs.open('all')
      await untilDone(12)
      expect(jobs.repeated).toEqual([])
    })
  }

  check('a draining worker with a long job delays no other job', async (scene) => {
    const { jobs, queue, work, wait, untilStarts, untilDone } = scene
    const draining = work(2, { parallel: 4 })
    await queue.add({ gate: 'long' }, { id: 'long', tenant: 'acme' })
    await untilStarts(1)
    const closing = draining.close({ deadlineMs: DAY_MS })
    work(1, { parallel: 4 })
    await queue.addAll(numbered(40, 'short', {}, { tenant: 'acme' }))
    await untilDone(40)
    expect(jobs.events.filter(({ by }) => by === '2')).toMatchObject([{ type: 'start' }])
    expect(await Promise.race([closing, 'open'])).toBe('open')
    jobs.open('long')
    await wait(closing)
    expect([(await queue.get('long'))?.state, jobs.repeated, jobs.all('abort')]).toEqual(['done', [], []])
  })

  check("a job that outlasts its worker's deadline moves on, and keeps its attempt", async (scene) => {
    const { jobs, queue, work, wait, until, untilStarts } = scene
    const draining = work(2)
    await queue.add({ gate: 'never' })
    await untilStarts(1)
    work(1)
    await wait(draining.close({ deadlineMs: 20 }))
    await until(() => jobs.starts().length === 2 && jobs.all('abort').length === 1)
    expect(jobs.starts()).toMatchObject(['2', '1'].map((by) => ({ by, attempt: 1 })))
  })

  check(
    'the rate holds across workers',
    async ({ jobs, queue, workAll, untilStarts }) => {
      workAll({ parallel: 10 })
      const beganMs = Date.now()
      await queue.addAll(numbered(15, 'job', { gate: 'never' }))
      await untilStarts(15)
      // A slow machine only makes starts later. The limit has 10 ms of slack.
      expect(jobs.starts().filter(({ atMs }, index) => atMs - beganMs < 20 * index - 10)).toEqual([])
    },
    { ratePerSecond: 50 },
  )

  check(
    'concurrency holds across workers, also for each tenant',
    async ({ jobs, queue, workAll, untilStarts, untilDone }) => {
      workAll({ parallel: 2 })
      await queue.addAll(numbered(12, 'a', { gate: 'all', pauses: 1 }, { tenant: 'a' }))
      await untilStarts(3)
      await queue.addAll(numbered(12, 'b', { gate: 'all', pauses: 1 }, { tenant: 'b' }))
      await untilStarts(5)
      expect((await queue.list('running')).map(({ tenant }) => tenant).join('')).toBe('aaabb')
      jobs.open('all')
      await untilDone(24)
      const running = { a: 0, b: 0 }
      for (const { type, id } of jobs.events) {
        running[id[0] as 'a' | 'b'] += type === 'start' ? 1 : -1
        expect(running).toSatisfy(({ a, b }) => a <= 3 && b <= 3 && a + b <= 5)
      }
    },
    { concurrency: 5, concurrencyPerTenant: 3 },
  )

  check('priorities and turns hold across workers, behind 15,000 jobs', async (scene) => {
    const { jobs, queue, workAll, untilStarts, untilDone } = scene
    await queue.pause()
    workAll({ parallel: 2 })
    await queue.addAll(Array(15_000).fill({ input: { gate: 'low' }, tenant: 'flood' }))
    await queue.addAll(numbered(6, 'high', { gate: 'high' }, { priority: 5, tenant: 'flood' }))
    await queue.add({ gate: 'low' }, { id: 'small', tenant: 'small' })
    expect(await queue.counts()).toMatchObject({ waiting: 15_007, running: 0, isPaused: true })
    await queue.resume()
    await untilStarts(6)
    expect(jobs.starts().map(({ id }) => id.slice(0, 4))).toEqual(Array(6).fill('high'))
    jobs.open('high')
    await untilStarts(12)
    expect([jobs.starts('small').length, await queue.clear('waiting')]).toEqual([1, 14_995])
    jobs.open('low')
    await untilDone(12)
  })

  check('an id that three clients add at once runs once', async ({ jobs, queue, queues, workAll, untilDone }) => {
    workAll({ parallel: 4 })
    const addEach = (own: Queue, result: number) =>
      Promise.all(numbers(0, 100).map((number) => own.add({ result }, { id: `id${number}` })))
    const answers = await Promise.all(queues.map(addEach))
    await untilDone(100)
    const results = await Promise.all(numbers(0, 100).map((number) => queue.result(`id${number}`)))
    expect(answers.map((added) => added.map(({ isNew }) => isNew))).toEqual(
      queues.map((_queue, client) => results.map((winner) => winner === client)),
    )
    expect([jobs.starts().length, (await queue.add({}, { id: 'id0' })).isNew]).toEqual([100, false])
  })

  check('another client can follow, cancel and retry jobs', async ({ jobs, queue, queues, work, wait, until }) => {
    const seen = queues[2]
    const stateOf = async (id: string) => (await seen.get(id))?.state
    const codeOf = (id: string) => wait(seen.result(id).catch(({ code }) => code))
    const { id } = await queue.add({ gate: 'main', progress: 0.5, result: { pages: 3 } })
    await queue.addAll([
      { input: {}, id: 'dropped' },
      { input: {}, id: 'later', afterMs: DAY_MS },
      { input: { gate: 'never' }, id: 'hung' },
    ])
    expect(await Promise.all([id, 'later', 'unknown'].map(stateOf))).toEqual(['waiting', 'delayed', undefined])
    expect(await seen.cancel('dropped')).toBe(true)
    const result = seen.result(id)
    work(1, { parallel: 4, retryMs: [10] })
    await until(async () => (await seen.get(id))?.progress === 0.5 && jobs.starts('hung').length === 1)
    expect([await stateOf(id), await seen.cancel('hung')]).toEqual(['running', true])
    expect([await codeOf('hung'), jobs.all('abort').length]).toEqual(['JOB_CANCELLED', 1])

    await queue.add({ failsUntil: 'mended', result: 'mended' }, { id: 'failing' })
    expect(await codeOf('failing')).toBe('JOB_FAILED')
    expect(await seen.list('failed')).toMatchObject([{ id: 'failing', attempts: 2, error: 'Error: the job says no' }])
    expect(await seen.counts()).toMatchObject({ waiting: 0, delayed: 1, running: 1, done: 0, failed: 1, cancelled: 2 })
    for (const gate of ['main', 'mended']) jobs.open(gate)
    expect(await wait(result)).toEqual({ pages: 3 })
    expect([await seen.retry('failing'), await seen.result('failing')]).toEqual([true, 'mended'])
    expect([await seen.cancel(id), await codeOf('unknown'), jobs.starts('dropped')]).toEqual([false, 'UNKNOWN_JOB', []])
  })

  check('a delayed job never starts early, and postponing costs no attempt', async (scene) => {
    const { jobs, queue, work, wait, untilStarts } = scene
    work(2)
    const dueMs = Date.now() + 50
    const { id } = await queue.add({ postponedUntil: 'ready' }, { afterMs: 50 })
    await untilStarts(4)
    jobs.open('ready')
    await wait(queue.result(id))
    expect(jobs.starts().filter(({ attempt, atMs }) => attempt !== 1 || atMs < dueMs)).toEqual([])
  })

  check(
    'expiry frees the id',
    async ({ jobs, queue, work, until, untilStarts }) => {
      work(2)
      await queue.add({}, { id: 'daily' })
      await until(async () => (await queue.get('daily')) === undefined)
      expect(Date.now() - jobs.starts()[0].atMs).toBeGreaterThanOrEqual(100)
      expect([(await queue.counts()).done, (await queue.add({}, { id: 'daily' })).isNew]).toEqual([0, true])
      await untilStarts(2)
    },
    { keepMs: 100 },
  )

  check("a transaction's job exists only if it commits", async ({ clients: [walrus], queue, work }) => {
    work(2)
    const aborted = walrus.transaction((tx) => {
      tx.append(queue.topic, {}, { key: 'unpaid' })
      throw new Error('declined')
    })
    await expect(aborted).rejects.toThrow('declined')
    await walrus.transaction((tx) => tx.append(queue.topic, { result: 'sent' }, { key: 'paid' }))
    expect([await queue.result('paid'), await queue.get('unpaid')]).toEqual(['sent', undefined])
  })

  check('a job recurs until its schedule is cancelled', async ({ jobs, queue, work, untilStarts }) => {
    work(2)
    await queue.add({}, { id: 'tick', everyMs: 100 })
    await untilStarts(2)
    expect([await queue.topic.cancelScheduled('tick'), jobs.repeated]).toEqual([true, []])
    expect(jobs.starts()[0].id).toMatch(/^tick@\d+$/)
  })

  check('a dead letter revives its job once, however often it is redriven', async (scene) => {
    const { clients, name, jobs, queue, work, wait, untilStarts } = scene
    work(2, { parallel: 4, deadLetters: `${name}.dead` })
    jobs.open('held')
    await queue.add({ failsUntil: 'mended', gate: 'held', result: 'at last' }, { id: 'letter' })
    await expect(queue.result('letter')).rejects.toMatchObject({ code: 'JOB_FAILED' })
    const dead = await clients[0].topic(`${name}.dead`, { create: false })
    expect((await dead.deadLetters()).count).toBe(1)
    async function redriveAgain(): Promise<void> {
      await dead.resetGroup('walrus-redrive', { to: 'start' })
      expect(await dead.redrive()).toMatchObject({ redriven: 1 })
    }
    jobs.open('mended')
    jobs.shut('held')
    await dead.redrive()
    await untilStarts(2)
    await redriveAgain()
    expect(await queue.counts()).toMatchObject({ waiting: 0, running: 1, failed: 0 })
    jobs.open('held')
    expect(await wait(queue.result('letter'))).toBe('at last')
    await redriveAgain()
    expect(await queue.counts()).toMatchObject({ waiting: 0, running: 0, done: 1 })
    expect(jobs.starts()).toHaveLength(2)
  })

  check("a retry discards its job's dead letter, and no other", async (scene) => {
    const { clients, name, jobs, queue, work, wait, until, untilDone } = scene
    work(2, { deadLetters: `${name}.dead` })
    for (const id of ['a', 'b', 'c', 'd']) await queue.add({ failsUntil: 'mended' }, { id })
    await queue.add({ failsUntil: 'never' }, { id: 'hopeless' })
    const untilFailed = (count: number) => until(async () => (await queue.counts()).failed === count)
    await untilFailed(5)
    const dead = await clients[0].topic(`${name}.dead`, { create: false })
    const pending = async () =>
      (await dead.deadLetters()).letters.map(({ record }) => `${record.keyText}@${record.offset}`)
    const [, , ...others] = await pending()
    jobs.open('mended')
    expect(await wait(Promise.all([queue.retry('a'), queue.retry('b')]))).toEqual([true, true])
    expect(await pending()).toEqual(others)
    expect(await wait(queue.retryAll())).toBe(3)
    await untilDone(4)
    await untilFailed(1)
    const left = await pending()
    expect(left).toEqual([expect.stringMatching(/^hopeless@/)])
    expect(others).not.toContain(left[0])
  })

  // A thread of the test kit cannot exit.
  if (host !== 'test kit')
    check("a module's job resumes after a handover, and after the end of its thread", async (scene) => {
      const { queue, queues, until } = scene
      const stepsOf = async () => ((await queue.get('import'))?.saved as { steps: number } | undefined)?.steps ?? 0
      await using first = queues[2].work(programUrl('importer'))
      await queue.add({}, { id: 'import' })
      await until(async () => (await stepsOf()) >= 3)
      await first.close({ deadlineMs: DAY_MS })
      const steps = await stepsOf()
      const errors: unknown[] = []
      await using _second = queues[1].work(programUrl('importer'), { retryMs: (_, error) => errors.push(error) })
      const result = await queue.result('import')
      expect(result).toEqual({ steps, attempt: 2, threadId: expect.toSatisfy((id) => id !== threadId) })
      expect([steps >= 3, errors, await stepsOf()]).toMatchObject([true, [{ code: 'HANDLER_CRASHED' }], 0])
    })

  check('a backup has the results, the delayed jobs and the ids', async ({ name, queue, work, copy }) => {
    work(2)
    await queue.add({ result: 'sent' }, { id: 'paid' })
    await queue.result('paid')
    await queue.add({}, { id: 'tomorrow', afterMs: DAY_MS })
    const restored = await (await copy()).queue<Input>(name)
    expect([await restored.result('paid'), (await restored.get('tomorrow'))?.state]).toEqual(['sent', 'delayed'])
    expect((await restored.add({}, { id: 'paid' })).isNew).toBe(false)
  })
}
