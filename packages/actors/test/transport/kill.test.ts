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

/** What a receiving thread has noted of a sending one, in words. */
interface Tally {
  life: number
  last: number
  handled: number
  /** A new life of the sender did not begin with its first message. */
  torn: number
  twice: number
  damaged: number
  /** Messages before which some were missing. */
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

/** Kills a thread, and resolves when another one takes messages in its place. */
async function killAndReplace(thread: number): Promise<void> {
  const known = kernel.ended.length
  host.kill(thread)
  while (kernel.ended.length === known) await pause(1)
  await host.replace(thread)
}

const ask = (thread: number, method: string, ...args: unknown[]) =>
  kernel.ask(addressOf(thread), method, ...args) as Promise<{ number: number; dead: number; isWaiting: boolean }>

describe('a receiver that is killed again and again', () => {
  it.each([
    { name: 'evented', options: PINNED },
    { name: 'blocking', options: BLOCKING },
  ])('$name: each message is handled or counted as dead, in order, none twice', async ({ options }) => {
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
      // A message that is neither handled nor counted as dead makes this wait until the test's time limit.
      while (tallyOf(receiver, sender).handled + dead < number) {
        await ask(receiver, 'report')
        ;({ number, dead } = await ask(sender, 'report'))
      }
      const tally = tallyOf(receiver, sender)
      expect(tally, replay).toMatchObject({ twice: 0, damaged: 0 })
      expect(tally.gaps, replay).toBeLessThanOrEqual(kills)
      // A thread that is killed between its note and its word that it has begun leaves one that is both.
      const both = tally.handled + dead - number
      expect(both, `${tally.handled} handled, ${dead} dead, ${number} sent; ${replay}`).toBeGreaterThanOrEqual(0)
      expect(both, replay).toBeLessThanOrEqual(kills)
      expect(tally.handled).toBeGreaterThan(0)
    }
  })
})

describe('a sender that is killed again and again', () => {
  it('leaves whole messages, without a gap, and its successor goes on with the same lane', async () => {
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
