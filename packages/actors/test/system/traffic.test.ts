import { setEnvironmentData } from 'node:worker_threads'
import { expect, test } from 'vitest'
import type { ActorRef, ActorSystem } from '#actors/index.js'
import { SEED } from '../support/seeded.js'
import { COUNTERS, SENDERS } from '../workers/actor-counting.js'
import { seededNumbers } from '../workers/seeded.js'
import { actorUrl, startSystem } from './fixture.js'

/** `WALRUS_TEST_MESSAGES=5000000 npx vitest run <file>` sets the number of messages. */
const MESSAGES = Number(process.env['WALRUS_TEST_MESSAGES'] ?? 150_000)
const SHARED = 24
const PINNED = 3
const ACTORS = SHARED + PINNED
/** The number of messages between kills. */
const KILL_EVERY = Math.max(Math.floor(MESSAGES / 40), 1)

type CountingModule = typeof import('../workers/actor-counting.js')
interface Counting {
  count(sender: number, number: number, end?: 'throw' | 'exit'): void
}

function spawnCounting(system: ActorSystem, index: number): Promise<ActorRef<Counting>> {
  return system.spawn<CountingModule>(actorUrl('counting'), {
    args: { index },
    placement: index < SHARED ? 'shared' : 'pinned',
    mailbox: { bytesMax: 16_384 },
    supervision: { restartsMax: 1_000_000, pauseMs: 1, pauseMsMax: 2 },
  })
}

/** Actors throw, are killed and respawned, or exit their thread and are restarted in a new one. */
test('while dozens of actors die at random, each message is handled once and in order, or becomes a dead letter', async () => {
  const memory = new SharedArrayBuffer(ACTORS * SENDERS * COUNTERS * 4)
  const counters = new Int32Array(memory)
  for (let at = 1; at < counters.length; at += COUNTERS) counters[at] = -1
  setEnvironmentData('walrus-test-counters', memory as never)
  const { system } = await startSystem({ sharedThreadsMax: 2 })
  console.log(`WALRUS_TEST_SEED=${SEED} WALRUS_TEST_MESSAGES=${MESSAGES}`)
  const refs = await Promise.all(Array.from({ length: ACTORS }, (_none, index) => spawnCounting(system, index)))
  const numbers = Array.from({ length: ACTORS * SENDERS }, () => 0)
  const random = seededNumbers(SEED)
  let sent = 0
  let deaths = 0
  const killed = new Set<ActorRef<Counting>>()

  async function tell(sender: number, index: number, end?: 'throw' | 'exit'): Promise<void> {
    const to = index * SENDERS + sender
    const number = numbers[to]++
    while (!refs[index].tell.with({ onFull: 'drop' }).count(sender, number, end)) await refs[index].ready()
    sent++
  }

  async function send(sender: number): Promise<void> {
    for (let turn = 0; turn < MESSAGES / SENDERS; turn++) {
      await tell(sender, random(ACTORS))
      if (sent % KILL_EVERY === 0) await kill(sender, random(ACTORS))
      // Yield to the other senders and to the event loop.
      if (turn % 256 === 0) await new Promise((resolve) => setImmediate(resolve))
    }
  }

  async function kill(sender: number, index: number): Promise<void> {
    deaths++
    const ref = refs[index]
    if (random(2) === 0) return tell(sender, index, index < SHARED ? 'throw' : 'exit')
    // Another sender is already replacing this actor. Two replacements would handle messages concurrently.
    if (killed.has(ref)) return
    killed.add(ref)
    await system.kill(ref)
    refs[index] = await spawnCounting(system, index)
  }

  function seen(): { handled: number; disordered: number } {
    let handled = 0
    let disordered = 0
    for (let at = 0; at < counters.length; at += COUNTERS) {
      handled += counters[at]
      disordered += counters[at + 2]
    }
    return { handled, disordered }
  }

  await Promise.all(Array.from({ length: SENDERS }, (_none, sender) => send(sender)))
  for (;;) {
    const { handled } = seen()
    const { undelivered } = await system.inspect()
    expect(handled + undelivered.total).toBeLessThanOrEqual(sent)
    if (handled + undelivered.total === sent) break
  }
  const { handled, disordered } = seen()
  expect(disordered).toBe(0)
  expect(deaths).toBeGreaterThan(20)
  expect(handled).toBeGreaterThan(0)
})
