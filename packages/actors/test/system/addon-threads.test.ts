// Threads that cannot be terminated, because they have loaded an addon or are in native code. Each program runs in a process that may abort.

import { execFile, execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { FENCED_THREADS_MAX } from '#actors/system/threads/thread-host.js'
import { program } from './program.js'

const TIMEOUT_MS = 90_000
const directory = mkdtempSync(path.join(tmpdir(), 'walrus-addon-'))
const addon = path.join(directory, 'addon.node')

beforeAll(() => {
  execFileSync('cc', ['-shared', '-fPIC', '-o', addon, fileURLToPath(new URL('./addon.c', import.meta.url))])
})
afterAll(() => rmSync(directory, { recursive: true, force: true }))

/** `block()` and `work()` last until `go()`. */
const PRELUDE = `
  import assert from 'node:assert/strict'
  import { execFileSync } from 'node:child_process'
  import fs from 'node:fs'
  import { createRequire } from 'node:module'
  import { setTimeout as sleep } from 'node:timers/promises'
  import { ActorSystem, defineActor, Walrus } from 'walrus-log'
  const addon = () => createRequire(import.meta.url)(${JSON.stringify(addon)})
  const block = () => addon().block('go', () => {})
  const work = () => addon().work('go')
  const go = () => fs.writeFileSync('go', '')
  const note = (line) => fs.appendFileSync('notes', line + '\\n')
  const notes = () => fs.readFileSync('notes', 'utf8').split('\\n').slice(0, -1)
  const noteExit = () => process.on('exit', () => note('exited'))
  const until = async (test) => { while (!(await test())) await sleep(10) }
  const noted = (line, times = 1) => until(() => notes().filter((one) => one === line).length >= times)
  const MODULE = new URL('./module.js', import.meta.url)
  async function read(topic, pick = ({ value }) => value) {
    const found = []
    for await (const batch of topic.read()) for (const record of batch) found.push(pick(record))
    return found
  }`

/** Rejects unless the program exits with 0. Resolves to its warnings. */
async function run(module: string, main: string, flags: string[] = []): Promise<string> {
  const url = program({ 'module.js': `${PRELUDE}\n${module}`, 'main.js': `${PRELUDE}\n${main}`, notes: '' })
  const options = { cwd: fileURLToPath(url('.')), timeout: TIMEOUT_MS - 5000, killSignal: 'SIGKILL' as const }
  return (await promisify(execFile)(process.execPath, [...flags, 'main.js'], options)).stderr
}

describe('a stage', { timeout: TIMEOUT_MS }, () => {
  const stageWith = (code: string): string => `
    let out, side, producer
    export async function onStart({ walrus }) {
      out = await walrus.topic('out', { codec: 'json' })
      side = await walrus.topic('side', { codec: 'json' })
      producer = side.producer()
    }
    export default ({ value }, transaction) => {
      note(value)
      transaction.append(out, value)
      if (value === 'bad') { noteExit(); ${code} }
    }`
  const START = `
    const walrus = await Walrus.open('data', { shared: fs.existsSync('shared') })
    const [docs, out, side, dead] = await Promise.all(['docs', 'out', 'side', 'dead'].map((name) => walrus.topic(name, { codec: 'json' })))
    await docs.append('bad')
    await docs.append('good')
    const consumer = docs.consumer('embed')`
  const TIME_OUT = `${START}
    const running = consumer.transform(MODULE, { threads: 1, timeoutMs: 100, deadLetters: 'dead' })
    await until(async () => (await read(out)).length > 0)
    const stored = await read(side)`
  const CHECK = `
    await noted('exited')
    await consumer.close()
    await running
    assert.deepEqual(await read(dead, ({ value, headers }) => [value, headers['walrus-dead-letter'].error.includes('100 ms')]), [['bad', true]])
    assert.deepEqual([await read(out), await read(side)], [['good'], stored])
    assert.deepEqual(notes().filter((line) => line !== 'exited'), ['bad', 'good'])
    await walrus.close()`

  test('continues while a call is in an addon, and the old thread stores and calls nothing afterwards', async () => {
    const late = `
      const acknowledged = () => note('acknowledged')
      // Opens a batch, which the thread would publish later.
      producer.send('staged')
      block()
      producer.send('late')
      producer.flush().then(acknowledged, () => {})
      side.append('late').then(acknowledged, () => {})`
    expect(await run(stageWith(late), `${TIME_OUT}\ngo()${CHECK}`)).toContain('WALRUS_THREAD_FENCED')
  })

  test.for(['plain', 'shared'])(
    'on a %s log commits nothing from a thread that returns just after its kill',
    async (kind) => {
      // The warning and the kill share a turn. The thread then stays a member of its group for a second.
      const first = `
      fs.writeFileSync('${kind}', '')
      process.on('warning', ({ code }) => code === 'WALRUS_STAGE_THREAD' && setTimeout(go, 100))`
      await run(
        stageWith("addon().work('later'); block()"),
        `${first}${TIME_OUT}\nfs.writeFileSync('later', '')${CHECK}`,
      )
    },
  )

  test('continues while a call is in the native code of Node itself', async () => {
    const wait = "execFileSync('sh', ['-c', 'until [ -e go ]; do sleep 0.05; done'])"
    await run(stageWith(wait), `${TIME_OUT}\ngo()${CHECK.replace("await noted('exited')", '')}`)
  })

  test('ends a thread that has loaded an addon and loops in JavaScript', async () => {
    await run(stageWith('addon(); for (;;);'), `${TIME_OUT}${CHECK}`)
  })

  test('closes without waiting for a call in an addon, and leaves its record to the next consumer', async () => {
    await run(
      stageWith('block()'),
      `${START}
      const running = consumer.transform(MODULE, { threads: 1 })
      await noted('bad')
      process.prependListener('exit', go)
      await consumer.close({ deadlineMs: 0 })
      await running
      const seen = []
      await docs.consumer('embed', { follow: false }).each(({ value }) => void seen.push(value))
      assert.deepEqual(seen, ['bad', 'good'])
      await walrus.close()`,
    )
  })
})

describe('a job', { timeout: TIMEOUT_MS }, () => {
  const JOB = `
    export default (how) => {
      if (how === 'quick') return 'done'
      noteExit()
      note('running')
      if (how === 'block') return block()
      setInterval(() => {}, 1000)
      work()
      return new Promise(() => setTimeout(() => { for (;;); }))
    }`
  const jobs = (options: string, how: string, then: string): string => `
    const walrus = await Walrus.open('data')
    const queue = await walrus.queue('jobs')
    queue.work(MODULE, ${options})
    const { id } = await queue.add('${how}')
    ${then}
    assert.equal(await queue.result((await queue.add('quick')).id), 'done')
    await walrus.close()
    assert.deepEqual(notes(), ['running'])
    go()
    await noted('exited')`
  const TIMES_OUT = 'await assert.rejects(queue.result(id), /did not finish within/)'

  test('times out in an addon, and the next one runs', async () => {
    await run(JOB, jobs('{ timeoutMs: 2000 }', 'block', TIMES_OUT))
  })

  test('is cancelled in an addon, and the next one runs', async () => {
    await run(JOB, jobs('{}', 'block', "await noted('running'); await queue.cancel(id)"))
  })

  test("is cancelled in a loop, and its thread ends only after the addon's pending work", async () => {
    await run(JOB, jobs('{}', 'loop', "await noted('running'); await queue.cancel(id)"))
  })

  test("keeps its thread for an addon's work that outlasts the time for draining", { tags: 'deep' }, async () => {
    await run(JOB, jobs('{}', 'loop', "await noted('running'); await queue.cancel(id); await sleep(15_000)"))
  })
})

describe('an actor', { timeout: TIMEOUT_MS }, () => {
  const actorWith = (code: string): string => `
    export default defineActor(() => ({
      async begin(other) { noteExit(); note('running'); ${code} },
      next: () => note('next'),
    }))`
  const start = (options = '{}'): string => `
    const ended = []
    const system = await ActorSystem.start({ onEvent: (event) => event.type === 'thread-ended' && ended.push(event.end.reason) })
    const actor = await system.spawn(MODULE, ${options})`
  const BEGIN = `
    const asked = assert.rejects(actor.ask.with({ timeoutMs: Infinity }).begin(), { code: 'ACTOR_STOPPED' })
    await noted('running')`
  const KILL = `${BEGIN}
    assert.equal((await system.kill(actor)).reason, 'killed')
    await asked
    await until(() => ended.length > 0)
    await system.close()`

  test('that is killed in an addon ends at once, and then neither handles nor sends a message', async () => {
    const module = `
      export default defineActor(() => ({
        begin(other) { note('running'); block(); other.tell.hear() },
        next: () => note('next'),
      }))`
    await run(
      module,
      `${start()}
      const other = system.spawn(defineActor(() => ({ hear: () => note('heard'), ping() {} })))
      const asked = [actor.ask.begin(other), actor.ask.next()].map((one) => assert.rejects(one, { code: 'ACTOR_STOPPED' }))
      await noted('running')
      assert.equal((await system.kill(actor)).reason, 'killed')
      await Promise.all(asked)
      await assert.rejects(actor.ask.next(), { code: 'ACTOR_STOPPED' })
      assert.deepEqual(ended, [])
      go()
      await until(() => ended.length > 0)
      await other.ask.ping()
      assert.deepEqual([ended, notes()], [['killed'], ['running']])
      await system.close()`,
    )
  })

  const LOOPS = {
    'a timer': 'await new Promise(() => setTimeout(() => { for (;;); }))',
    microtasks: 'for (;;) await null',
    'Atomics.wait': 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)',
  }
  test.for(Object.entries(LOOPS))('with an addon loses its thread if it is blocked by %s', async ([, loop]) => {
    await run(actorWith(`addon(); ${loop}`), `${start()}${KILL}`)
  })

  test('with an addon loses its thread without the inspector too', { tags: 'deep' }, async () => {
    const flags = ['--permission', '--allow-worker', '--allow-addons', '--allow-fs-read=*', '--allow-fs-write=*']
    await run(actorWith('addon(); for (;;);'), `${start()}${KILL}`, flags)
  })

  test('in an addon does not delay close beyond its deadline', async () => {
    await run(
      actorWith('block()'),
      `${start()}${BEGIN}
      await assert.rejects(system.close({ deadlineMs: 0 }), { code: 'STOP_TIMEOUT' })
      go()
      await noted('exited')`,
    )
  })

  test.for([
    { exit: 'natural', code: 'work()', end: '' },
    { exit: 'explicit', code: 'setTimeout(block)', end: 'process.exit()' },
    { exit: 'explicit', code: 'work(); setTimeout(() => { for (;;); })', end: 'process.exit()' },
  ])('outlives $code at the $exit exit of the process', async ({ code, end }) => {
    await run(actorWith(code), `${start()}\nawait actor.ask.begin()\nprocess.prependListener('exit', go)\n${end}`)
  })

  test('is refused while too many threads of its name are fenced, and starts once they have ended', async () => {
    await run(
      actorWith('block()'),
      `${start("{ name: 'model 0' }")}
      const actors = [actor]
      while (actors.length < ${FENCED_THREADS_MAX}) actors.push(await system.spawn(MODULE, { name: 'model ' + actors.length }))
      for (const one of actors) one.tell.begin()
      await noted('running', actors.length)
      await Promise.all(actors.map((one) => system.kill(one)))
      await assert.rejects(system.spawn(MODULE, { name: 'model' }), { code: 'SPAWN_FAILED', message: /still in native code/ })
      await (await system.spawn(MODULE, { name: 'another' })).ask.next()
      go()
      await until(() => ended.length === actors.length)
      await (await system.spawn(MODULE, { name: 'model' })).ask.next()
      await system.close()`,
    )
  })
})

test('with --no-maglev-osr, a loop that only allocates ends its thread at the heap limit', {
  timeout: TIMEOUT_MS,
}, async () => {
  await run(
    'export default async () => { for (const kept = []; ; ) kept.push(new Array(1000).fill(kept.length)) }',
    `const walrus = await Walrus.open('data', { onEvent() {} })
    setInterval(() => process.memoryUsage.rss() > 500e6 && process.kill(process.pid, 'SIGKILL'), 20).unref()
    const queue = await walrus.queue('jobs')
    queue.work(MODULE, { resourceLimits: { maxOldGenerationSizeMb: 40 } })
    for (let round = 0; round < 3; round++) await assert.rejects(queue.result((await queue.add(round)).id), /thread has ended/)
    await walrus.close()`,
    ['--no-maglev-osr'],
  )
})

test('a scan is aborted in an addon', { timeout: TIMEOUT_MS }, async () => {
  await run(
    "export default () => { addon(); note('running'); block() }",
    `const walrus = await Walrus.open('data')
    const topic = await walrus.topic('docs', { codec: 'json' })
    await topic.append(1)
    const controller = new AbortController()
    const scanning = assert.rejects(walrus.scan('docs', MODULE, { signal: controller.signal, reduce: () => {} }), { name: 'AbortError' })
    await noted('running')
    controller.abort()
    await scanning
    await walrus.close()
    go()`,
  )
})
