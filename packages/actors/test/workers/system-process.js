// @ts-check
import fs from 'node:fs'
import { ActorSystem, defineActor } from '#actors/index.js'
import { say } from './say.js'

// Runs the scenario named by `part` and reports the result. The process then has no work left, and should exit by itself.
const { part, count, cpuMsMax } = JSON.parse(process.argv[2])
const url = (/** @type {string} */ name) => new URL(`./actor-${name}.js`, import.meta.url)
const below = (/** @type {string} */ name) => (process.platform === 'linux' ? fs.readdirSync(name).length : 0)
const system = await ActorSystem.start({ sharedThreadsMax: 1 })

async function held() {
  for (let turn = 0; turn < 5; turn++) {
    await new Promise((resolve) => setTimeout(resolve, 20))
    globalThis.gc?.()
  }
  const { heapUsed, rss } = process.memoryUsage()
  return { heap: heapUsed, rss, descriptors: below('/proc/self/fd'), threads: below('/proc/self/task') }
}

/** @param {Awaited<ReturnType<typeof held>>} before */
async function heldAfter(before) {
  let after = await held()
  // On a busy machine, resources may be released late. Only leaked resources remain after waiting.
  const isMore = () => after.descriptors > before.descriptors || after.threads > before.threads
  for (let check = 0; check < 1000 && isMore(); check++) after = await held()
  return after
}

/** The CPU time that this process uses in three idle seconds. */
async function idleCpuMs() {
  const before = process.cpuUsage()
  await new Promise((resolve) => setTimeout(resolve, 3000))
  const { user, system: kernel } = process.cpuUsage(before)
  return (user + kernel) / 1000
}

/** @type {Record<string, () => Promise<void>>} */
const parts = {
  /** Exits by itself, although its actors are alive and have timers. */
  async idle() {
    const tally = await system.spawn(url('tally'), { args: { start: 1 } })
    void system.spawn(
      defineActor(({ timers }) => {
        timers.every('tick', 10, () => {})
        return {}
      }),
    )
    await say({ total: await /** @type {any} */ (tally).ask.total() })
  },

  /** A pending ask is answered before the process exits. */
  async asks() {
    const ends = /** @type {any} */ (await system.spawn(url('ends')))
    ends.tell.block(300)
    ends.ask.ping().then((/** @type {number} */ answer) => say({ answer }))
  },

  /** Waits for space in the mailbox of an actor that runs in the same thread and is restarted after a pause. */
  async waits() {
    const failing = system.spawn(
      defineActor(() => ({
        fail() {
          throw new Error('on purpose')
        },
        work() {},
      })),
      { mailbox: { bytesMax: 1 }, supervision: { pauseMs: 100 } },
    )
    failing.tell.fail()
    let waits = 0
    while (!failing.tell.with({ onFull: 'drop' }).work()) {
      waits++
      await failing.ready()
    }
    failing.tell.with({ onFull: 'drop' }).fail()
    await failing.tell.with({ onFull: 'wait' }).work()
    await say({ waits })
  },

  /** Stays alive until `unref()` is called. */
  async held() {
    system.ref()
    setTimeout(() => {
      void say({ released: true })
      system.unref()
    }, 200).unref()
  },

  async closed() {
    await system.spawn(url('tally'), { args: { start: 1 } })
    await system.spawn(url('tally'), { args: { start: 1 }, placement: 'shared' })
    await system.close()
    const resources = process.getActiveResourcesInfo().filter((name) => !['PipeWrap', 'CloseReq'].includes(name))
    await say({ resources, listeners: process.listenerCount('workerMessage') })
  },

  /** Reports the CPU time used by `count` idle actors. */
  async quiet() {
    const parent = /** @type {any} */ (await system.spawn(url('nursery'), { placement: 'shared' }))
    await parent.ask.with({ timeoutMs: 120_000 }).fill(count)
    const { threads } = await system.inspect()
    await new Promise((resolve) => setTimeout(resolve, 1000))
    let cpuMs = await idleCpuMs()
    // Repeat the measurement: garbage collection or late compilation inflates only one result, but polling would inflate all of them.
    for (let again = 0; again < 4 && cpuMs >= cpuMsMax; again++) cpuMs = await idleCpuMs()
    const actors = threads.reduce((sum, thread) => sum + thread.actors, 0)
    await say({ actors, cpuMs })
  },

  /** Spawns and stops thousands of shared actors, and a few pinned ones. */
  async leaks() {
    const parent = /** @type {any} */ (await system.spawn(url('nursery'), { placement: 'shared' }))
    const round = async (/** @type {number} */ times) => {
      await parent.ask.with({ timeoutMs: 120_000 }).spawnAndStop(times)
      for (let time = 0; time < times / 500; time++) {
        const tally = await system.spawn(url('tally'), { args: { start: 1 } })
        await system.stop(tally)
      }
    }
    await round(count / 4)
    const before = await held()
    const heapBefore = await parent.ask.heap()
    await round(count)
    const after = await heldAfter(before)
    await say({ before, after, heapBefore, heapAfter: await parent.ask.heap() })
  },
}
await parts[part]()
