// The relays of an owner or a node, on virtual time. `actors/log/forward/protocol/relay.ts` describes the protocol.

import assert from 'node:assert/strict'
import { setImmediate as settle } from 'node:timers/promises'
import type { Parcel, RelayReply } from '@walrus-log/actors/internal/log/forward/protocol/relay.js'
import { describe, expect, test } from 'vitest'
import { RELAY_BYTES_MAX } from '#cluster/relay/mailbox.js'
import { Relays } from '#cluster/relay/relays.js'
import { runSeeds } from '../../../core/test/simulation/run-seeds.js'
import { below, randomOf } from '../../../core/test/support/random.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'

const MIB = 1024 * 1024
const EPOCH = 7
const text = (words: string): Uint8Array => Buffer.from(words)

/** The caller's end of a session. */
class Caller {
  readonly replies: RelayReply[] = []
  sequence = 1
  /** The requests that wait for their replies. */
  polls = 0

  constructor(
    readonly relays: Relays,
    readonly partition: string,
    readonly id: number,
  ) {}

  get isOver(): boolean {
    return this.replies.includes(null)
  }

  get parcels(): Parcel[] {
    return this.replies.flatMap((reply) => reply?.[1] ?? [])
  }

  get mail(): string[] {
    return this.parcels.map(([, bytes]) => Buffer.from(bytes!).toString())
  }

  call(op: string, ...rest: unknown[]): Promise<void> {
    this.polls++
    void Promise.resolve(this.relays.call(this.partition, [op, this.id, ...rest])).then((reply) => {
      this.polls--
      this.replies.push(reply)
    })
    return settle()
  }

  send(bytes: Uint8Array | null = null, op = 'send'): Promise<void> {
    return this.call(op, this.sequence++, bytes)
  }

  serve(parcels: Parcel[] = [], answersEnd = EPOCH + 1): Promise<void> {
    return this.call('serve', this.sequence++, parcels, EPOCH, answersEnd)
  }
}

/** A node's relays make `checks`, and an owner's do not. */
function scene({ isNode = false } = {}) {
  const clock = new VirtualClock()
  const checks: { pass(): void; fail(): void }[] = []
  const confirm = () => new Promise<void>((pass, fail) => checks.push({ pass, fail }))
  const relays = new Relays(clock, isNode ? confirm : undefined)
  let ids = 0
  const caller = (partition = 'p') => new Caller(relays, partition, ++ids)
  async function offer(partition?: string): Promise<Caller> {
    const shard = caller(partition)
    await shard.call('offer')
    checks.pop()?.pass()
    await settle()
    return shard
  }
  async function serve(partition?: string): Promise<Caller> {
    const shard = await offer(partition)
    await shard.serve()
    return shard
  }
  async function join(partition?: string): Promise<Caller> {
    const sender = caller(partition)
    await sender.call('join')
    return sender
  }
  /** Lets time pass while the callers keep polling. */
  async function keep(seconds: number, shard: Caller, ...senders: Caller[]): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      if (shard.polls === 0) await shard.serve()
      for (const sender of senders) if (sender.polls === 0) await sender.send()
      await clock.pass(1000)
    }
  }
  return { clock, checks, relays, caller, offer, serve, join, keep }
}

describe('sessions', () => {
  test('a message reaches the shard, and its answer only the sender', async () => {
    const { serve, join } = scene()
    const [shard, sender, other] = [await serve(), await join(), await join()]
    expect(sender.replies).toEqual([[0, [], EPOCH, EPOCH + 1]])
    await other.send()
    await sender.send(text('ask'))
    expect(shard.parcels).toEqual([[sender.id, new Uint8Array(text('ask'))]])
    await shard.serve([[sender.id, text('answer')]], 20)
    expect(sender.replies[1]).toMatchObject([1, [[sender.id, expect.anything()]], EPOCH, 20])
    expect([sender.mail, other.mail]).toEqual([['answer'], []])
  })

  test('the bytes of a request may be reused after the call', async () => {
    const { serve, join } = scene()
    const [shard, sender] = [await serve(), await join()]
    const [message, answer] = [text('ask'), text('answer')]
    await Promise.all([sender.send(message), message.fill(0), shard.serve([[sender.id, answer]]), answer.fill(0)])
    expect([shard.mail, sender.mail]).toEqual([['ask'], ['answer']])
  })

  test('a sender cannot join without a shard, and waits for one that has offered itself', async () => {
    const { offer, join } = scene()
    expect((await join()).replies).toEqual([null])
    const [shard, sender] = [await offer(), await join()]
    expect(sender.replies).toEqual([])
    await shard.serve()
    expect(sender.replies).toEqual([[0, [], EPOCH, EPOCH + 1]])
  })

  test('a fence ends the sessions and the offer of its partition, and no others', async () => {
    const { relays, offer, serve, join } = scene()
    const [shard, sender, next, other] = [await serve(), await join(), await offer(), await serve('q')]
    await sender.send()
    relays.fence('p')
    await shard.serve([[sender.id, text('stale')]])
    await next.serve()
    expect([shard, sender, next, other, await join()].map(({ isOver }) => isOver)).toEqual([
      true,
      true,
      true,
      false,
      true,
    ])
    expect(sender.mail).toEqual([])
  })

  test("a later shard ends the earlier one's session and those of its senders", async () => {
    const { serve, join } = scene()
    const [shard, sender] = [await serve(), await join()]
    await sender.send()
    const next = await serve()
    expect([shard.isOver, sender.isOver, next.isOver]).toEqual([true, true, false])
    await shard.call('resign')
    expect((await join()).isOver).toBe(false)
  })

  test("a gap in a sender's requests ends its session, and delivers nothing", async () => {
    const { serve, join } = scene()
    const [shard, sender] = [await serve(), await join()]
    sender.sequence++
    await sender.send(text('second'))
    expect([sender.isOver, shard.isOver, shard.mail]).toEqual([true, false, []])
  })

  test("a gap in the shard's requests ends all sessions, and delivers nothing", async () => {
    const { serve, join } = scene()
    const [shard, sender] = [await serve(), await join()]
    await sender.send()
    shard.sequence++
    await shard.serve([[sender.id, text('second')]])
    expect([shard.isOver, sender.isOver, sender.mail]).toEqual([true, true, []])
  })

  test('a sender that leaves delivers its last mail, and a shard can dismiss a sender', async () => {
    const { serve, join } = scene()
    const [shard, leaving, dismissed] = [await serve(), await join(), await join()]
    await leaving.send(text('last'), 'leave')
    await dismissed.send()
    await shard.serve([[dismissed.id, null]])
    expect([shard.mail, leaving.isOver, dismissed.isOver]).toEqual([['last'], true, true])
  })

  test('a shard that stops polling is dropped with its senders, and a silent sender alone', async () => {
    const { clock, serve, join, keep } = scene()
    const [shard, sender, silent] = [await serve(), await join(), await join()]
    await keep(60, shard, sender)
    await silent.send()
    expect([shard.isOver, sender.isOver, silent.isOver]).toEqual([false, false, true])
    // A sender takes three silent seconds for a failure.
    expect(sender.replies.length).toBeGreaterThanOrEqual(60)
    await clock.pass(3000)
    await sender.send()
    expect(sender.isOver).toBe(true)
  })

  test.each([
    [null],
    [[]],
    [['steal', 1]],
    [['join', -1]],
    [['join', 0.5]],
    [['send', 1, 1]],
    [['send', 1, 1, 'text']],
    [['leave', 1, '1', null]],
    [['serve', 1, 1, null, 0, 0]],
    [['serve', 1, 1, [[1]], 0, 0]],
    [['serve', 1, 1, [null], 0, 0]],
    [['serve', 1, 1, [], Number.NaN, 0]],
  ])('%j is refused', (request) => {
    expect(() => scene().relays.call('p', request)).toThrow(/INVALID_ARGUMENT/)
  })
})

describe('a relay that has to check', () => {
  async function checking() {
    const parts = scene({ isNode: true })
    const [shard, sender] = [await parts.serve(), await parts.join()]
    await sender.send()
    return { ...parts, shard, sender }
  }

  test('passes a proven answer on at once', async () => {
    const { checks, shard, sender } = await checking()
    await shard.serve([[sender.id, text('written'), true]])
    expect([sender.mail, checks]).toEqual([['written'], []])
  })

  test("releases answers in order, and reports the answers' end only with them", async () => {
    const { clock, checks, shard, sender } = await checking()
    await shard.serve([[sender.id, text('first')]], 10)
    await shard.serve([[sender.id, text('second'), true]], 11)
    await shard.serve([[sender.id, text('third')]], 12)
    checks[1].pass()
    await clock.pass(1000)
    expect(sender.replies.at(-1)).toEqual([1, [], EPOCH, EPOCH + 1])
    checks[0].pass()
    await settle()
    await sender.send()
    expect(sender.mail).toEqual(['first', 'second', 'third'])
    expect(sender.replies.at(-1)![3]).toBe(12)
  })

  test('does not release an answer by the check of an earlier one', async () => {
    const { checks, shard, sender } = await checking()
    await shard.serve([[sender.id, text('first')]])
    await shard.serve([[sender.id, text('second')]])
    checks[0].pass()
    await settle()
    await sender.send()
    expect(sender.mail).toEqual(['first'])
  })

  test.each(['fails', 'hangs', 'passes after a fence'])('drops the answer if the check %s', async (how) => {
    const { relays, checks, shard, sender, keep } = await checking()
    await shard.serve([[sender.id, text('stale')]])
    if (how === 'fails') checks[0].fail()
    if (how === 'hangs') await keep(4, shard, sender)
    else if (how !== 'fails') relays.fence('p')
    checks[0].pass()
    await settle()
    expect([sender.isOver, sender.mail, relays.usage.bytes]).toEqual([true, [], 0])
  })

  test('refuses an offer if the check fails', async () => {
    const { caller, checks } = scene({ isNode: true })
    const shard = caller()
    await shard.call('offer')
    checks[0].fail()
    await settle()
    expect(shard.replies).toEqual([null])
  })
})

describe('bounds', () => {
  const large = new Uint8Array(MIB)

  test('the mail for a shard that takes none ends at 8 MiB, with the session of its sender', async () => {
    const { relays, serve, join } = scene()
    const [shard, sender] = [await serve(), await join()]
    for (let count = 0; count < 10; count++) await sender.send(large)
    expect([sender.isOver, shard.isOver]).toEqual([true, false])
    expect(relays.usage.bytes).toBeLessThan(8 * MIB)
  })

  test('the mail for a sender that takes none ends at 8 MiB, and is freed', async () => {
    const { relays, serve, join } = scene()
    const [shard, sender] = [await serve(), await join()]
    for (let count = 0; count < 8; count++) await shard.serve([[sender.id, large]])
    await sender.send()
    expect([sender.isOver, shard.isOver]).toEqual([true, false])
    expect(relays.usage.bytes).toBeLessThan(MIB)
  })

  test('empty messages count too', async () => {
    const { relays, serve, join } = scene()
    const [, sender] = [await serve(), await join()]
    const empty = new Uint8Array(0)
    let count = 1
    while (count < 100_000 && relays.call('p', ['send', sender.id, count, empty]) !== null) count++
    expect(count).toBeLessThan(100_000)
  })

  test('all partitions share one limit', async () => {
    const { relays, serve, join } = scene()
    let sender!: Caller
    for (let partition = 0; partition < 11; partition++) {
      await serve(`${partition}`)
      sender = await join(`${partition}`)
      for (let count = 0; count < 7; count++) await sender.send(large)
    }
    expect(sender.isOver).toBe(true)
    expect(relays.usage.bytes).toBeLessThanOrEqual(RELAY_BYTES_MAX)
  })

  test('sessions count against it', async () => {
    const { relays, serve, join, offer } = scene()
    await serve()
    for (let id = 100; id < 100_000; id++) void relays.call('p', ['join', id])
    expect([(await join()).isOver, (await offer('q')).isOver]).toEqual([true, true])
    expect(relays.usage.bytes).toBeLessThan(RELAY_BYTES_MAX + 4096)
  })

  test('held answers count against it', async () => {
    const { relays, serve, join } = scene({ isNode: true })
    const [shard, sender] = [await serve(), await join()]
    for (let count = 0; count < 65; count++) {
      await shard.serve([[sender.id, large]])
      expect(relays.usage.bytes).toBeLessThanOrEqual(RELAY_BYTES_MAX)
    }
    expect([shard.isOver, relays.usage.bytes]).toEqual([true, 0])
  })

  test('only three small requests of a session wait', async () => {
    const { serve, join } = scene()
    const [, sender] = [await serve(), await join()]
    await sender.send(large)
    expect(sender.polls).toBe(0)
    for (let count = 0; count < 10; count++) await sender.send()
    expect(sender.polls).toBe(3)
  })
})

test('after any requests, mail is in order and without gaps, and no byte, request or timer is left', async () => {
  const { failed, counts } = await runSeeds({ from: 0, seeds: 100, only: 'relay/relays' }, async (seed, counts) => {
    const random = randomOf(seed)
    const { clock, checks, relays, caller } = scene({ isNode: seed % 2 === 0 })
    const [shards, senders]: Caller[][] = [[], []]
    const recent = (callers: Caller[]): Caller | undefined => callers.at(-1 - Math.floor(3 * random() ** 2))
    const numbers = new Map<string, number>()
    /** Numbers the mail from one caller to another. */
    const next = (from: Caller, to = 0): Uint8Array => {
      const number = numbers.get(`${from.id} ${to}`) ?? 0
      numbers.set(`${from.id} ${to}`, number + 1)
      return text(`${number}`)
    }
    const begin = (callers: Caller[], op: string) => {
      callers.push(caller(random() < 0.9 ? 'p' : 'q'))
      return callers.at(-1)!.call(op)
    }
    const answer = (shard: Caller, sender = recent(senders)): Parcel[] =>
      sender === undefined ? [] : [[sender.id, random() < 0.05 ? null : next(shard, sender.id), random() < 0.5]]
    const steps: [weight: number, step: (shard?: Caller, sender?: Caller) => unknown][] = [
      [2, () => begin(shards, 'offer')],
      [6, () => begin(senders, 'join')],
      [20, (shard) => shard?.serve(answer(shard))],
      [20, (_, sender) => sender?.send(next(sender), random() < 0.05 ? 'leave' : 'send')],
      [12, () => checks.splice(below(random, checks.length), 1)[0]?.[random() < 0.05 ? 'fail' : 'pass']()],
      [3, () => clock.advance(1500 * random())],
      // The requests are lost.
      [1, (shard) => shard && answer(shard) && shard.sequence++],
      [1, (_, sender) => sender && next(sender) && sender.sequence++],
      [1, (shard) => (random() < 0.5 ? shard?.call('resign') : relays.fence('p'))],
    ]
    const deck = steps.flatMap(([weight, step]) => Array(weight).fill(step))
    for (let count = 0; count < 150; count++) {
      await deck[below(random, deck.length)](recent(shards), recent(senders))
      assert(relays.usage.bytes >= 0, 'the usage is negative')
    }
    if (seed % 4 < 2) relays.close()
    else clock.advance(30_000)
    for (const { pass } of checks) pass()
    await settle()
    assert.deepEqual([relays.usage.bytes, clock.pending], [0, 0])
    for (const { polls, parcels, mail } of [...shards, ...senders]) {
      assert.equal(polls, 0, 'a request has no reply')
      for (const [at, [sender]] of parcels.entries())
        assert.equal(Number(mail[at]), parcels.slice(0, at).filter(([other]) => other === sender).length)
      counts.actions += mail.length
    }
  })
  expect(failed).toEqual([])
  expect(counts.actions).toBeGreaterThan(0)
})
