import { expect, test } from 'vitest'
import { program, run } from './program.js'

test("an actor's timers, immediates and sockets run while calls follow each other closely, and after they stop", () => {
  const file = program({
    'actor.js': `import { once } from 'node:events'
      import { connect, createServer } from 'node:net'
      import { setImmediate, setTimeout } from 'node:timers/promises'
      import { defineActor } from 'walrus-log'
      const server = createServer((socket) => socket.pipe(socket)).listen(0, '127.0.0.1')
      await once(server, 'listening')
      const socket = connect(server.address().port, '127.0.0.1')
      let rounds = 0
      async function runRounds(count) {
        for (const end = rounds + count; rounds < end; rounds++) {
          await setTimeout(1)
          await setImmediate()
          socket.write('x')
          await once(socket, 'data')
        }
        return rounds
      }
      export default defineActor(() => ({ begin: () => void runRounds(100), rounds: () => rounds, runRounds }))`,
    'main.js': `import { ActorSystem } from 'walrus-log'
      const actor = await (await ActorSystem.start()).spawn(new URL('actor.js', import.meta.url))
      await actor.ask.begin()
      while ((await actor.ask.rounds()) < 100);
      console.log(await actor.ask.with({ timeoutMs: Infinity }).runRounds(10))
      process.exit()`,
  })
  expect(run([], file('main.js'))).toEqual(['110', ''])
})

test("the application's timers run between the steps in which an open loads its code", () => {
  const file = program({
    'main.js': `import { registerHooks } from 'node:module'
      import { Walrus } from 'walrus-log'
      let turn = 0
      const turns = new Set()
      const slowly = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3)
      registerHooks({ load: (url, context, next) => (turns.add(turn), slowly(), next(url, context)) })
      setInterval(() => turn++, 1).unref()
      await (await Walrus.open('log')).close()
      console.log(turns.size)`,
  })
  const [steps, stderr] = run([], file('main.js'))
  expect(stderr).toBe('')
  expect(Number(steps)).toBeGreaterThanOrEqual(5)
})
