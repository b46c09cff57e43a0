// The options of child processes, and the programs that can start them.

import { execFile, spawn } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, expectTypeOf, onTestFinished, test } from 'vitest'
import { type ActorDefinition, type Transaction, type Walrus, withTestKit } from '#actors/index.js'
import { processFlags } from '#actors/runtime/threads/thread-flags.js'
import { ModuleProcesses } from '#actors/walrus/processes/module-processes.js'
import type { ProcessTopic, ProcessWalrus } from '#actors/walrus/processes/process-walrus.js'
import { until } from '../../../core/test/support/waiting.js'
import { expectRefusal } from '../log/fixture.js'
import { program } from '../system/program.js'
import { ISOLATED, isAlive, ONCE, open } from './support.js'

const CHECKOUT = fileURLToPath(new URL('../../../../', import.meta.url))

/** Prints the result of one job of `job.js`, or why the worker has failed. */
const RUN_JOB = `
  import { Walrus } from 'walrus-log'
  await using walrus = await Walrus.open(import.meta.dirname + '/data')
  const queue = await walrus.queue('jobs')
  const worker = queue.work(new URL('./job.js', import.meta.url), { isolation: 'process' })
  console.log(await worker.ready().then(async () => queue.result((await queue.add(1)).id), (error) => error.message))
  await worker.close().catch(() => {})`

async function outputOf(main: URL, flags: string[] = []): Promise<string> {
  return (await promisify(execFile)(process.execPath, [...flags, fileURLToPath(main)])).stdout.trim()
}

test('what a child process cannot do is refused', async () => {
  const { topic, url, notes } = await open(
    `export const onAssigned = () => {}
    export const onStart = ({ walrus }) => { try { walrus.spawn } catch (error) { note(error.message) } }
    export const onStop = () => note('stop')
    export default () => {}`,
    1,
  )
  const each = (options: object) => topic.consumer('g', ONCE).each(url, { ...ISOLATED, ...options })
  await expectRefusal(each({ args: new SharedArrayBuffer(8) }), 'INVALID_ARGUMENT', { field: 'args' })
  await expectRefusal(each({ resourceLimits: { stackSizeMb: 8 } }), 'INVALID_ARGUMENT')
  await expectRefusal(each({ memoryBytesMax: 512 }), 'INVALID_ARGUMENT', { field: 'memoryBytesMax' })
  await expectRefusal(each({ parallel: 101 }), 'INVALID_ARGUMENT', { field: 'parallel' })
  await expectRefusal(topic.consumer('g').eachBatch(url, { ...ISOLATED, bytesMax: 2 ** 30 }), 'INVALID_ARGUMENT', {
    field: 'bytesMax',
  })
  await expectRefusal(topic.consumer('g').transform(url, ISOLATED), 'SPAWN_FAILED')
  expect(notes()).toEqual([expect.stringContaining('walrus has only directory, topic, queue'), 'stop'])
})

test("a module that is typed for a process also takes a thread's log, and its topics fit a transaction", () => {
  expectTypeOf<Walrus>().toExtend<ProcessWalrus>()
  void ((transaction: Transaction, topic: ProcessTopic<number>) => {
    transaction.append(topic, 1)
    // @ts-expect-error
    transaction.append(topic, 'text')
  })
})

test('workBatch gets a result for each job, and fails only the one that cannot be stored', async () => {
  const { queue, url } = await open(
    `export default (jobs) => jobs.map(({ input }) => (input === 1 ? NaN : [input, jobs.length]))`,
  )
  await queue.addAll([0, 1, 2].map((input) => ({ input, id: `${input}` })))
  await using _worker = queue.workBatch(url, { ...ISOLATED, jobsMax: 3, waitMs: 60_000 })
  const results = ['0', '1', '2'].map((id) => queue.result(id).catch(({ code }) => code))
  expect(await Promise.all(results)).toEqual([[0, 3], 'JOB_FAILED', [2, 3]])
})

test('idle processes end down to those that are kept, after their exit listeners, and the parent forgets dropped topics', async () => {
  const { walrus, url, notes } = await open(`
    import v8 from 'node:v8'
    import vm from 'node:vm'
    v8.setFlagsFromString('--expose-gc')
    process.on('exit', () => note(process.pid))
    export default async (_, { walrus }) => {
      await walrus.topic('out')
      setInterval(vm.runInNewContext('gc'), 10)
    }`)
  const processes = new ModuleProcesses({
    ...{ walrus, kind: 'work', url: url.href, args: undefined, source: { name: 'jobs', codec: 'json' } },
    ...{ subject: 'test', code: 'TEST', count: 3, kept: 1, idleMs: 1 },
    ...{ timeoutMs: undefined, memoryBytesMax: undefined, resourceLimits: undefined },
  })
  onTestFinished(() => processes.close())
  await processes.start()
  await until(() => notes().length === 2 && !notes().some(isAlive))
  const { log } = await processes.call(new AbortController(), async (child) => {
    expect(await child.call('work', 1, 'id', null, 1, null, null, null)).toBe(null)
    return child
  })
  await until(() => log.openedCount === 0)
  expect(notes()).toHaveLength(2)
  await processes.close()
  expect(notes().map(isAlive)).toEqual([false, false, false])
})

test('what a child has written to a full pipe survives the close', async () => {
  const job = `export const onStop = () => console.log('x'.repeat(900_000))
    export default () => 'done'`
  const output = await outputOf(program({ 'main.js': RUN_JOB, 'job.js': job })('main.js'))
  expect(output.length).toBe('done\n'.length + 900_000)
})

test('a child that gets SIGTERM before it can ignore it is started again', async () => {
  const url = program({
    'main.js': RUN_JOB,
    'job.js': `export default () => 'done'`,
    'preload.js': `import fs from 'node:fs'
      const mark = import.meta.dirname + '/signalled'
      if (process.env.WALRUS_HANDLER_PROCESS && !fs.existsSync(mark)) {
        fs.writeFileSync(mark, '')
        process.kill(process.pid)
      }`,
  })
  expect(await outputOf(url('main.js'), ['--import', url('preload.js').href])).toBe('done')
  expect(fs.existsSync(url('signalled'))).toBe(true)
})

test('the test kit runs a module in its own thread', async () => {
  const url = program({ 'job.js': 'export default () => process.pid' })('job.js')
  await withTestKit(async ({ walrus }) => {
    const queue = await walrus.queue('jobs')
    await using _worker = queue.work(url, { ...ISOLATED, memoryBytesMax: 2 ** 24 })
    expect(await queue.result((await queue.add(1)).id)).toBe(process.pid)
  })
})

test("a child gets the process's flags, except those of the debugger, the watch mode and the entry point", () => {
  const execArgv = ['--inspect=9229', '--max-old-space-size=99', '-e', 'code', '--watch', '--import', 'agent']
  expect(processFlags({ execArgv, env: { NODE_OPTIONS: '--inspect-brk --expose-gc', A: 'b' } })).toEqual({
    execArgv: ['--max-old-space-size=99', '--import', 'agent'],
    env: { NODE_OPTIONS: '--expose-gc', A: 'b' },
  })
  expect(processFlags({ execArgv: ['--experimental-config-file=node.json'], env: {}, isLimited: true })).toBeUndefined()
})

test('under the permission model, a child needs its flags, and keeps the limits', async () => {
  const url = program({
    'main.js': RUN_JOB,
    'job.js': `export default () => ['fs.write', 'inspector', 'worker'].map((scope) => process.permission.has(scope)).join()`,
  })
  const folder = path.dirname(fileURLToPath(url('main.js')))
  const reads = [folder, CHECKOUT].map((allowed) => `--allow-fs-read=${allowed}`)
  const flags = ['--permission', '--allow-worker', '--allow-addons', ...reads, `--allow-fs-write=${folder}/data/*`]
  expect(await outputOf(url('main.js'), flags)).toMatch(/start Node with --allow-child-process$/)
  flags.push('--allow-child-process')
  expect(await outputOf(url('main.js'), flags)).toMatch(/start Node with --allow-net$/)
  expect(await outputOf(url('main.js'), [...flags, '--allow-net'])).toBe('false,false,true')
})

test.each([
  ['a worker thread', `import { Worker } from 'node:worker_threads'\nnew Worker(new URL('./run.js', import.meta.url))`],
  [
    "a worker of Node's cluster",
    `import cluster from 'node:cluster'
    if (cluster.isPrimary) cluster.fork()
    else await import('./run.js').then(() => process.disconnect())`,
  ],
])('%s can be the parent', async (_, main) => {
  const job = `import cluster from 'node:cluster'
    export default () => [cluster.isPrimary, typeof process.send, process.env.WALRUS_HANDLER_PROCESS].join()`
  expect(await outputOf(program({ 'main.js': main, 'run.js': RUN_JOB, 'job.js': job })('main.js'))).toBe(
    'true,undefined,1',
  )
})

test("a stage's processes can belong to an actor's thread, and end with that actor", async () => {
  const { walrus, url, notes } = await open('export default () => note(process.pid)', 1)
  const actor = new URL('./actor.js', url)
  fs.writeFileSync(
    actor,
    `import { defineActor } from 'walrus-log'
    export default defineActor(({ walrus }) => ({
      async start() { (await walrus.topic('in')).consumer('g').each(new URL('${url}'), { isolation: 'process' }).catch(() => {}) },
    }))`,
  )
  const ref = await walrus.spawn<{ default: ActorDefinition<{ start(): void }, undefined> }>(actor)
  await ref.ask.start()
  await until(() => notes().length === 1)
  expect(isAlive(notes()[0])).toBe(true)
  await walrus.stop(ref)
  await until(() => !isAlive(notes()[0]))
})

test('node --watch restarts the program when a module changes that only a child has loaded', async () => {
  const url = program({ 'main.js': RUN_JOB, 'job.js': `export default () => 'first'` })
  const watcher = spawn(process.execPath, ['--watch', fileURLToPath(url('main.js'))], {
    stdio: ['ignore', 'pipe', 'ignore'],
  })
  onTestFinished(() => void watcher.kill())
  let output = ''
  watcher.stdout.on('data', (data) => (output += data))
  await until(() => /first.*Completed/s.test(output))
  fs.writeFileSync(url('job.js'), `export default () => 'second'`)
  await until(() => /second.*Completed/s.test(output))
})
