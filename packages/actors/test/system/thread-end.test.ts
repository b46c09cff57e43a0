// What an actor's thread finishes before it ends, and which threads do not start.

import { expect, onTestFinished, test } from 'vitest'
import { ActorSystem } from '#actors/index.js'
import { until } from '../../../core/test/support/waiting.js'
import { LEFT_WORK, notingProgram } from './noting-program.js'
import { program, run } from './program.js'

const actorWith = (code: string): string => `
  import { defineActor } from 'walrus-log'
  export default defineActor(() => ({ begin() { ${code} } }))`

async function start(source: string) {
  const system = await ActorSystem.start({ polling: false })
  onTestFinished(() => system.close().catch(() => {}))
  const noting = notingProgram(source)
  return {
    system,
    ...noting,
    spawn: async () =>
      (await system.spawn(noting.url)) as Parameters<typeof system.kill>[0] & { ask: { begin(): Promise<void> } },
    threadEnded: () => until(async () => (await system.inspect()).threads.length === 1),
  }
}

test.for(Object.keys(LEFT_WORK))('the thread of a killed actor outlives %s, and refuses asks', async (kind) => {
  const { system, spawn, notes, go, threadEnded } = await start(actorWith(LEFT_WORK[kind]))
  const actor = await spawn()
  await actor.ask.begin()
  await system.kill(actor)
  await expect(actor.ask.begin()).rejects.toMatchObject({ code: 'ACTOR_STOPPED' })
  go()
  await threadEnded()
  expect(notes()).toEqual(['ended'])
})

test("a stopped actor's thread emits beforeExit", async () => {
  const { system, spawn, notes, threadEnded } = await start(
    actorWith("process.once('beforeExit', () => note('flushed'))"),
  )
  const actor = await spawn()
  await actor.ask.begin()
  await system.stop(actor)
  await threadEnded()
  expect(notes()).toEqual(['flushed'])
})

test('close ends a thread that a child process keeps open, and does not count it as late', {
  tags: 'deep',
}, async () => {
  const { system, spawn } = await start(actorWith(LEFT_WORK['its child process']))
  await (await spawn()).ask.begin()
  await system.close()
})

test('a thread that never finishes loading its module is terminated', async () => {
  const { system, spawn, notes } = await start(`
    await import('node:os')
    note('loading')
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
    ${actorWith('')}`)
  const spawning = expect(spawn()).rejects.toThrow()
  await until(() => notes().length > 0)
  await system.close({ deadlineMs: 0 }).catch(() => {})
  await spawning
})

test("a cause that is no error keeps its fields on the way from an actor's thread", async () => {
  const { spawn } = await start(actorWith("throw new Error('refused', { cause: { status: 402, reason: 'expired' } })"))
  let error = await (await spawn()).ask.begin().catch((thrown) => thrown)
  while (error.message !== 'refused') error = error.cause
  expect(error.cause).toEqual({ status: 402, reason: 'expired' })
})

test('an actor that imports the file that spawns it is refused', () => {
  const url = program({
    'one.actor.js': `import './app.js'\n${actorWith('')}`,
    'app.js': `
      import { ActorSystem } from 'walrus-log'
      await (await ActorSystem.start()).spawn(new URL('./one.actor.js', import.meta.url))`,
    'main.js': "await import('./app.js').catch(({ message }) => console.log(message))",
  })
  expect(run([], url('main.js'))[0]).toMatch(/^SPAWN_FAILED: .*context\.walrus/)
})
