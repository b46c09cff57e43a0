import { once } from 'node:events'
import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, test } from 'vitest'
import { timesOf } from '../../../core/test/support/stride.js'
import { runProcess, startProcess, TestThread, temporaryDirectory } from '../log/fixture.js'
import { fill, inject, numbers, openShop, sortedValuesOf, type TopicFault } from './support.js'

/** A closed log with `count` orders. */
async function closedShop(count = 0, directory = temporaryDirectory()): Promise<string> {
  const { walrus } = await openShop(directory)
  await fill(walrus, 'orders', count, 2)
  await walrus.close()
  return directory
}

/** Reverts every segment and write-ahead log to its content at its last sync. */
function losePower(directory: string): void {
  for (const name of fs.readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    if (!name.startsWith('default') || !/\.log$|\.wal./.test(name)) continue
    const synced = path.join(directory, 'synced', encodeURIComponent(name))
    if (fs.existsSync(synced)) fs.copyFileSync(synced, path.join(directory, name))
    else if (name.endsWith('.log')) fs.truncateSync(path.join(directory, name))
  }
}

describe('a process that runs transactions and a stage', () => {
  const steps = ['__walrus_staged', '__cursors', 'orders', 'invoices', 'audit'].flatMap((topic) =>
    (['write', 'after write'] as const).map((call) => ({ topic, call })),
  )

  test('is exact after it is killed or loses power at each step of a commit', async () => {
    const directory = temporaryDirectory()
    fs.mkdirSync(path.join(directory, 'synced'))
    await closedShop(0, directory)
    let acknowledged = 0
    for (const round of numbers(timesOf(steps.length, 20 * steps.length))) {
      inject(directory, { ...steps[round % steps.length], action: 'kill', at: 3 + (round % 7) })
      const child = startProcess('transactions', { directory, program: 'shop' })
      child.on('message', (count: number) => {
        acknowledged = count
      })
      expect(await once(child, 'close')).toEqual([null, 'SIGKILL'])
      inject(directory)
      if (round % 3 > 0) losePower(directory)
      // Let the next process do the recovery, in which it may be killed.
      if (round % 4 === 0) continue
      const { walrus, orders, outputs } = await openShop(directory)
      const [placed, billed] = [await sortedValuesOf(orders), await outputs()]
      expect([placed, placed.length % 2]).toEqual([numbers(placed.length), 0])
      expect(placed.length).toBeGreaterThanOrEqual(acknowledged)
      expect(billed.length + ((await orders.groups())[0]?.lag ?? placed.length)).toBe(placed.length)
      await walrus.close()
    }
    const { orders, bill, outputs } = await openShop(directory)
    await bill()
    expect(await outputs()).toEqual(await sortedValuesOf(orders))
    expect(acknowledged).toBeGreaterThan(0)
  })

  test('writes one dead letter for a record that kills it, and the output of the others once', async () => {
    const directory = await closedShop(9)
    let crashes = 0
    while ((await runProcess('transactions', { directory, program: 'poisoned' })).code !== 0)
      expect(++crashes).toBeLessThan(3 * 5)
    const { walrus, outputs } = await openShop(directory)
    expect([await outputs(), await sortedValuesOf(await walrus.topic<number>('dead'))]).toEqual([
      [0, 1, 4, 5, 6, 8],
      [2, 3, 7],
    ])
  })
})

describe('a process that does not close its log', () => {
  const FAILS_TWICE: TopicFault = { topic: 'invoices', call: 'write', action: 'EIO', times: 2 }

  test.each([
    ['awaited', ['committed']],
    ['unawaited', []],
    ['billed', ['committed']],
  ])('exits by itself, but only after its transaction is applied (%s)', async (program, messages) => {
    const directory = await closedShop(1)
    inject(directory, FAILS_TWICE)
    expect(await runProcess('transactions', { directory, program })).toEqual({ messages, code: 0 })
    expect(await (await openShop(directory, { readOnly: true })).outputs()).toEqual([0])
  })

  test('exits although a target keeps failing, and the next process completes the transaction', async () => {
    const directory = await closedShop()
    inject(directory, { topic: 'invoices', call: 'write', action: 'ENOSPC' })
    const run = () => runProcess('transactions', { directory, program: 'awaited' }, ['--no-warnings'])
    expect(await run()).toEqual({ messages: ['UNKNOWN_OUTCOME'], code: 0 })
    inject(directory, FAILS_TWICE)
    expect(await run()).toEqual({ messages: ['committed'], code: 0 })
    expect(await (await openShop(directory, { readOnly: true })).outputs()).toEqual([0, 0])
  })
})

test('a stage is exact when its worker threads are terminated', async () => {
  const { walrus, bill, outputs } = await openShop(temporaryDirectory())
  await fill(walrus, 'orders', 3000, 2)
  for (const _round of numbers(timesOf(2, 10))) {
    const thread = new TestThread('transactions', { handle: walrus.handle(), program: 'stage' })
    await thread.next()
    await thread.worker.terminate()
  }
  await bill(500)
  expect(await outputs()).toEqual(numbers(3000))
})
