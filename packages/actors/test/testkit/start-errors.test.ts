import { expect, test } from 'vitest'
import { defineActor, defineJournaledActor, TestLog, TestSystem } from '#actors/index.js'

test.each([0, 1])('an ask that times out reports why the actor in thread %i failed to start', async (thread) => {
  const system = new TestSystem({ threads: 2 })
  const broken = defineActor(() => ({
    onStart() {
      throw new Error('no such table')
    },
    count: () => 0,
  }))
  const ref = system.refIn(0, system.spawnIn(thread, broken))
  await expect(system.until(ref.ask.count())).rejects.toMatchObject({
    code: 'ASK_TIMEOUT',
    message: expect.stringContaining('fails to start: no such table'),
    cause: { message: 'no such table' },
  })
})

test('a journaled actor ends immediately if its name is not a valid topic name, and asks report the reason', async () => {
  const system = new TestSystem({ walrus: new TestLog() })
  const definition = defineJournaledActor<{ count(): number }, number, number>({
    initial: 0,
    apply: (count) => count + 1,
    commands: (_context, { state }) => ({ count: () => state() }),
  })
  await expect(system.until(system.spawn(definition, { name: 'ada@x.org' }).ask.count())).rejects.toMatchObject({
    code: 'ACTOR_STOPPED',
    message: expect.stringContaining('journal.ada@x.org'),
  })
})
