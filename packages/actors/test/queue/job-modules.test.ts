// How a job's module is loaded, and how its thread ends.

import { describe, expect, test } from 'vitest'
import { withTestKit } from '#actors/index.js'
import { until } from '../../../core/test/support/waiting.js'
import { expectRefusal, openInlineLog, readValues } from '../log/fixture.js'
import { LEFT_WORK, notingProgram } from '../system/noting-program.js'
import { program, run } from '../system/program.js'
import { collectWarnings } from '../transaction/support.js'

const SLOW = { tags: 'deep' }

async function open(source: string) {
  const walrus = await openInlineLog(undefined, { actors: { polling: false } })
  const queue = await walrus.queue('jobs')
  const threads = async () => (await walrus.inspect()).threads.filter(({ name }) => name.includes('job thread'))
  return { walrus, queue, threads, ...notingProgram(source) }
}

describe('work checks its module without a job', () => {
  test('and keeps no thread for it', async () => {
    const { queue, url, notes, threads } = await open(`
      export const onStart = () => note('start')
      export const onStop = () => note('stop')
      export default () => 'fine'`)
    const worker = queue.work(url)
    await until(async () => notes().length === 2 && (await threads()).length === 0)
    expect(await queue.result((await queue.add({})).id)).toBe('fine')
    await worker.close()
    expect(notes()).toEqual(['start', 'stop', 'start', 'stop'])
  })

  test.for([
    ['import "./missing.js"', /not found/],
    ['export function onStart() { throw new Error("no database") }', /onStart failed: no database/],
  ] as const)('and rejects for %s', async ([source, reason]) => {
    const { queue, url } = await open(`${source}\nexport default () => {}`)
    const { closed } = queue.work(url)
    await expectRefusal(closed, 'SPAWN_FAILED')
    await expect(closed).rejects.toThrow(reason)
  })
})

test('onStart gets the log and the args, and onStop can use the log while that closes', async () => {
  const { walrus, queue, url, notes } = await open(`
    let out
    const events = []
    export async function onStart({ walrus, args }) { out = await walrus.topic(args.to, { codec: 'json' }) }
    export default (event) => void events.push(event)
    export async function onStop() { for (const event of events) note(event, await out.append(event)) }`)
  const worker = queue.work(url, { args: { to: 'out' } })
  await queue.result((await queue.add('a')).id)
  await worker.close()
  expect(await readValues(await walrus.topic('out'))).toEqual(['a'])
  queue.work(url, { args: { to: 'out' } })
  await queue.result((await queue.add('b')).id)
  await walrus.close()
  expect(notes()).toEqual(['a', 'b'])
})

test('args that no thread can get are refused', async () => {
  const { queue, url } = await open('export default () => {}')
  await expectRefusal(() => queue.work(() => {}, { args: 1 }), 'INVALID_ARGUMENT', { field: 'args' })
  await expectRefusal(queue.work(url, { args: () => {} }).closed, 'INVALID_ARGUMENT')
})

test.for(Object.keys(LEFT_WORK))('the thread of a cancelled job calls onStop, and outlives %s', async (kind) => {
  const { queue, url, notes, go, threads } = await open(`
    export const onStop = () => note('stop')
    export default (_, { signal }) => {
      ${LEFT_WORK[kind]}
      note('begun')
      return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
    }`)
  const { id } = await queue.add({})
  queue.work(url)
  await until(() => notes().includes('begun'))
  await queue.cancel(id)
  await expectRefusal(queue.result(id), 'JOB_CANCELLED')
  go()
  await until(async () => (await threads()).length === 0)
  expect(notes().slice(-2)).toEqual(['stop', 'ended'])
})

test('a load is finished although its job is cancelled, and the next job uses that thread', async () => {
  const { queue, url, notes, go } = await open(`
    note('loading')
    while (!hasGo());
    export default (input) => note(input)`)
  const { id } = await queue.add('cancelled')
  queue.work(url)
  await until(async () => notes().length > 0 && (await queue.get(id))?.state === 'running')
  await queue.cancel(id)
  const next = await queue.add('next')
  go()
  await queue.result(next.id)
  expect(notes().filter((note) => note !== 'cancelled')).toEqual(['loading', 'next'])
})

test('a failure is stored with the same text from a thread as from a function', async () => {
  const { walrus, url } = await open(`
    class Item { message = 'must be unique' }
    const caught = (call) => { try { call() } catch (error) { return error } }
    export const thrown = [
      new Error('refused', { cause: { status: 402, body: { reason: 'card expired' } } }),
      new Error('refused', { cause: 'a text' }),
      new Error('refused', { cause: null }),
      Object.assign(new Error('invalid'), { errors: [new Item(), new RangeError('too long')] }),
      new AggregateError([{ field: 'name' }, 7], 'several'),
      caught(() => Buffer.alloc('text')),
      { status: 404, body: { reason: 'no such customer' } },
      [{ message: 'unknown field' }],
      10n,
      undefined,
    ]
    export default (index) => { throw thrown[index] }`)
  const { thrown, default: handle } = await import(url.href)
  const textsOf = async (name: string, handler: URL): Promise<unknown[]> => {
    const queue = await walrus.queue(name)
    queue.work(handler, { onFailed() {} })
    const ids = await Promise.all([...thrown.keys()].map(async (index) => (await queue.add(index)).id))
    await Promise.allSettled(ids.map((id) => queue.result(id)))
    return Promise.all(ids.map(async (id) => (await queue.get(id))?.error))
  }
  const texts = await textsOf('thread', url)
  expect(texts).toEqual(await textsOf('function', handle))
  expect(texts[0]).toContain('card expired')
})

test('a module that imports the file that calls work is refused', SLOW, () => {
  const url = program({
    'job.js': "import './queues.js'\nexport default () => {}",
    'queues.js': `
      import { Walrus } from 'walrus-log'
      export const walrus = await Walrus.open('./data', { shared: true })
      export const worker = (await walrus.queue('jobs')).work(new URL('./job.js', import.meta.url))`,
    'main.js': `
      import { walrus, worker } from './queues.js'
      await worker.closed.catch(({ message }) => console.log(message))
      await walrus.close()`,
  })
  expect(run([], url('main.js'))[0]).toMatch(/^SPAWN_FAILED: .*job\.js: .*context\.walrus/)
})

describe('in the test kit', () => {
  test('threads share a module, whose hooks are called for the first and the last', () =>
    withTestKit(async ({ walrus, advance, until }) => {
      const { url, notes } = notingProgram(`
        export const onStart = async ({ walrus, args }) => note((await walrus.topic(args)).name)
        export const onStop = () => note('stop')
        export default (input) => note(input)`)
      const queue = await walrus.queue('jobs')
      await queue.addAll([{ input: 'job' }, { input: 'job' }])
      const worker = queue.work(url, { parallel: 2, args: 'start' })
      await advance(11_000)
      await until(queue.result((await queue.add('later')).id))
      await worker.close()
      expect(notes()).toEqual(['start', 'job', 'job', 'stop', 'start', 'later', 'stop'])
    }))

  test.for([
    ['export const onStop = () => new Promise(() => {})', /onStop did not finish within 10 s/],
    ['export function onStop() { throw new Error("not flushed") }', /onStop failed: not flushed/],
    ['export const onStart = (a, b) => b.c, onStop = 5', /onStart is not called/],
  ] as const)('%s only warns', async ([source, words]) => {
    const warnings = collectWarnings()
    await withTestKit(async ({ walrus, until }) => {
      const queue = await walrus.queue('jobs')
      const { id } = await queue.add({})
      const worker = queue.work(notingProgram(`${source}\nexport default () => 'fine'`).url)
      expect(await until(queue.result(id))).toBe('fine')
      await until(worker.close())
    })
    await until(() => warnings.some((warning) => words.test(warning)))
  })

  test('a module loads through hooks that run in another thread', () => {
    const url = program({
      'job.js': 'export default (number) => number * 2',
      'main.js': `
        import { register } from 'node:module'
        import { withTestKit } from 'walrus-log'
        await withTestKit(async ({ walrus, until }) => {
          const queue = await walrus.queue('jobs')
          register('data:text/javascript,export const resolve = (url, context, next) => next(url, context)')
          queue.work(new URL('./job.js', import.meta.url))
          console.log(await until(queue.result((await queue.add(2)).id)))
        })`,
    })
    expect(run([], url('main.js'))[0]).toBe('4')
  })
})

test('a job survives any number of reloads by a watcher', SLOW, () => {
  const url = program({
    // It is named like tsx's command, and kills each run without a signal.
    'tsx/dist/cli.mjs': `
      import { fork } from 'node:child_process'
      import { once } from 'node:events'
      for (let edit = 0; edit < 6; edit++) {
        const child = fork('../../main.js')
        console.log((await once(child, 'message'))[0])
        child.kill('SIGKILL')
        await once(child, 'exit')
      }`,
    'main.js': `
      import { Walrus } from 'walrus-log'
      const queue = await (await Walrus.open('./data')).queue('jobs')
      await queue.add({}, { id: 'long' })
      const { state } = await queue.get('long')
      if (state === 'failed' || state === 'delayed') process.send(state)
      // The second job starts after a take that has listed the first.
      queue.work(async (input, { id }) => {
        if (input === 'last') return
        await queue.result((await queue.add('last')).id)
        process.send(id)
        await new Promise(() => {})
      }, { parallel: 2 })`,
  })
  expect(run([], url('tsx/dist/cli.mjs'), ['watch'])[0].split('\n')).toEqual(Array(6).fill('long'))
})
