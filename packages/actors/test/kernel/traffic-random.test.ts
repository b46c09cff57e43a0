import { expect, it } from 'vitest'
import { defineActor } from '#actors/system/kernel/define-actor.js'
import type { Kernel } from '#actors/system/kernel/kernel.js'
import type { ActorRef } from '#actors/system/kernel/ref.js'
import { seededRandom } from '#actors/testkit/random.js'
import { TestSystem } from '#actors/testkit/test-system.js'
import { SEED } from '../support/seeded.js'

interface Receiver {
  take(sender: number, number: number, body: string): void
  slow(sender: number, number: number, body: string): Promise<void>
  fail(sender: number, number: number, body: string): void
}

const RECEIVERS = 8
const SENDERS = 3

/** The messages that each receiver has handled, by sender. */
class Ledger {
  readonly got = new Map<string, number[]>()
  count = 0

  note(receiver: string, sender: number, number: number): void {
    const key = `${sender} to ${receiver}`
    const numbers = this.got.get(key) ?? []
    numbers.push(number)
    this.got.set(key, numbers)
    this.count++
  }
}

it('every message is handled once and in order, or counted as a dead letter, while actors and threads die', async () => {
  for (let run = 0; run < 60; run++) {
    const seed = SEED + run
    const random = seededRandom(seed)
    const below = (count: number) => Math.floor(random() * count)
    const ledger = new Ledger()
    const system = new TestSystem({ threads: 4, seed, laneBytes: 2_000 })
    const kernels = new Set<Kernel>()
    const receiver = defineActor<Receiver, string>(({ args: name }) => ({
      take: (sender, number) => ledger.note(name, sender, number),
      async slow(sender, number) {
        ledger.note(name, sender, number)
        await Promise.resolve()
      },
      fail(sender, number) {
        ledger.note(name, sender, number)
        throw new Error('broken')
      },
    }))
    const url = system.define(receiver)
    const refs: ActorRef<Receiver>[] = []
    for (let index = 0; index < RECEIVERS; index++) {
      const options = { args: `r${index}`, mailbox: { bytesMax: 600 }, supervision: { pauseMs: 5, restartsMax: 3 } }
      if (index < 2) refs.push(system.spawn(receiver, options))
      else {
        const placed = { ...options, placement: 'shared' } as const
        refs.push((await system.until(system.kernel(0).spawn(url, placed as never))) as unknown as ActorRef<Receiver>)
      }
    }
    const sent = new Map<string, number>()
    let taken = 0
    const sender = defineActor<{ burst(count: number): void }, number>(({ args: me }) => ({
      burst(count) {
        for (; count > 0; count--) {
          const at = below(RECEIVERS)
          const method = (['take', 'take', 'take', 'slow', 'slow', 'fail'] as const)[below(6)]
          const number = sent.get(`${me} to r${at}`) ?? 0
          if (!refs[at].tell.with({ onFull: 'drop' })[method](me, number, 'x'.repeat(below(60)))) continue
          sent.set(`${me} to r${at}`, number + 1)
          taken++
        }
      },
    }))
    const senders = Array.from({ length: SENDERS }, (_, index) => system.spawn(sender, { args: index }))
    for (let rounds = 0; rounds < 80; rounds++) {
      for (const thread of [0, 1, 2, 3]) {
        try {
          kernels.add(system.kernel(thread))
        } catch {
          // The thread has died, and was not replaced.
        }
      }
      senders[below(SENDERS)].tell.burst(below(40))
      for (let steps = below(30); steps > 0; steps--) system.step()
      if (below(10) === 0) await system.advance(below(20))
      if (below(20) === 0) system.killThread(1 + below(3))
      if (below(40) === 0) void system.kernel(0).kill(refs[below(RECEIVERS)])
      if (below(40) === 0) void system.kernel(0).stop(refs[below(RECEIVERS)])
    }
    await system.advance(10_000)
    const what = `WALRUS_TEST_SEED=${seed}`
    for (const [pair, numbers] of ledger.got) {
      for (let index = 1; index < numbers.length; index++) {
        expect(numbers[index], `${what}: ${pair}`).toBeGreaterThan(numbers[index - 1])
      }
    }
    let dead = 0
    for (const kernel of kernels) dead += kernel.deadLetters.total
    expect(ledger.count + dead, what).toBe(taken)
    expect(ledger.count).toBeGreaterThan(0)
  }
})
