import { setTimeout as pause } from 'node:timers/promises'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { ThreadHost } from '#actors/system/threads/thread-host.js'
import { ActorMemory } from '#actors/system/transport/actor-memory.js'
import { replay, SEED } from '../support/seeded.js'
import { seededNumbers } from '../workers/seeded.js'
import { addressOf, StubKernel } from './fixture.js'

const ENTRY = new URL('../workers/transport-traffic.js', import.meta.url)
const PINNED = { placement: 'pinned', loop: 'evented', name: 'traffic' } as const
const BLOCKING = { ...PINNED, loop: 'blocking' } as const

/** The counters that a receiving thread keeps in shared memory for one sender. */
interface Tally {
  life: number
  last: number
  handled: number
  /** Set if a new incarnation of the sender did not begin with its first message. */
  torn: number
  twice: number
  damaged: number
  /** The number of gaps in the message numbers. */
  gaps: number
}

let memory: ActorMemory
let kernel: StubKernel
let host: ThreadHost
let tallies: Int32Array

beforeEach(() => {
  memory = ActorMemory.allocate(64 * 1024 * 1024)
  kernel = new StubKernel(memory)
  tallies = new Int32Array(new SharedArrayBuffer(64 * 64 * 16 * 4))
  host = new ThreadHost(memory, kernel.transport, { entry: ENTRY, data: { tallies } })
})

afterEach(async () => {
  await host.close(5_000)
  kernel.loop.close()
})

function tallyOf(receiver: number, sender: number): Tally {
  const at = (receiver * 64 + sender) * 16
  const [life, last, handled, torn, twice, damaged, gaps] = tallies.subarray(at, at + 7)
  return { life, last, handled, torn, twice, damaged, gaps }
}

/** Kills a thread, and resolves once its replacement accepts messages. */
async function killAndReplace(thread: number): Promise<void> {
  const known = kernel.ended.length
  host.kill(thread)
  while (kernel.ended.length === known) await pause(1)
  await host.replace(thread)
}

const ask = (thread: number, method: string, ...args: unknown[]) =>
  kernel.ask(addressOf(thread), method, ...args) as Promise<{ number: number; dead: number; isWaiting: boolean }>

describe('a receiver that is killed repeatedly', () => {
  it.each([
    { name: 'evented', options: PINNED },
    { name: 'blocking', options: BLOCKING },
  ])('$name: each message is handled once and in order, or counted as a dead letter', async ({ options }) => {
    const random = seededNumbers(SEED)
    const receiver = await host.place(options)
    const senders = [await host.place(PINNED), await host.place(BLOCKING)]
    const to = addressOf(receiver, 4096 + random(64 * 1024))
    for (const sender of senders) await ask(sender, 'start', to)
    const kills = 4
    for (let kill = 0; kill < kills; kill++) {
      await pause(random(60))
      await killAndReplace(receiver)
    }
    for (const sender of senders) {
      while (tallyOf(receiver, sender).handled === 0) await pause(1)
      await ask(sender, 'stop')
      let { number, dead } = await ask(sender, 'report')
      // If a message is neither handled nor counted as a dead letter, this loop runs until the test times out.
      while (tallyOf(receiver, sender).handled + dead < number) {
        await ask(receiver, 'report')
        ;({ number, dead } = await ask(sender, 'report'))
      }
      const tally = tallyOf(receiver, sender)
      expect(tally, replay).toMatchObject({ twice: 0, damaged: 0 })
      expect(tally.gaps, replay).toBeLessThanOrEqual(kills)
      // If the thread is killed between recording a message and calling `begun`, that message counts as both handled and dead.
      const both = tally.handled + dead - number
      expect(both, `${tally.handled} handled, ${dead} dead, ${number} sent; ${replay}`).toBeGreaterThanOrEqual(0)
      expect(both, replay).toBeLessThanOrEqual(kills)
      expect(tally.handled).toBeGreaterThan(0)
    }
  })
})

describe('a sender that is killed repeatedly', () => {
  it('leaves only complete messages, without gaps, and its successor reuses the lane', async () => {
    const random = seededNumbers(SEED + 1)
    const receiver = await host.place(PINNED)
    const sender = await host.place(PINNED)
    const to = addressOf(receiver)
    for (let kill = 0; kill < 4; kill++) {
      await ask(sender, 'start', to)
      await pause(random(60))
      await killAndReplace(sender)
    }
    await ask(sender, 'start', to)
    while ((await ask(sender, 'report')).number === 0) await pause(1)
    await ask(sender, 'stop')
    const { number } = await ask(sender, 'report')
    while (tallyOf(receiver, sender).last !== number - 1) await ask(receiver, 'report')
    expect(tallyOf(receiver, sender), replay).toMatchObject({ torn: 0, twice: 0, damaged: 0, gaps: 0 })
  })
})
