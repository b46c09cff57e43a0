// @ts-check
import { ActorSystem } from '#actors/index.js'
import calls from './actor-calls.js'
import { say } from './say.js'

// Runs the scenario that the argument names, and reports its result. It closes nothing, so the process must exit by itself.

const url = new URL('./actor-calls.js', import.meta.url)

/** @type {Record<string, () => Promise<unknown>>} */
const SCENARIOS = {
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
      while (actor.tell.with({ onFull: 'drop' }).note(0));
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
      // The accepted tells would keep the process alive.
      await system.kill(actor)
    }
    return outcomes
  },
}

await say(await SCENARIOS[process.argv[2]]())
process.channel?.unref()
