import { expect, test } from 'vitest'
import { type DeadLetter, WalrusError, withTestKit } from '#actors/index.js'
import { readAll, temporaryDirectory } from '../log/fixture.js'
import { collectWarnings, fill, inject, numbers, openShop, sortedValuesOf, untilHit } from '../transaction/support.js'

test.each(['each', 'transform'] as const)('in %s, a full disk postpones a record, and costs no attempt', (method) =>
  withTestKit(async (kit) => {
    const warnings = collectWarnings()
    const topic = await kit.walrus.topic<string>('t', { codec: 'utf8' })
    for (const value of ['a1', 'a2', 'b1', 'c1']) await topic.append(value, { key: value[0] })
    const freedMs = Date.now() + 3_600_000
    const handled: string[] = []
    let calls = 0
    const handle = ({ value }: { value: string }, { attempt }: { attempt: number }): void => {
      calls++
      if (value === 'c1') throw Object.assign(new Error('its own disk is full'), { code: 'ENOSPC' })
      if (value === 'a1' && Date.now() < freedMs) throw new Error('no', { cause: new WalrusError('DISK_FULL', 'full') })
      handled.push(`${value}#${attempt}`)
    }
    const run = topic.consumer('g', { follow: false })[method](handle, { deadLetters: 'dead' })
    await kit.until(run, 3_610_001)
    expect(handled).toEqual(['b1#1', 'a1#1', 'a2#1'])
    expect(calls).toBeLessThan(400)
    expect(await readAll(await kit.walrus.topic('dead'))).toMatchObject([{ value: 'c1' }])
    expect(warnings).toEqual([expect.stringContaining('group "g" of t waits for room')])
  }),
)

test('a dead letter waits for room without another call, while other records continue', async () => {
  collectWarnings()
  const directory = temporaryDirectory()
  const { walrus, orders } = await openShop(directory)
  const dead = await walrus.topic<number>('dead', { codec: 'json' })
  await fill(walrus, 'orders', 10, 2)
  inject(directory, { topic: 'dead', call: 'write', action: 'ENOSPC' })
  const calls: number[] = []
  const handle = ({ value }: { value: number }): void => {
    calls.push(value)
    if (value === 1) throw new Error('bad')
  }
  const run = orders.consumer('g', { follow: false }).each(handle, { deadLetters: 'dead' })
  await untilHit(directory)
  await expect.poll(() => calls).toHaveLength(10)
  inject(directory)
  await run
  expect([calls.sort(), await sortedValuesOf(dead)]).toEqual([numbers(10), [1]])
  const [{ headers }] = await readAll(dead)
  expect(headers!['walrus-dead-letter'] as DeadLetter).toMatchObject({ attempts: 1, error: 'Error: bad' })
})

test('a record that is postponed for room is in flight, and can be retried or given up', () =>
  withTestKit(async (kit) => {
    collectWarnings()
    const topic = await kit.walrus.topic<string>('t', { codec: 'utf8' })
    await topic.append('huge')
    let calls = 0
    const handle = (): never => {
      throw new WalrusError('DISK_FULL', `full at call ${++calls}`)
    }
    const run = topic.consumer('g', { follow: false }).each(handle, { deadLetters: 'dead' })
    await kit.advance(100)
    const error = expect.stringContaining('full at call 1')
    expect(await topic.inFlight('g')).toMatchObject([{ offset: 0, state: 'retrying', attempt: 0, error }])
    expect(await topic.retryNow('g', { partition: 0, offset: 0 })).toBe(true)
    await kit.advance(100)
    expect(await topic.failNow('g', { partition: 0, offset: 0 })).toBe(true)
    await kit.until(run)
    expect([calls, await readAll(await kit.walrus.topic('dead'))]).toMatchObject([2, [{ value: 'huge' }]])
  }))
