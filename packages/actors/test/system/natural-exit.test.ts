import { expect, test } from 'vitest'
import { program, run } from './program.js'

const FILES = {
  'slow.actor.js': `import { writeSync } from 'node:fs'
    import { setTimeout } from 'node:timers/promises'
    import { defineActor } from 'walrus-log'
    export default defineActor(({ forward, stash, unstashAll, timers, args: next }) => {
      let isOpen = false
      return {
        async note(text) {
          await setTimeout(30)
          writeSync(1, text + ' ')
        },
        relay: (text) => setTimeout(30).then(() => next.tell.note(text)),
        pass: () => void forward(next),
        stashed(text) {
          if (isOpen) return void writeSync(1, text + ' ')
          stash()
          timers.once('open', 30, () => ((isOpen = true), unstashAll()))
        },
        fail: () => setTimeout(30).then(() => Promise.reject(new Error('failed'))),
        hang: () => new Promise(() => {}),
        block() { for (;;); },
        exit: () => process.exit(1),
      }
    })`,
  'router.actor.js': `import { defineRouter } from 'walrus-log'
    export default defineRouter({ by: 'idle' })`,
}

function outputOf(main: string): [string, string] {
  const file = program({
    ...FILES,
    'main.js': `import { ActorSystem } from 'walrus-log'
      import slow from './slow.actor.js'
      const of = new URL('slow.actor.js', import.meta.url)
      const system = await ActorSystem.start({ onEvent() {} });
      ${main}`,
  })
  return run([], file('main.js'))
}

test.for([
  ['in another thread', `(await system.spawn(of)).tell.note('done')`],
  ['that is stashed in this thread', `system.spawn(slow).tell.stashed('done')`],
  ['that a handler sends', `(await system.spawn(of, { args: await system.spawn(of) })).tell.relay('done')`],
  [
    'in a pool of another thread',
    `const args = { pool: { of, size: 1 } }
    ;(await system.spawn(new URL('router.actor.js', import.meta.url), { args })).tell.note('done')`,
  ],
])('a tell %s keeps the process alive until it is handled', ([, main]) => {
  expect(outputOf(main)).toEqual(['done', ''])
})

test('a tell that fails or is undelivered, and an ask that has timed out, let the process exit', () => {
  const main = `
    const [far, crashing, blocked] = await Promise.all([system.spawn(of), system.spawn(of), system.spawn(of)])
    const [near, killed] = [system.spawn(slow, { args: far }), system.spawn(slow)]
    for (const { tell } of [far, near]) for (const method of ['fail', 'unknown', 'pass']) tell[method]()
    for (let count = 0; count < 2; count++) killed.tell.hang()
    for (let count = 0; count < 2; count++) crashing.tell.exit()
    for (let count = 0; count < 2; count++) await blocked.ask.with({ timeoutMs: 20 }).block().catch(() => {})
    await system.kill(killed)
    near.tell.note('done')`
  expect(outputOf(main)).toEqual(['done', ''])
})

test('the tells to a journaled actor, and those that it sends to an entity, are stored by a natural exit', () => {
  const file = program({
    'count.actor.js': `import { defineJournaledActor } from 'walrus-log'
      export default defineJournaledActor({
        initial: 0,
        apply: (count) => count + 1,
        commands: ({ walrus }, { state, persist }) => ({
          add: () => persist(1),
          addLater: () => new Promise((resolve) => setTimeout(resolve, 50)).then(() => persist(1)),
          async pass() {
            const counts = await walrus.entities(new URL(import.meta.url), { topic: 'counts', threads: 0 })
            counts.get('a').tell.addLater()
          },
          count: state,
        }),
      })`,
    'main.js': `import { Walrus } from 'walrus-log'
      const url = new URL('count.actor.js', import.meta.url)
      const walrus = await Walrus.open('data')
      const counts = await walrus.entities(url, { topic: 'counts', partitions: 1, threads: 1 })
      const count = await walrus.spawn(url, { name: 'count' })
      console.log(await count.ask.with({ timeoutMs: 60_000 }).count(), await counts.get('a').ask.count())
      for (let sent = 0; sent < 1000; sent++) count.tell.add()
      count.tell.pass()`,
  })
  expect([run([], file('main.js')), run([], file('main.js'))]).toEqual([
    ['0 0', ''],
    ['1000 1', ''],
  ])
})
