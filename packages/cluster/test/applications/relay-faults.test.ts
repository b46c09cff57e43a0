// Rare paths of the relay's two ends, on a simulated shared log.

import { defineJournaledActor, type Walrus } from '@walrus-log/actors'
import type { RelayReply, RelayRequest } from '@walrus-log/actors/internal/log/forward/protocol/relay.js'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Relays } from '#cluster/relay/relays.js'
import { scene } from '../shared/two-processes.js'

interface Counter {
  add(): number
  /** Waits for `gate`. */
  addLater(): number
  echo(value: unknown): unknown
  addTomorrow(): void
  /** Takes a subscription's record, and never finishes if its value is `hang`. */
  take(records: { value: string }[]): unknown
}

const taken: string[] = []
let gate: Promise<void>

const counter = defineJournaledActor<Counter, number, number>({
  initial: 0,
  apply: (count, step) => count + step,
  commands: (_context, { persist, remind }) => ({
    add: () => persist(1, (count) => count),
    async addLater() {
      await gate
      return persist(1, (count) => count)
    },
    echo: (value) => value,
    addTomorrow: () => void remind('add', { afterMs: 86_400_000 }).add(),
    take([{ value }]) {
      taken.push(value)
      return value === 'hang' ? new Promise(() => {}) : persist(1)
    },
  }),
})

const openCounters = (walrus: Walrus, threads = 1) =>
  walrus.entities(counter, { topic: 'counters', partitions: 1, threads })

test('after a crash, an entity has forgotten the answered calls that only set a reminder', async () => {
  const { host, owner, walrus, sharer, run } = await scene()
  const a = (await run(() => openCounters(walrus))).get('a')
  for (let call = 0; call < 50; call++) await run(() => a.ask.addTomorrow())
  await host.pass(50)
  host.kill(sharer)
  const remembered = await owner.run(async () => {
    const counters = await openCounters(owner.walrus)
    await counters.get('a').ask.echo(null)
    await counters.close()
    let done: unknown
    for await (const batch of (await owner.walrus.topic('counters.states')).read())
      for (const { keyText, headers } of batch) if (keyText === 'a') done = headers?.['done']
    return done
  })
  expect(remembered).toBeUndefined()
})

test('a malformed message is refused, and does not fail the shard', async () => {
  const { owner, walrus, run } = await scene()
  const a = (await run(() => openCounters(walrus))).get('a')
  const other = (await owner.run(() => openCounters(owner.walrus, 0))).get('a')
  await run(() => a.ask.add())
  const unprintable = [{ toString: null }, 0]
  const { request } = other as unknown as { request(...args: unknown[]): Promise<unknown> }
  const refused = await owner.run(() => request.call(other, 'take', [[]], unprintable, {}).catch((error) => error))
  expect(refused).toMatchObject({ code: 'INVALID_ARGUMENT' })
  expect(process.emitWarning).not.toHaveBeenCalled()
  expect(await run(() => a.ask.add())).toBe(2)
})

test('a message does not wait for an aborted one that the relay has lost', async () => {
  const { host, walrus, orders, run, begin, until } = await scene()
  const counters = await run(() => openCounters(walrus))
  await run(() => walrus.subscribe(orders, counters, { group: 'counting', method: 'take' }))
  await run(() => orders.append('first', { key: 'a' }))
  await until(() => taken.includes('first'))
  await host.pass(50)

  const { call } = Relays.prototype
  let endSession: (() => void) | undefined
  const spy = vi.spyOn(Relays.prototype, 'call').mockImplementation(function (this: Relays, partition, given) {
    const [op, , , mail] = given as RelayRequest
    if (op === 'join') return null
    if (op !== 'send' || mail === null) return call.call(this, partition, given)
    return new Promise<RelayReply>((resolve) => {
      endSession = () => resolve(null)
    })
  })
  onTestFinished(() => spy.mockRestore())
  const aborter = new AbortController()
  begin(() => counters.get('b').ask.with({ signal: aborter.signal }).add()).catch(() => {})
  await until(() => endSession !== undefined)
  await run(() => aborter.abort())
  host.owner!.forwarder.post(endSession!)
  await host.pass(50)

  // This record skips the inbox, so the next message is the first to be appended, but not the only open one.
  await run(() => orders.append('hang', { key: 'a' }))
  await until(() => taken.includes('hang'))
  expect(await run(() => counters.get('c').ask.add())).toBe(1)
})

test.each(['relay', 'inbox'])('tells that went through the %s before the disk filled up wait for room', async (way) => {
  const spy = vi.spyOn(Relays.prototype, 'call')
  onTestFinished(() => spy.mockRestore())
  if (way === 'inbox') spy.mockReturnValue(null)
  const { host, walrus, run, begin, done } = await scene()
  const a = (await run(() => openCounters(walrus))).get('a')
  await run(() => a.ask.add())
  let openGate!: () => void
  gate = new Promise((resolve) => {
    openGate = resolve
  })
  await run(() => [a.tell.addLater(), a.tell.addLater()])
  const delivered = begin(() => a.ask.addLater()).catch((error) => error)
  await host.pass(500)
  host.disk.rates.set('disk full', 1)
  await run(openGate)
  await host.pass(5000)
  // Its failed append makes the route send all open messages again.
  await run(() => a.ask.add().catch(() => {}))
  expect(await done(delivered)).toMatchObject({ code: 'UNKNOWN_OUTCOME', cause: { code: 'DISK_FULL' } })
  host.disk.rates.clear()
  await host.pass(20_000)
  expect(await run(() => a.ask.add())).toBe(4)
})

test('a tell whose first append finds the disk full waits for room, while an ask is refused', async () => {
  const spy = vi.spyOn(Relays.prototype, 'call').mockReturnValue(null)
  onTestFinished(() => spy.mockRestore())
  const { host, walrus, run } = await scene()
  const a = (await run(() => openCounters(walrus))).get('a')
  await run(() => a.ask.add())
  host.disk.rates.set('disk full', 1)
  // The first write cannot be undone either, so its outcome is unknown. Later ones are refused.
  await run(() => a.ask.echo(0).catch(() => {}))
  await host.pass(1000)
  await run(() => [a.tell.add(), a.tell.add()])
  await expect(run(() => a.ask.add())).rejects.toMatchObject({ code: 'DISK_FULL' })
  await host.pass(60_000)
  host.disk.rates.clear()
  await run(() => a.tell.add())
  expect(await run(() => a.ask.with({ timeoutMs: 20_000 }).add())).toBe(5)
})

test('if no process runs the entities, a timeout says so, and closing warns of the tell that still waits', async () => {
  const { walrus, run } = await scene()
  const a = (await run(() => openCounters(walrus, 0))).get('a')
  await run(() => a.tell.add())
  await expect(run(() => a.ask.with({ timeoutMs: 3000 }).add())).rejects.toThrow(
    /^ASK_TIMEOUT: .*; no process runs the entities of counters: start one$/,
  )
  await run(() => walrus.close())
  const warnings = vi.mocked(process.emitWarning).mock.calls.map(([warning]) => String(warning))
  expect(warnings).toEqual([expect.stringContaining('a tell to an entity of counters may be lost')])
})
