// `each`, `transform` and `eachBatch` with a module. The tests that every kind of log must pass are in test/face/stages.ts.

import { describe, expect, test } from 'vitest'
import { type DeadLetter, defineActor, Slots, type Topic, type Walrus, withTestKit } from '#actors/index.js'
import { until } from '../../../core/test/support/waiting.js'
import { errorOf, expectRefusal, openInlineLog } from '../log/fixture.js'
import { LEFT_WORK, notingProgram } from '../system/noting-program.js'
import { program, run } from '../system/program.js'
import { codeOf, collectWarnings, fill, numbers, recordsOf, sortedValuesOf } from '../transaction/support.js'

const SLOW = { tags: 'deep' }
const ONCE = { follow: false }

async function open(source: string, count = 0, partitions = 2) {
  const warnings = collectWarnings()
  const walrus = await openInlineLog(undefined, { actors: { polling: false } })
  const topic = await fill(walrus, 'in', count, partitions)
  const out = await walrus.topic<number>('out', { codec: 'json' })
  const threads = async () => (await walrus.inspect()).threads.filter(({ name }) => name.includes('stage thread'))
  return { walrus, topic, out, warnings, threads, ...notingProgram(source) }
}

/** A stage that copies its records to `out`, after running `before`. */
const copier = (before = '') => `
  let out
  export async function onStart({ walrus }) { out = await walrus.topic('out') }
  export default ({ value }, tx) => { ${before}; tx.append(out, value) }`

const sharesOf = async (topic: Topic<number>): Promise<number[]> =>
  ((await topic.groups())[0]?.members ?? []).map(({ partitions }) => partitions.length)

async function lettersOf(walrus: Walrus): Promise<string[]> {
  const letters = await recordsOf(await walrus.topic<number>('dead'))
  return letters
    .map(({ value, headers }) => {
      const { attempts, error } = headers!['walrus-dead-letter'] as DeadLetter
      return `${value} ${attempts} ${/HANDLER_[A-Z]+/.exec(JSON.stringify(error))?.[0]}`
    })
    .sort()
}

test('a transform that returns its output fails, and commits no input', async () => {
  const { topic, url } = await open('export default ({ value }) => value', 4)
  const running = topic.consumer('g', ONCE).transform(url, { threads: 1, deadLetters: 'dead' })
  await expectRefusal(running, 'INVALID_ARGUMENT', { field: 'handle' })
  expect((await topic.describeGroup('g')).lag).toBe(4)
})

test('each thread has its own partitions, and calls onStart with the args and onStop', async () => {
  const { topic, url, notes, threads } = await open(`
    import { threadId } from 'node:worker_threads'
    export const onStart = ({ args }) => note('start ' + args.site)
    export const onStop = () => note('stop')
    export default ({ partition }) => note(partition + ' on ' + threadId)`)
  const consumer = topic.consumer('g')
  const running = consumer.each(url, { threads: 2, args: { site: 'a' } })
  await until(async () => String(await sharesOf(topic)) === '1,1')
  await topic.appendBatch([0])
  await topic.appendBatch([1])
  await until(() => consumer.stats().handled === 2 && consumer.stats().lag === 0)
  await consumer.close()
  await running
  const calls = notes()
    .slice(2, 4)
    .map((line) => line.split(' on '))
  expect(notes()).toEqual(['start a', 'start a', expect.any(String), expect.any(String), 'stop', 'stop'])
  expect([new Set(calls.map(([at]) => at)).size, new Set(calls.map(([, on]) => on)).size]).toEqual([2, 2])
  expect(await topic.describeGroup('g')).toMatchObject({ lag: 0, members: [] })
  await until(async () => (await threads()).length === 0)
})

test('a stateful stage stays exact while its threads die, and no record is blamed for a single death', async () => {
  const { walrus, topic, out, url } = await open(
    `
    let out
    const sums = []
    export async function onStart({ walrus }) { out = await walrus.topic('sums', { codec: 'json', partitions: 2 }) }
    export async function onAssigned(partition) {
      sums[partition] = 0
      for await (const batch of out.read({ partition })) for (const { value } of batch) sums[partition] = value
    }
    export default ({ value, partition }, tx) => {
      const mark = new URL('./died-' + value, import.meta.url)
      if (value % 67 === 50 && !fs.existsSync(mark)) { fs.writeFileSync(mark, ''); process.exit(1) }
      tx.append(out, sums[partition] + 1, { partition })
      sums[partition]++
    }`,
    200,
  )
  await topic.consumer('g', ONCE).transform(url, { threads: 2, deadLetters: 'dead', recordsMax: 10 })
  const counts = numbers(100).flatMap((count) => [count + 1, count + 1])
  expect(await sortedValuesOf(await walrus.topic('sums'))).toEqual(counts)
  expect([await lettersOf(walrus), await sortedValuesOf(out)]).toEqual([[], []])
})

describe('a record that ends its thread', () => {
  test('gets its attempts, and runs again after a reset', async () => {
    const { walrus, topic, out, url, go, notes, warnings } = await open(
      copier('if (value === 3 && !hasGo()) { note(tx.attempt); process.exit(1) }'),
      6,
      1,
    )
    const consumer = topic.consumer('g')
    const running = consumer.transform(url, { deadLetters: 'dead', retryMs: [1] })
    await until(async () => (await consumer.lag()) === 0)
    expect(notes()).toEqual(['1', '1', '2'])
    await until(async () => String(await lettersOf(walrus)) === '3 2 HANDLER_CRASHED')
    expect(warnings).toContainEqual(
      expect.stringContaining('replaces a thread that was running offset 3 of partition 0'),
    )
    go()
    await until(async () => {
      await topic.pauseGroup('g')
      await topic.resetGroup('g', { to: 3 })
      await topic.resumeGroup('g')
      await until(async () => (await consumer.lag()) === 0)
      return (await sortedValuesOf(out)).includes(3)
    })
    await consumer.close()
    await running
  })

  test('is one of many, whose errors together exceed a mailbox', SLOW, async () => {
    const source =
      "export default () => new Promise(() => setImmediate(() => { throw new Error('x'.repeat(100_000)) }))"
    const { walrus, topic, url, warnings } = await open(source, 4, 1)
    await topic.consumer('g', ONCE).each(url, { deadLetters: 'dead' })
    expect(await lettersOf(walrus)).toEqual(numbers(4).map((value) => `${value} 1 HANDLER_CRASHED`))
    expect(warnings.filter((words) => words.includes('replaces a thread'))).toHaveLength(8)
  })

  test('fails its batch although an earlier attempt is still running', SLOW, async () => {
    const source =
      'export default async (_, { attempt }) => { await null; attempt === 1 ? await new Promise(() => {}) : process.exit(1) }'
    const { topic, url } = await open(source, 1, 1)
    const running = topic.consumer('g', ONCE).eachBatch(url, { timeoutMs: 500, retryMs: [1] })
    expect(await errorOf(running)).toMatchObject({ code: 'BATCH_FAILED', cause: { code: 'HANDLER_CRASHED' } })
  })

  test('ends a stage that has no dead letters', async () => {
    const { topic, url } = await open('export default ({ value }) => { if (value === 1) process.exit(1) }', 4)
    expect(await codeOf(topic.consumer('g').each(url, { threads: 2 }))).toBe('HANDLER_CRASHED')
    expect(await sharesOf(topic)).toEqual([])
  })

  test('is found by the crash guard if other calls were running too', SLOW, async () => {
    const { walrus, topic, out, url } = await open(
      `
      let out
      export async function onStart({ walrus }) { out = await walrus.topic('out') }
      export default async ({ value }, tx) => {
        await new Promise((resolve) => setTimeout(resolve, 1))
        if (value === 7) process.exit(1)
        tx.append(out, value)
      }`,
      40,
      1,
    )
    await topic.consumer('g', ONCE).transform(url, { deadLetters: 'dead', parallel: 8 })
    expect(await lettersOf(walrus)).toEqual(['7 1 HANDLER_CRASHED'])
    expect(await sortedValuesOf(out)).toEqual(numbers(40).filter((value) => value !== 7))
  })

  test('after an await runs its next attempt alone, so that a crash shows it again', SLOW, async () => {
    const { topic, url, go, notes } = await open(
      `
      export default async (_, { attempt }) => {
        await null
        if (attempt === 1) process.exit(1)
        note('second attempt')
        while (!hasGo()) await new Promise((resolve) => setTimeout(resolve, 5))
      }`,
      1,
      1,
    )
    const running = topic.consumer('g', ONCE).each(url, { deadLetters: 'dead', retryMs: [1], parallel: 8 })
    await until(() => notes().length > 0)
    const calls = await topic.inFlight('g')
    go()
    await running
    expect(JSON.stringify(calls)).toContain('"isAlone":true')
  })

  test('after an await is blamed, but not the record that was running when its forgotten promise rejected', async () => {
    const { walrus, topic, out, url } = await open(
      `
      let out, reject
      export async function onStart({ walrus }) { out = await walrus.topic('out') }
      export default async ({ value }, tx) => {
        if (value === 3) new Promise((_, fail) => { reject = fail })
        await null
        if (value === 4 && reject) await new Promise(() => reject(new Error('forgotten')))
        if (value === 6) process.exit(1)
        tx.append(out, value)
      }`,
      8,
      1,
    )
    await topic.consumer('g', ONCE).transform(url, { deadLetters: 'dead' })
    expect([await lettersOf(walrus), await sortedValuesOf(out)]).toEqual([
      ['6 1 HANDLER_CRASHED'],
      [0, 1, 2, 3, 4, 5, 7],
    ])
  })

  test('fails its whole batch, whose next thread does not repeat the earlier delays', async () => {
    const source = 'export const retryMs = (attempt) => (note(attempt), attempt < 3 ? 1 : undefined)'
    const { topic, url, notes } = await open(`${source}\nexport default () => process.exit(1)`, 3, 1)
    const error = await errorOf(topic.consumer('g', ONCE).eachBatch(url))
    expect(error).toMatchObject({ code: 'BATCH_FAILED', partition: 0, offset: 0, cause: { code: 'HANDLER_CRASHED' } })
    expect(notes()).toEqual(['1', '2', '3'])
  })
})

describe('a blocked thread', () => {
  test('is replaced if it was loading its positions', SLOW, async () => {
    const source =
      "export function positions() { if (!hasGo()) for (;;); return [] }\nexport default () => note('call')"
    const { topic, url, go, notes, warnings } = await open(source, 1, 1)
    const running = topic.consumer('g', ONCE).eachBatch(url, { timeoutMs: 1000 })
    await until(() => warnings.some((words) => words.includes('replaces a thread')))
    go()
    await running
    expect(notes()).toEqual(['call'])
  })

  test('is terminated after timeoutMs, and its record is a dead letter', async () => {
    const { walrus, topic, out, url } = await open(copier('if (value === 2) for (;;);'), 6)
    await topic.consumer('g', ONCE).transform(url, { threads: 2, deadLetters: 'dead', timeoutMs: 1 })
    expect(await lettersOf(walrus)).toEqual(['2 1 HANDLER_TIMEOUT'])
    expect(await sortedValuesOf(out)).toEqual([0, 1, 3, 4, 5])
  })

  test.for(['consumer', 'log'])(
    'does not keep its %s from closing, and its record is not blamed',
    SLOW,
    async (what) => {
      const { walrus, topic, url, notes } = await open("export default () => { note('call'); for (;;); }", 1, 1)
      const consumer = topic.consumer('g')
      const ended = codeOf(consumer.each(url, { deadLetters: 'dead' }))
      await until(() => notes().length === 1)
      if (what === 'consumer') {
        await consumer.close()
        expect([await lettersOf(walrus), (await topic.describeGroup('g')).lag]).toEqual([[], 1])
      } else await walrus.close()
      expect(await ended).toBe(what === 'log' ? 'CLOSED' : 'resolved')
    },
  )
})

describe('a module that does not load', () => {
  test.for([
    ['import "./missing.js"', /not found/],
    ['export function onStart() { throw new Error("no database") }', /onStart failed: no database/],
    ['process.exit(1)', /ended while it was loading/],
  ] as const)('rejects for %s, and takes no partition from a working consumer', async ([source, reason]) => {
    const { topic, url, threads } = await open(`${source}\nexport default () => {}`, 2)
    const working = topic.consumer('g', { checkpoint: 'manual' })
    expect(await working.read({ wait: true })).toHaveLength(2)
    const error = await errorOf(topic.consumer('g').each(url, { threads: 2 }))
    expect(error).toMatchObject({ code: 'SPAWN_FAILED', message: expect.stringMatching(reason) })
    await working.commit()
    await until(async () => (await threads()).length === 0)
  })

  test('only warns if it was to replace a thread, and is tried again', async () => {
    const { topic, url, go, warnings, notes } = await open(
      `
      const mark = new URL('./died', import.meta.url)
      export function onStart() { if (fs.existsSync(mark) && !hasGo()) throw new Error('no database') }
      export default () => { if (!hasGo()) { fs.writeFileSync(mark, ''); process.exit(1) } note('handled') }`,
      1,
      1,
    )
    const running = topic.consumer('g', ONCE).each(url)
    await until(() => warnings.some((words) => /cannot start a thread, and keeps trying.*no database/.test(words)))
    go()
    await running
    expect(notes()).toEqual(['handled'])
  })

  test('is refused if it imports the file that starts it', SLOW, () => {
    const url = program({
      'stage.js': "import './app.js'\nexport default () => {}",
      'app.js': `
        import { Walrus } from 'walrus-log'
        export const walrus = await Walrus.open('./data', { shared: true })
        export const running = (await walrus.topic('in')).consumer('g').each(new URL('./stage.js', import.meta.url))`,
      'main.js': `
        import { running, walrus } from './app.js'
        await running.catch(({ message }) => console.log(message))
        await walrus.close()`,
    })
    expect(run([], url('main.js'))[0]).toMatch(/^SPAWN_FAILED: .*stage\.js: .*context\.walrus/)
  })
})

describe('the end of a stage', () => {
  const WAITING = `
    export const onStop = () => note('stop')
    export default async (_, { signal }) => {
      note('call')
      while (!hasGo() && !signal.aborted) await new Promise((resolve) => setTimeout(resolve, 2))
      note(signal.aborted ? 'aborted' : 'done')
    }`

  test.for([
    ['close with a deadline', 'done', 'resolved', 1],
    ['the signal', 'done', 'ENOUGH', 1],
    ['close', 'aborted', 'resolved', 2],
    ['the log', 'aborted', 'CLOSED', undefined],
  ] as const)('by %s', async ([how, call, outcome, lag]) => {
    const { walrus, topic, url, notes, go } = await open(WAITING, 2, 1)
    const controller = new AbortController()
    const consumer = topic.consumer('g', { signal: controller.signal })
    const ended = codeOf(consumer.each(url))
    await until(() => notes().length === 1)
    if (how === 'close') await consumer.close()
    else if (how === 'the log') await walrus.close()
    else {
      if (how === 'the signal') controller.abort({ code: 'ENOUGH' })
      else void consumer.close({ deadlineMs: 600_000 })
      // The thread answers this after the earlier message that ends it.
      await walrus.inspect()
      go()
    }
    expect([await ended, notes()]).toEqual([outcome, ['call', call, 'stop']])
    if (lag !== undefined) expect(await topic.describeGroup('g')).toMatchObject({ lag, members: [] })
  })

  test('before its threads have started leaves none', async () => {
    const { topic, url, threads, notes } = await open(WAITING, 2)
    const consumer = topic.consumer('g')
    const running = consumer.each(url)
    await consumer.close()
    await running
    expect([notes(), await threads()]).toEqual([[], []])
  })

  test('by a log that closes before the stage has loaded', async () => {
    const { walrus, topic, url } = await open(WAITING)
    const ended = codeOf(topic.consumer('g').each(url))
    await walrus.close()
    expect(await ended).toBe('CLOSED')
  })

  test('by the deletion of its topic', async () => {
    const { walrus, topic, url, notes } = await open(WAITING, 1, 1)
    const ended = codeOf(topic.consumer('g').each(url))
    await until(() => notes().length === 1)
    await walrus.deleteTopic('in')
    expect([await ended, notes()]).toEqual(['UNKNOWN_TOPIC', ['call', 'aborted', 'stop']])
  })

  test('by the end of the actor that has started it', async () => {
    const { walrus, topic, url, notes, threads } = await open(WAITING, 1, 1)
    const owner = defineActor((context) => ({
      onStart: async () => void (await context.walrus.topic('in')).consumer('g').each(url),
    }))
    const ref = await walrus.spawn(owner)
    await until(() => notes().length === 1)
    await walrus.stop(ref)
    await until(async () => (await threads()).length === 0)
    expect([notes(), await sharesOf(topic)]).toEqual([['call', 'aborted', 'stop'], []])
  })

  test.for(Object.keys(LEFT_WORK))('lets a thread outlive %s', async (kind) => {
    const { topic, url, notes, go, threads } = await open(`export default () => { ${LEFT_WORK[kind]} }`, 1, 1)
    await topic.consumer('g', ONCE).each(url)
    go()
    await until(async () => (await threads()).length === 0)
    expect(notes()).toEqual(['ended'])
  })
})

test('there is one thread for each partition at most, and more when partitions are added', async () => {
  const { topic, url, warnings } = await open('export default () => {}', 0, 1)
  const consumer = topic.consumer('g')
  const running = consumer.each(url, { threads: 2 })
  await until(() => warnings.length > 0)
  expect(warnings).toEqual([expect.stringContaining('uses 1 of its 2 threads')])
  await topic.alter({ partitions: 4 })
  await until(async () => String(await sharesOf(topic)) === '2,2')
  await consumer.close()
  await running
})

test("from: 'end' skips no record that arrives while the threads start", async () => {
  const { topic, out, url } = await open(copier(), 3)
  const consumer = topic.consumer('g', { from: 'end' })
  const running = consumer.transform(url)
  await topic.append(3)
  await until(async () => (await consumer.lag()) === 0)
  await Promise.all([consumer.close(), running])
  expect(await sortedValuesOf(out)).toEqual([3])
})

test('a stage that is paused starts no call, and counts its lag', async () => {
  const { topic, url, notes } = await open("export default () => note('call')", 3, 1)
  const consumer = topic.consumer('g', ONCE)
  consumer.pause()
  const running = consumer.each(url)
  expect(await consumer.lag()).toBe(3)
  await until(() => consumer.stats().waiting === 3)
  expect([consumer.stats(), notes()]).toMatchObject([{ lag: 3, isPaused: true }, []])
  await expectRefusal(consumer.read(), 'INVALID_ARGUMENT')
  consumer.resume()
  await running
  expect(consumer.stats()).toMatchObject({ handled: 3, waiting: 0, lag: 0 })
})

test('a module exports the options that are functions', async () => {
  const { topic, url, notes } = await open(
    `
    const stored = []
    export const retryMs = (attempt, { message }) => (note(message), 1)
    export const positions = () => stored
    export default (records, { attempt, positions }) => {
      if (attempt === 1) throw new Error('later')
      note(records.length + ' ' + positions.size)
    }`,
    3,
    1,
  )
  await topic.consumer('g', ONCE).eachBatch(url)
  expect(notes()).toEqual(['later', '3 1'])
})

test("a CommonJS module's functions may be properties of its handler, and a thrown object keeps its fields", async () => {
  const { topic } = await open('', 1, 1)
  const url = program({
    'stage.cjs':
      'let status\nmodule.exports = Object.assign(() => { throw { status } }, { onStart() { status = 500 } })',
  })
  await expect(topic.consumer('g').each(url('stage.cjs'))).rejects.toEqual({ status: 500 })
})

test('what does not fit threads is refused before any starts', async () => {
  const { topic, url, notes } = await open("note('loaded')\nexport default () => {}")
  const refuses = (field: string, running: Promise<void>) => expectRefusal(running, 'INVALID_ARGUMENT', { field })
  await refuses('threads', topic.consumer('g').each(url, { threads: 0 }))
  await refuses(
    'threads',
    topic.consumer('g').each(() => {}, { threads: 2 }),
  )
  await refuses(
    'args',
    topic.consumer('g').transform(() => {}, { args: 2 }),
  )
  await refuses('retryMs', topic.consumer('g').each(url, { retryMs: () => 1 }))
  await refuses('onAssigned', topic.consumer('g').transform(url, { onAssigned() {} }))
  await refuses('slots', topic.consumer('g').each(url, { slots: new Slots(1) }))
  await refuses('parallel', topic.consumer('g').each(url, { parallel: 0 }))
  await refuses('checkpoint', topic.consumer('g', { checkpoint: 'manual' }).each(url))
  await refuses('deliver', topic.consumer('g').each(url.href as never))
  await expectRefusal(topic.consumer('g').each(url, { args: () => {} }), 'INVALID_ARGUMENT')
  expect(notes()).toEqual([])
})

test('a program whose stage has ended exits by itself', SLOW, () => {
  const url = program({
    'stage.mjs': 'export default ({ value }) => console.log(value)',
    'main.js': `
      import { Walrus } from 'walrus-log'
      const topic = await (await Walrus.open('./data')).topic('in', { codec: 'json' })
      await topic.append(7)
      await topic.consumer('g', { follow: false }).each(new URL('./stage.mjs', import.meta.url), { timeoutMs: 60_000 })`,
  })
  expect(run([], url('main.js'))).toEqual(['7', ''])
})

test('the test kit runs the module on virtual time', () =>
  withTestKit(async (kit) => {
    const { url } = notingProgram(copier("if (value === 1 && tx.attempt === 1) throw new Error('later')"))
    const topic = await fill(kit.walrus, 'in', 4, 2)
    const out = await kit.walrus.topic<number>('out', { codec: 'json' })
    const consumer = topic.consumer('g')
    const running = consumer.transform(url, { threads: 4, retryMs: [86_400_000], timeoutMs: 1000 })
    await kit.advance(1000)
    expect([await sortedValuesOf(out), consumer.stats()]).toMatchObject([[0, 2, 3], { handled: 3, retrying: 1 }])
    await kit.advance(365 * 86_400_000)
    expect(await sortedValuesOf(out)).toEqual([0, 1, 2, 3])
    await kit.until(consumer.close())
    await running
  }))
