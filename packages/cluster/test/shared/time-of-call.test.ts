// What a process fetches from the owner applies to the time of the call, as on a plain log.

import type { Topic } from '@walrus-log/actors'
import { ForwardingHost } from '@walrus-log/actors/internal/log/host/remote/forwarding-host.js'
import { ServedTopic } from '@walrus-log/actors/internal/log/raw/served-topic.js'
import { WalrusError } from '@walrus-log/core'
import { afterEach, describe, expect, test, vi } from 'vitest'
import type { Sharer } from './one-host.js'
import { collect, delayAnswer, scene } from './two-processes.js'

type Batches = AsyncIterable<Iterable<{ value: unknown }>>

const STARTS: [string, (topic: Topic<string>) => Batches][] = [
  ['a read', (topic) => topic.read({ from: 'end', follow: true })],
  ['a read with positions', (topic) => topic.read({ from: 'end', follow: true, positions: [] })],
  [
    'a consumer',
    (topic) => {
      const consumer = topic.consumer('replies', { from: 'end' })
      return (async function* () {
        for (;;) yield await consumer.read({ wait: true })
      })()
    },
  ],
]

afterEach(() => void vi.restoreAllMocks())

/** Lets appends overtake the next request for the ends. */
function delayEnds({ main }: Sharer): void {
  const { ends } = ForwardingHost.prototype
  vi.spyOn(ForwardingHost.prototype, 'ends').mockImplementationOnce(function (this: ForwardingHost, ...args) {
    return new Promise<void>((done) => main.machine.after(500, done)).then(() => ends.apply(this, args))
  })
}

describe.each(STARTS)('%s from the end', (_, begin) => {
  test('gets what another process appends between the call and the first pull', async () => {
    const { orders, owner, host, run, until } = await scene()
    await owner.run(() => owner.orders.append('before'))
    const batches = await run(() => begin(orders))
    await host.pass(200)
    await owner.run(() => owner.orders.append('after'))
    const { values } = await run(() => collect(batches))
    await until(() => values.length > 0)
    expect(values).toEqual(['after'])
  })

  test.each([0, 1000])('gets an append that overtakes it, and is acknowledged %i ms later', async (lateMs) => {
    const { orders, owner, sharer, run, until } = await scene()
    await owner.run(() => owner.orders.append('before'))
    delayEnds(sharer)
    delayAnswer(owner.sharer, lateMs)
    const { values } = await run(() => {
      const batches = begin(orders)
      void orders.append('after')
      return collect(batches)
    })
    await until(() => values.length > 0)
    expect(values).toEqual(['after'])
  })
})

test('a read without follow ends where the topic ended at the call', async () => {
  const { orders, owner, run } = await scene()
  await owner.run(() => owner.orders.append('before'))
  const batches = await run(() => orders.read())
  await run(() => orders.append('after'))
  const { values, end } = await run(() => collect(batches))
  await run(() => end)
  expect(values).toEqual(['before'])
})

describe.each([true, false])('a read that an append overtakes, with a direct connection: %s', (isDirect) => {
  /** `disturb` decides what becomes of the append. Returns what was read, whether the append was still pending then, and whether the read waited for it. */
  async function overtakenRead(isEndKnown: boolean, disturb: (owner: Sharer) => void) {
    const { orders, owner, sharer, host, run, done } = await scene({ isDirect })
    await run(() => orders.append('own'))
    if (!isEndKnown) await owner.run(() => owner.orders.append('foreign'))
    await host.pass(500)
    delayEnds(sharer)
    disturb(owner.sharer)
    let isPending = true
    const onSettled = () => (isPending = false)
    const { machine } = sharer.forwarder
    const startMs = machine.nowMs()
    const { values, end } = await run(() => {
      const batches = orders.read()
      orders.append('after').then(onSettled, onSettled)
      return collect(batches)
    })
    expect(await done(end)).toBeUndefined()
    return { values, isPending, hasWaited: machine.nowMs() - startMs >= 2000 }
  }

  test.each([0, 1000])('leaves it out, if it is acknowledged %i ms later', async (lateMs) => {
    const { values } = await overtakenRead(true, (owner) => delayAnswer(owner, lateMs))
    expect(values).toEqual(['own'])
  })

  test('does not wait for it in a stalled partition', async () => {
    const stall = () => vi.spyOn(ServedTopic.prototype, 'append').mockImplementation(() => {})
    expect(await overtakenRead(true, stall)).toEqual({ values: ['own'], isPending: true, hasWaited: false })
  })

  test('does not wait for its timeout if another process has appended meanwhile', async () => {
    const stall = () => vi.spyOn(ServedTopic.prototype, 'append').mockImplementation(() => {})
    expect(await overtakenRead(false, stall)).toMatchObject({ values: ['own', 'foreign'], isPending: true })
  })

  test.each([0, 1000])('does not wait for room in a buffer that refuses it after %i ms', async (lateMs) => {
    const refuse = ({ forwarder }: Sharer) =>
      vi.spyOn(ServedTopic.prototype, 'append').mockImplementation((_batch, _settle, fail) => {
        forwarder.machine.after(lateMs, () => fail(new WalrusError('TOPIC_FULL', 'the buffer is full')))
      })
    const { hasWaited, ...read } = await overtakenRead(false, refuse)
    expect(read).toEqual({ values: ['own', 'foreign'], isPending: true })
    if (lateMs === 0) expect(hasWaited).toBe(false)
  })
})

test('acknowledgements report a durability that another process has made stricter', async () => {
  const { walrus, owner, host, run } = await scene()
  const topic = await run(() => walrus.topic('metrics', { codec: 'utf8', durability: 'os' }))
  const producer = await run(() => topic.producer())
  const acks = () => run(() => Promise.all([topic.append('a'), producer.append('b')]))
  expect(await acks()).toMatchObject([{ durability: 'os' }, { durability: 'os' }])
  await owner.run(async () => (await owner.walrus.topic('metrics')).alter({ durability: 'disk' }))
  await host.pass(100)
  expect(await acks()).toMatchObject([{ durability: 'disk' }, { durability: 'disk' }])
})
