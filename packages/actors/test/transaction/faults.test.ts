import { beforeEach, describe, expect, test } from 'vitest'
import { openLog, readAll, temporaryDirectory } from '../log/fixture.js'
import {
  codeOf,
  collectWarnings,
  fill,
  inject,
  loseEnd,
  numbers,
  openShop,
  type TopicFault,
  untilHit,
  valuesOf,
  verify,
} from './support.js'

const [STAGED, CURSORS] = ['__walrus_staged', '__cursors']

let warnings: string[]
beforeEach(() => {
  warnings = collectWarnings()
})

describe('a failing disk', () => {
  const cases: [string, TopicFault['call'], TopicFault['action'], code: string, isCommitted: boolean][] = [
    [STAGED, 'write', 'ENOSPC', 'DISK_FULL', false],
    [STAGED, 'sync', 'EIO', 'SEGMENT_POISONED', false],
    [CURSORS, 'write', 'ENOSPC', 'UNKNOWN_OUTCOME', false],
    [CURSORS, 'sync', 'EIO', 'UNKNOWN_OUTCOME', false],
    ['invoices', 'write', 'ENOSPC', 'UNKNOWN_OUTCOME', true],
    ['invoices', 'sync', 'EIO', 'UNKNOWN_OUTCOME', true],
  ]

  test.each(cases)(
    'in %s (%s, %s) fails a transaction with %s, and the log continues',
    async (topic, call, action, code, isCommitted) => {
      const directory = temporaryDirectory()
      const { walrus, orders, commit, outputs } = await openShop(directory)
      await commit(0)
      inject(directory, { topic, call, action })
      expect(await codeOf(commit(1))).toBe(code)
      await orders.producer().append(7)
      if (topic !== CURSORS) expect(await orders.consumer('other').read({ wait: true })).toHaveLength(1)
      if (isCommitted) await walrus.transaction((tx) => tx.append(orders, 8))
      inject(directory)
      await commit(2)
      expect(await outputs()).toEqual(isCommitted ? [0, 1, 2] : [0, 2])
    },
  )

  test.each([STAGED, CURSORS, 'invoices'])('in %s ends a stage, which is exact after a restart', async (topic) => {
    const directory = temporaryDirectory()
    const { walrus, orders, write } = await openShop(directory)
    await fill(walrus, 'orders', 100, 2)
    const stage = orders.consumer('billing', { follow: false }).transform(
      ({ value }, tx) => {
        if (value === 40) inject(directory, { topic, call: 'write', action: 'EIO' })
        write(tx, value)
      },
      { recordsMax: 5 },
    )
    expect(await codeOf(stage)).toMatch(/^(SEGMENT_POISONED|UNKNOWN_OUTCOME|ASK_TIMEOUT)$/)
    await walrus.close().catch(() => {})
    inject(directory)
    const { bill, outputs } = await openShop(directory)
    await bill()
    expect(await outputs()).toEqual(numbers(100))
  })

  test.each([STAGED, CURSORS, 'invoices'])('that is full in %s only delays a stage', async (topic) => {
    const directory = temporaryDirectory()
    const { walrus, orders, write, outputs } = await openShop(directory)
    await fill(walrus, 'orders', 100, 2)
    const stage = orders.consumer('billing', { follow: false }).transform(
      ({ value }, tx) => {
        if (value === 40) inject(directory, { topic, call: 'write', action: 'ENOSPC' })
        write(tx, value)
      },
      { recordsMax: 5 },
    )
    await expect.poll(() => warnings).toContainEqual(expect.stringContaining('waits for room'))
    inject(directory)
    await stage
    expect(await outputs()).toEqual(numbers(100))
  })

  test('that fails once is not noticed', async () => {
    const directory = temporaryDirectory()
    const { walrus, commit, outputs } = await openShop(directory)
    await commit(0)
    for (const [index, [topic, call, action]] of cases.entries()) {
      inject(directory, { topic, call, action, times: 1 })
      await commit(index + 1)
      await untilHit(directory)
    }
    expect(await outputs()).toEqual(numbers(cases.length + 1))
    await walrus.close()
  })

  test.each([CURSORS, 'invoices'])(
    'in %s delays the recovery of a committed transaction only until it works again',
    async (topic) => {
      const directory = temporaryDirectory()
      const first = await openShop(directory)
      inject(directory, { topic: 'invoices', call: 'write', action: 'ENOSPC' })
      expect(await codeOf(first.commit(0))).toBe('UNKNOWN_OUTCOME')
      await first.walrus.close()
      inject(directory, { topic, call: 'write', action: 'ENOSPC' })
      const { invoices } = await openShop(directory)
      inject(directory)
      await expect.poll(() => valuesOf(invoices), { interval: 5 }).toEqual([0])
    },
  )
})

test.each([STAGED, CURSORS, 'invoices'])(
  'a segment writer that dies while it writes to %s changes nothing',
  async (topic) => {
    const directory = temporaryDirectory()
    const { walrus, commit, bill, outputs } = await openShop(directory)
    await fill(walrus, 'orders', 50, 2)
    inject(directory, { topic, call: 'after write', action: 'exit', at: 4, times: 1 })
    await bill(5)
    inject(directory, { topic, call: 'write', action: 'exit', times: 1 })
    await commit(50)
    expect(await outputs()).toEqual(numbers(51))
  },
)

test.each([STAGED, CURSORS, 'invoices'])(
  'closing the log waits for a transaction that is being written to %s',
  async (topic) => {
    const directory = temporaryDirectory()
    const { walrus, commit } = await openShop(directory)
    await fill(walrus, 'orders', 20, 2)
    await commit(20)
    inject(directory, { topic, call: 'write', action: 'hold' })
    const held = commit(21)
    await untilHit(directory)
    const closing = walrus.close()
    expect(await codeOf(commit(22))).toBe('CLOSED')
    inject(directory)
    await Promise.all([held, closing])
    expect(await (await openShop(directory, { readOnly: true })).outputs()).toEqual([20, 21])
  },
)

test.each(['threads', 'inline'] as const)(
  'closing the log in the middle of a stage applies all that it has committed (writers: %s)',
  async (writers) => {
    const directory = temporaryDirectory()
    const { walrus, orders, write } = await openShop(directory, { writers })
    await fill(walrus, 'orders', 200, 2)
    let closing: Promise<void> | undefined
    const handle: Parameters<ReturnType<typeof orders.consumer>['transform']>[0] = ({ value }, tx) => {
      write(tx, value)
      if (value === 50) closing = walrus.close()
    }
    expect(await codeOf(orders.consumer('billing').transform(handle, { recordsMax: 5 }))).toBe('CLOSED')
    await closing
    const reader = await openShop(directory, { readOnly: true })
    expect((await reader.outputs()).length + (await reader.orders.describeGroup('billing')).lag).toBe(200)
    const { bill, outputs } = await openShop(directory, { writers })
    await bill()
    expect(await outputs()).toEqual(numbers(200))
  },
)

test('a target that has lost its end gets the last transaction again, after a gap that all readers skip', async () => {
  const directory = temporaryDirectory()
  await loseEnd(directory)
  const { walrus, invoices, commit } = await openShop(directory)
  await commit(104)
  const kept = ['0:100', '3:103', '4:104']
  const read = async (topic: typeof invoices, from: number | Date = 0): Promise<string[]> =>
    (await readAll(topic, { from })).map(({ offset, value }) => `${offset}:${value}`)
  expect(warnings).toContainEqual(expect.stringContaining('has lost 2 records of earlier transactions'))
  expect([await read(invoices), await read(invoices, 2), await read(invoices, new Date(1))]).toEqual([
    kept,
    kept.slice(1),
    kept,
  ])
  const seen: number[] = []
  await invoices.consumer('each', { follow: false }).each(({ value }) => void seen.push(value))
  for await (const { value } of invoices.consumer('loop', { follow: false })) seen.push(value)
  expect(seen).toEqual([100, 103, 104, 100, 103, 104])
  const copy = temporaryDirectory()
  await walrus.backup(copy)
  expect([verify(copy), await read((await openShop(copy)).invoices)]).toEqual([[], kept])
  await invoices.alter({ cleanup: 'compact', compression: 'zstd', segmentEntries: 2, durability: 'disk' })
  await walrus.close()

  const again = await openShop(directory)
  await again.walrus.transaction((tx) => tx.append(again.invoices, 105, { key: 'k' }))
  for (const value of numbers(8)) await again.invoices.producer().append(200 + value, { key: 'k' })
  await expect.poll(() => read(again.invoices), { interval: 5 }).not.toContain('5:105')
  expect((await read(again.invoices)).slice(0, 3)).toEqual(kept)
  await again.walrus.close()
  expect(verify(directory)).toEqual([])
})

test.each(['compacted', 'trimmed'])('records that were %s away are not appended again after a restart', async (how) => {
  const directory = temporaryDirectory()
  const walrus = await openLog(directory)
  const cleanup = how === 'compacted' ? 'compact' : 'delete'
  const prices = await walrus.topic<number>('prices', { codec: 'json', cleanup, segmentEntries: 2, durability: 'disk' })
  await walrus.transaction((tx) => tx.append(prices, -1, { key: 'k' }))
  for (const value of numbers(8)) await prices.producer().append(value, { key: 'k' })
  if (how === 'trimmed') await prices.trim({ before: 'end' })
  await expect.poll(() => valuesOf(prices), { interval: 5 }).not.toContain(-1)
  await walrus.close()
  const again = await openLog(directory)
  const reopened = await again.topic<number>('prices')
  await again.transaction((tx) => tx.append(reopened, 8, { key: 'other' }))
  expect([reopened.offsets()[0].next, (await valuesOf(reopened)).at(-1), warnings]).toEqual([10, 8, []])
})
