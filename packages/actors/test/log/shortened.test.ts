import fs from 'node:fs'
import path from 'node:path'
import { loadHistory, NodeFileSystem, saveHistory, writeState } from '@walrus-log/core'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import type { OpenOptions, Topic, WalrusEvent } from '#actors/index.js'
import { errorOf, expectRefusal, openLog, temporaryDirectory } from './fixture.js'

const named = (kind: string, count: number) => Array.from({ length: count }, (_, at) => `${kind} ${at}`)
const HOUR = { afterMs: 3_600_000 }

async function open(directory: string, options: OpenOptions = {}) {
  const events: WalrusEvent[] = []
  const walrus = await openLog(directory, { durability: 'disk', onEvent: (event) => events.push(event), ...options })
  const orders = await walrus.topic('orders', { codec: 'utf8' })
  const append = (kind: string, count: number, partition = 0) =>
    orders.producer({ partition }).appendBatch(named(kind, count))
  return { walrus, orders, append, events, divergences: () => events.filter(({ type }) => type === 'log-diverged') }
}

async function readFrom(topic: Topic<string>, from: string[]) {
  const values: string[] = []
  const positions = new Map(from.map((position) => [Number.parseInt(position, 10), position]))
  for await (const batch of topic.read({ positions: from })) {
    for (const { value } of batch) values.push(value)
    positions.set(batch.partition, batch.position)
  }
  return { values, positions: [...positions.values()] }
}

type Opened = Awaited<ReturnType<typeof open>>

/** Each function copies the log in its current state, and returns the directory of the copy. */
const DISASTERS: Record<string, (log: Opened, directory: string) => Promise<string>> = {
  async 'a restored backup'({ walrus }) {
    const copy = temporaryDirectory()
    await walrus.backup(copy)
    return copy
  },
  async 'a disk snapshot'(_, directory) {
    const copy = temporaryDirectory()
    fs.cpSync(directory, copy, { recursive: true })
    return copy
  },
}

describe.each(Object.entries(DISASTERS))('after %s', (_, keep) => {
  test('a read from a lost position fails and reports where the log diverged, no matter how much the log has grown since', async () => {
    const directory = temporaryDirectory()
    let log = await open(directory)
    await log.append('kept', 10)
    const early = (await readFrom(log.orders, [])).positions
    const copy = await keep(log, directory)
    for (let restarts = 0; restarts < 5; restarts++) {
      await log.append('lost', 10)
      await log.walrus.close()
      log = await open(directory)
    }
    const { positions } = await readFrom(log.orders, early)

    log = await open(copy)
    const lost = { topic: 'orders', partition: 0, offset: 10 }
    await expectRefusal(readFrom(log.orders, positions), 'LOG_DIVERGED', lost)
    await log.append('new', 80)
    await log.walrus.close()
    for (const readOnly of [true, false]) {
      const topic = await (await openLog(copy, { readOnly })).topic('orders', { codec: 'utf8' })
      const error = await errorOf(readFrom(topic, positions))
      expect(error).toMatchObject({ code: 'LOG_DIVERGED', ...lost })
      expect((await readFrom(topic, [error.resumeAt!])).values).toEqual(named('new', 80))
      expect((await readFrom(topic, early)).values).toEqual(named('new', 80))
    }
  })

  test('cancelling with the id of a lost scheduled record has no effect, but the id of a surviving record still works', async () => {
    const directory = temporaryDirectory()
    let log = await open(directory)
    const kept = await log.orders.schedule('kept', HOUR)
    const copy = await keep(log, directory)
    const lost = await log.orders.schedule('lost', HOUR)

    log = await open(copy)
    const fresh = await log.orders.schedule('new', HOUR)
    expect(Number.parseInt(fresh.id, 10)).toBe(Number.parseInt(lost.id, 10))
    expect(await log.orders.cancelScheduled(lost.id)).toBe(false)
    await log.walrus.close()
    log = await open(copy)
    expect(await Promise.all([lost, kept, fresh].map(({ id }) => log.orders.cancelScheduled(id)))).toEqual([
      false,
      true,
      true,
    ])
  })

  test('a lost partition that is added again gets a new history, so old positions in it stay invalid', async () => {
    const directory = temporaryDirectory()
    let log = await open(directory)
    const copy = await keep(log, directory)
    await log.orders.alter({ partitions: 2 })
    await log.append('lost', 3, 1)
    const { positions } = await readFrom(log.orders, [])

    log = await open(copy)
    await expectRefusal(readFrom(log.orders, positions), 'LOG_DIVERGED', { partition: 1, offset: 0 })
    await log.orders.alter({ partitions: 2 })
    await log.append('new', 5, 1)
    await expectRefusal(readFrom(log.orders, positions), 'LOG_DIVERGED', { partition: 1, offset: 0 })
  })
})

test('scheduled records trimmed by a rescue are reported, and do not block other records', async () => {
  const directory = temporaryDirectory()
  let log = await open(directory)
  const [lost, kept] = await Promise.all(['lost', 'kept'].map((value) => log.orders.schedule(value, HOUR)))
  await log.walrus.close()
  writeState(new NodeFileSystem(), path.join(directory, 'default', '__walrus_scheduled', '0'), { offsetFirst: 1 })
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  log = await open(directory)
  expect((await log.orders.stats()).scheduled).toBe(1)
  expect(`${warn.mock.calls.flat()} ${log.events.map((event) => 'error' in event && event.error)}`).toContain(
    '1 pending',
  )
  expect(await Promise.all([lost, kept].map(({ id }) => log.orders.cancelScheduled(id)))).toEqual([false, true])
})

test('a position stays exact across restarts, and no divergence is reported', async () => {
  const directory = temporaryDirectory()
  let early: string[] = []
  let latest: string[] = []
  for (let opening = 0; opening < 20; opening++) {
    const log = await open(directory, { writers: 'inline' })
    await log.append(`opening ${opening}`, 2)
    const read = await readFrom(log.orders, latest)
    expect(read.values).toEqual(named(`opening ${opening}`, 2))
    latest = read.positions
    if (opening === 1) early = latest
    if (opening === 19) expect((await readFrom(log.orders, early)).values).toHaveLength(36)
    expect(log.divergences()).toEqual([])
    await log.walrus.close()
  }
})

test("a read-only follower's positions stay valid when the writer restarts", async () => {
  const directory = temporaryDirectory()
  let log = await open(directory)
  await log.append('first', 2)
  const topic = await (await openLog(directory, { readOnly: true })).topic('orders', { codec: 'utf8' })
  const batches = topic.read({ positions: [], follow: true })
  expect((await batches.next()).value!.count).toBe(2)
  await log.walrus.close()
  log = await open(directory)
  await log.append('second', 3)
  const { count, position } = (await batches.next()).value!
  await batches.return()
  await log.append('third', 1)
  expect(count).toBe(3)
  expect((await readFrom(log.orders, [position])).values).toEqual(named('third', 1))
})

test('a restore is reported once, when the topic is first opened', async () => {
  const first = await open(temporaryDirectory())
  await first.append('kept', 10)
  const copy = temporaryDirectory()
  await first.walrus.backup(copy)
  await (await openLog(copy)).close()
  const restored = await open(copy)
  expect(restored.divergences()).toEqual([{ type: 'log-diverged', reason: 'restore', topic: 'orders', offsets: [10] }])
  await restored.walrus.close()
  expect((await open(copy)).divergences()).toEqual([])
})

test('a restored topic cannot be opened until its groups can be rewound', async () => {
  const first = await open(temporaryDirectory())
  await first.append('kept', 10)
  await first.orders.consumer('billing').lag()
  const copy = temporaryDirectory()
  await first.walrus.backup(copy)
  const settings = path.join(copy, 'default', '__cursors', 'topic.json')
  const sound = fs.readFileSync(settings)
  fs.writeFileSync(settings, sound.with(40, 0))
  const walrus = await openLog(copy, { onEvent() {} })
  await expectRefusal(walrus.topic('orders'), 'SEGMENT_CORRUPT')
  await walrus.close()
  fs.writeFileSync(settings, sound)
  expect((await open(copy)).divergences()).toMatchObject([{ reason: 'restore' }])
})

test("records lost by an 'os' topic are reported, and later records get a higher lease epoch", async () => {
  const directory = temporaryDirectory()
  let log = await open(directory, { durability: 'os' })
  await log.append('kept', 10)
  const segment = path.join('default', 'orders', '0', '00000000000000000000.log')
  const synced = fs.readFileSync(path.join(directory, segment))
  await log.append('lost', 5)
  const { positions } = await readFrom(log.orders, [])
  const crashed = temporaryDirectory()
  fs.cpSync(directory, crashed, { recursive: true })
  fs.writeFileSync(path.join(crashed, segment), synced)

  log = await open(crashed)
  expect(log.divergences()).toEqual([{ type: 'log-diverged', reason: 'damage', topic: 'orders', offsets: [10] }])
  await log.append('new', 20)
  await expectRefusal(readFrom(log.orders, positions), 'LOG_DIVERGED', { offset: 10 })
  for await (const batch of log.orders.read({ from: 10 }))
    expect((batch as unknown as { leaseEpoch: number }).leaseEpoch).toBeGreaterThan(1000)
})

test.each([
  ['os', ['reboot']],
  ['disk', []],
] as const)('with durability %s, a reboot reports the divergence reasons %j', async (durability, reasons) => {
  const directory = temporaryDirectory()
  for (let opening = 0; opening < 2; opening++) await (await open(directory, { durability })).walrus.close()
  const [files, folder] = [new NodeFileSystem(), path.join(directory, 'default', 'orders')]
  saveHistory(files, folder, { ...loadHistory(files, folder), epochId: 1 })
  expect((await open(directory)).divergences()).toMatchObject(reasons.map((reason) => ({ reason })))
})

test('a position in a deleted topic diverges at the first offset if the topic is recreated', async () => {
  const { walrus, orders, append } = await open(temporaryDirectory())
  await append('old', 3)
  const { positions } = await readFrom(orders, [])
  await walrus.deleteTopic('orders')
  const successor = await walrus.topic('orders', { codec: 'utf8' })
  await successor.producer().appendBatch(named('new', 5))
  const error = await errorOf(readFrom(successor, positions))
  expect(error).toMatchObject({ code: 'LOG_DIVERGED', offset: 0 })
  expect((await readFrom(successor, [error.resumeAt!])).values).toEqual(named('new', 5))
})

test('a position that was trimmed away is out of range, and the error names the topic', async () => {
  const { orders, append } = await open(temporaryDirectory())
  await append('old', 3)
  const { positions } = await readFrom(orders, [])
  await append('trimmed', 3)
  await orders.trim({ before: 5 })
  const message = expect.stringContaining('partition 0 of orders')
  await expectRefusal(readFrom(orders, positions), 'OFFSET_OUT_OF_RANGE', { first: 5, message })
})

test('invalid positions are refused', async () => {
  const { orders, append } = await open(temporaryDirectory())
  await append('old', 3)
  const { positions } = await readFrom(orders, [])
  const invalid = [['3'], ['0:3:abc'], ['0:3:abc:a-5'], [''], [3], 'text', [...positions, ...positions]]
  for (const given of invalid)
    await expectRefusal(() => orders.read({ positions: given as string[] }), 'INVALID_ARGUMENT', { field: 'positions' })
  await expectRefusal(() => orders.read({ positions, from: 1 }), 'INVALID_ARGUMENT', { field: 'positions' })
})
