// @ts-check
import { setImmediate } from 'node:timers/promises'
import { ActorSystem, TestSystem } from '#actors/index.js'
import calls from './actor-calls.js'
import { say } from './say.js'

// Runs the scenario that the argument names, and reports its result. It closes nothing, so the process must exit by itself.

const url = new URL('./actor-calls.js', import.meta.url)

/** @param {import('../calls/worlds.js').CallsRef} actor @param {<Value>(promise: Promise<Value>) => Promise<Value>} run */
async function copyViews(actor, run) {
  /** @type {unknown[]} */
  const warnings = []
  process.removeAllListeners('warning').on('warning', (warning) => warnings.push(Reflect.get(warning, 'code')))
  const memory = new SharedArrayBuffer(8)
  const counts = []
  for (const view of [new Uint8Array(memory), new Int32Array(memory), new Int32Array(memory, 4)]) {
    await run(actor.ask.raise(view))
    await setImmediate()
    counts.push(warnings.length)
  }
  return { warnings, counts, words: [...new Int32Array(memory)] }
}

/** @type {Record<string, () => Promise<unknown>>} */
const SCENARIOS = {
  async 'views on real threads'() {
    const system = await ActorSystem.start()
    return copyViews(await system.spawn(url), (promise) => promise)
  },
  async 'views on TestSystem'() {
    const system = new TestSystem({ threads: 2 })
    return copyViews(system.refIn(0, system.spawnIn(1, calls)), (promise) => system.until(promise))
  },
  async disposal() {
    const system = await ActorSystem.start()
    let count = 0
    for (; count < 5; count++) await (await system.spawn(url))[Symbol.asyncDispose]()
    return count
  },
  async 'abandoned waits'() {
    const system = await ActorSystem.start()
    const options = { mailbox: { bytesMax: 1024 } }
    /** @type {import('../calls/worlds.js').CallsRef[]} */
    const actors = [system.spawn(calls, options), await system.spawn(url, options)]
    const outcomes = []
    for (const actor of actors) {
      await actor.ask.pause()
      while (actor.tell.note(0));
      const controller = new AbortController()
      const aborted = actor.ask.with({ onFull: 'wait', signal: controller.signal, timeoutMs: 2 ** 30 }).note(1)
      outcomes.push(
        await actor.ask
          .with({ onFull: 'wait', timeoutMs: 1 })
          .note(2)
          .catch((error) => error.code),
      )
      controller.abort()
      outcomes.push(await aborted.catch((error) => error.name))
    }
    return outcomes
  },
}

await say(await SCENARIOS[process.argv[2]]())
process.channel?.unref()
