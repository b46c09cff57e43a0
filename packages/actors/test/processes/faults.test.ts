// What a child process contains: crashes, hangs and leaks.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { until } from '../../../core/test/support/waiting.js'
import { errorOf } from '../log/fixture.js'
import { notingProgram } from '../system/noting-program.js'
import { collectWarnings, numbers, sortedValuesOf } from '../transaction/support.js'
import { buildAddon, ISOLATED, isAlive, lettersOf, NATIVE, ONCE, OUT, open } from './support.js'

test('a segfault, a leak, an exit and an uncaught error each fail one record, whose output is dropped', async () => {
  const { walrus, topic, out, url } = await open(
    `${NATIVE}; ${OUT}
    const uncaught = () => new Promise(() => setImmediate(() => { fs.closeSync(2); throw new Error('stray') }))
    const faults = { 2: native.segfault, 4: native.leak, 6: () => process.exit(3), 8: uncaught, 9: () => fs.writeSync(3, 'some noise') && native.hang() }
    export default ({ value }, tx) => (tx.append(out, value), faults[value]?.())`,
    11,
  )
  buildAddon(url)
  await topic
    .consumer('g', ONCE)
    .transform(url, { ...ISOLATED, parallel: 2, memoryBytesMax: 250e6, deadLetters: 'dead' })
  expect(await sortedValuesOf(out)).toEqual([0, 1, 3, 5, 7, 10])
  expect(await lettersOf(walrus)).toEqual({
    2: expect.stringMatching(/HANDLER_CRASHED.*SIGSEGV/),
    4: expect.stringMatching(/HANDLER_CRASHED.*memoryBytesMax/),
    6: expect.stringMatching(/HANDLER_CRASHED.*exited with 3/),
    8: expect.stringMatching(/HANDLER_CRASHED.*stray/),
    9: expect.stringMatching(/HANDLER_CRASHED.*descriptor 3/),
  })
})

test('a hang in native code ends at the time limit, and so does its process', async () => {
  const { walrus, topic, url, notes } = await open(
    `${NATIVE}\nexport default () => (note(process.pid), native.hang())`,
    1,
  )
  buildAddon(url)
  const [consumer, warnings] = [topic.consumer('g'), collectWarnings()]
  const running = consumer.each(url, { ...ISOLATED, timeoutMs: 1000, deadLetters: 'dead' })
  await until(() => consumer.stats().deadLetters === 1)
  expect([await lettersOf(walrus), notes().map(isAlive)]).toEqual([
    { 0: expect.stringContaining('HANDLER_TIMEOUT') },
    [false],
  ])
  expect(warnings).toContainEqual(expect.stringContaining('replaces a process'))
  await Promise.all([consumer.close(), running])
})

test('a job keeps its state through a segfault, and a cancel ends a hang', async () => {
  const { queue, result, url, notes } = await open(`${NATIVE}
    export default async (how, { save, saved, attempt }) => {
      if (how === 'hang') note(process.pid), native.hang()
      if (how === 'crash' && saved === undefined) await save('kept'), native.segfault()
      return { saved, attempt }
    }`)
  buildAddon(url)
  await using _worker = queue.work(url, { ...ISOLATED, retryMs: [0] })
  expect(await result('crash')).toEqual({ saved: 'kept', attempt: 2 })
  // A process that has run another call may have been ended by that one, so this costs no attempt.
  expect(await result('crash')).toEqual({ saved: 'kept', attempt: 1 })
  const { id } = await queue.add('hang')
  await until(() => notes().length === 1)
  await queue.cancel(id)
  expect(await result('plain')).toEqual({ attempt: 1 })
  await until(() => !isAlive(notes()[0]))
})

test('a job is not blamed for a loop that an earlier one has left behind', async () => {
  const { queue, result, url, notes } = await open(`
    export default (leaves, { attempt }) => {
      if (leaves) setTimeout(() => { note('looping'); for (;;); })
      return attempt
    }`)
  await using _worker = queue.work(url, { ...ISOLATED, timeoutMs: 4000 })
  await result(true)
  await until(() => notes().length === 1)
  expect(await result(false)).toBe(1)
})

test('a module that no longer loads costs no attempt, and its jobs continue once it does', async () => {
  const { queue, url, warnings, go, notes } = await open(`
    if (fs.readFileSync(new URL('./notes', import.meta.url)).length > 0 && !hasGo()) throw new Error('no model')
    export default (_, { attempt }) => (hasGo() ? attempt : (note('exits'), process.exit(1)))`)
  await using _worker = queue.work(url, { ...ISOLATED, retryMs: [0] })
  const { id } = await queue.add(1)
  await until(() => warnings.some((words) => /keeps trying.*no model/.test(words)))
  go()
  expect([await queue.result(id), notes()]).toEqual([2, ['exits']])
})

test('a module that crashes while it loads is refused', async () => {
  const { topic, url } = await open(`${NATIVE}\nnative.segfault()`, 1)
  buildAddon(url)
  const error = await errorOf(topic.consumer('g').each(url, ISOLATED))
  expect(error).toMatchObject({ code: 'SPAWN_FAILED', message: expect.stringContaining('SIGSEGV') })
})

test('a batch with a record that crashes loses only that record', async () => {
  const { walrus, topic, out, url } = await open(
    `${OUT}
    export default (records, { transactionOf }) => {
      for (const record of records) transactionOf(record).append(out, record.value)
      if (records.some(({ value }) => value === 5)) process.exit(1)
    }`,
    20,
  )
  await topic.consumer('g', ONCE).transformBatch(url, { ...ISOLATED, deadLetters: 'dead' })
  expect(await sortedValuesOf(out)).toEqual(numbers(20).filter((value) => value !== 5))
  expect(Object.keys(await lettersOf(walrus))).toEqual(['5'])
})

test('no child or grandchild outlives a killed parent, even in a native hang', async () => {
  const { url, notes } = notingProgram(`${NATIVE}
    export const onStart = () => note(process.pid)
    export default () => (note(spawn('sleep', ['600']).pid), native.hang())`)
  buildAddon(url)
  const main = new URL('./main.js', url)
  fs.writeFileSync(
    main,
    `import { Walrus } from 'walrus-log'
    const queue = await (await Walrus.open(import.meta.dirname + '/data')).queue('jobs')
    await queue.add(1)
    queue.work(new URL('${url}'), { isolation: 'process', parallel: 2 })`,
  )
  const parent = spawn(process.execPath, [fileURLToPath(main)], { stdio: 'ignore' })
  onTestFinished(() => void parent.kill('SIGKILL'))
  await until(() => notes().length === 3)
  expect(notes().map(isAlive)).toEqual([true, true, true])
  parent.kill('SIGKILL')
  await once(parent, 'exit')
  await until(() => !notes().some(isAlive))
})

test("a batch of jobs that loops is ended at the time limit, in which its process's start does not count", async () => {
  const { queue, result, url } = await open(`
    export const onStart = () => new Promise((resolve) => setTimeout(resolve, 1500))
    export default (jobs) => jobs.map(({ input }) => { while (input); return 'done' })`)
  await using _worker = queue.workBatch(url, { ...ISOLATED, timeoutMs: 1000 })
  expect(await errorOf(result(true))).toMatchObject({ message: expect.stringContaining('within 1000 ms') })
  expect(await result(false)).toBe('done')
})
