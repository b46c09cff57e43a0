import {
  CursorRounds,
  type Cursors,
  CursorTable,
  encodeCursor,
  groupDataEntry,
  type NewEntry,
  PoolGauges,
  type TopicConfig,
  TRANSACTION_BATCHES_MAX,
} from '@walrus-log/core'
import { expect, test } from 'vitest'
import { TransactionCoordinator } from '#actors/log/transaction/coordinator.js'
import { storedNames } from '#actors/log/transaction/ledger.js'
import type { TransactionPort, TransactionRequest } from '#actors/log/transaction/protocol.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'

const MINUTE_MS = 60_000
const SOURCE = { group: 'g', topic: 'inputs', createdMs: 1 }

/** A coordinator for transactions without records, on a cursor log in memory that begins with `entries`. */
function coordinatorOn(entries: NewEntry[], hasRemoteClients = true) {
  const clock = new VirtualClock()
  const table = new CursorTable()
  /** The length of each atomic write. */
  const writes: number[] = []
  let version = 0
  const log: Cursors = {
    table,
    catchUp: async () => {},
    async write(some, isAtomic) {
      if (isAtomic) writes.push(some.length)
      for (const entry of some) table.maybeTake({ ...entry, version: version++ })
    },
  }
  void log.write(entries)
  const warnings: string[] = []
  const pools = new PoolGauges((message) => warnings.push(message))
  const unused = (): Promise<never> => Promise.reject(new Error('these transactions have no records'))
  const port: TransactionPort = {
    clock,
    hasRemoteClients,
    pools,
    openStaging: async () => ({
      sequenceFirst: 0,
      first: 0,
      next: 0,
      lossId: 0,
      append: async (batches) => batches.map(() => 0),
      read: unused,
      trim: unused,
    }),
    openWriter: unused,
    configOf: async () => ({}) as TopicConfig,
    onFailed: (_what, error) => expect.unreachable(error.message),
  }
  const coordinator = new TransactionCoordinator({ port, log, writes: new CursorRounds(log), limits: { names: 100 } })
  const commit = (name: string, number: number, cursors: NewEntry[] = [], source = SOURCE) => {
    const request: TransactionRequest = {
      name,
      number,
      dateMs: clock.dateMs(),
      batches: [],
      source,
      cursors: cursors.map((cursor) => encodeCursor(cursor)),
      awaitsRecords: true,
    }
    return coordinator.commit(request)
  }
  const names = (): string[] => Array.from(storedNames(table), ([name]) => name)
  return { clock, writes, commit, names, warnings, pools, coordinator, kafka: coordinator.kafka }
}

/** The entries of a log that has had `count` senders, the first of which is the oldest. */
const entriesOf = (prefix: string, count: number, stored: object): NewEntry[] => [
  groupDataEntry('', 'transaction', Buffer.from('{}')),
  ...Array.from({ length: count }, (_, index) => {
    const data = Buffer.from(JSON.stringify({ ...stored, dateMs: index - count }))
    return groupDataEntry(`${prefix}${index}`, 'transaction', data)
  }).reverse(),
]

test('a name expires an hour after its last use, and a clock that jumps does not shorten that', async () => {
  const { clock, commit, names } = coordinatorOn([])
  await commit('idle', 0)
  await commit('repeating', 0)
  clock.startDateMs += 1000 * MINUTE_MS
  await clock.pass(59 * MINUTE_MS)
  expect(names()).toEqual(['native:idle', 'native:repeating'])
  await commit('repeating', 0)
  await clock.pass(3 * MINUTE_MS)
  expect(names()).toEqual(['native:repeating'])
  await clock.pass(60 * MINUTE_MS)
  expect(names()).toEqual([])
  expect(clock.pending).toBe(0)
})

test('the coordinator forgets the groups that have no cursors any more', async () => {
  const { commit, coordinator } = coordinatorOn([{ ...SOURCE, partition: 0, generation: 1, offset: 0 }])
  await commit('stage', 0)
  const groups = Array.from({ length: 1000 }, (_, index) => `deleted-${index}`)
  for (const [index, group] of groups.entries()) await commit('stage', index + 1, [], { ...SOURCE, group })
  expect(groups.filter((group) => coordinator.settle(group) !== undefined).length).toBeLessThan(100)
  expect(coordinator.settle(SOURCE.group)).toBeDefined()
})

test('at the limit on names, known names commit and new ones are refused until others expire', async () => {
  const data = Buffer.from(JSON.stringify({ number: 0, dateMs: 0 }))
  const { clock, commit, names } = coordinatorOn(
    Array.from({ length: 99 }, (_, index) => groupDataEntry(`native:${index}`, 'transaction', data)),
  )
  expect(await commit('last', 0)).toEqual([])
  await expect(commit('new', 0)).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' })
  expect(await commit('7', 1)).toEqual([])
  clock.skip(60 * MINUTE_MS)
  await clock.pass(2 * MINUTE_MS)
  expect(await commit('new', 0)).toEqual([])
  expect(names()).toEqual(['native:new'])
})

test('at the limit on transactional ids, a new one replaces the oldest finished one, and native senders have their own room', async () => {
  const producer = { producerId: 1, epoch: 0 }
  const stored = { kafka: { ...producer, last: null, timeoutMs: MINUTE_MS, token: 't', outcome: null, lossId: 0 } }
  const { commit, kafka, warnings, pools } = coordinatorOn(entriesOf('kafka:sink-', 100, stored))
  const init = (name: string) => kafka.init({ name, producerId: -1, epoch: -1 }, MINUTE_MS)
  expect(await kafka.begin({ name: 'sink-0', ...producer }, [])).toBeNull()
  expect(await Promise.all(['a', 'b'].map(init))).toMatchObject([{ epoch: 0 }, { epoch: 0 }])
  const known = await kafka.describe(['sink-0', 'sink-1', 'sink-2', 'sink-3', 'a', 'b'])
  expect(known.map(({ name }) => name)).toEqual(['sink-0', 'sink-3', 'a', 'b'])
  expect(await kafka.begin({ name: 'sink-1', ...producer }, [])).toBe('unknown')
  expect(await commit('new', 0)).toEqual([])
  expect(pools.usage().map(({ used }) => used)).toEqual([1, 100, 1])
  expect(warnings).toEqual([expect.stringContaining("the largest user is 'sink-*', with 100")])
})

test('on one host, a new sender replaces one of an earlier process', async () => {
  const { commit, names } = coordinatorOn(entriesOf('native:', 100, { number: 0 }), false)
  expect(await commit('new', 0)).toEqual([])
  const known = new Set(names())
  expect([known.size, known.has('native:0'), known.has('native:new')]).toEqual([100, false, true])
})

test('a name that was written while the clock was ahead expires too', async () => {
  const { clock, commit, names } = coordinatorOn([])
  clock.startDateMs += 1000 * MINUTE_MS
  await commit('early', 0)
  clock.startDateMs -= 1000 * MINUTE_MS
  await clock.pass(62 * MINUTE_MS)
  expect(names()).toEqual([])
})

test('a node refuses a request with too many batches before it writes anything', async () => {
  const { coordinator, writes } = coordinatorOn([])
  const batches = new Array(TRANSACTION_BATCHES_MAX + 1).fill({ records: new Uint8Array(16) })
  const request = { name: 'a', number: 0, dateMs: 0, batches, source: null, cursors: [], awaitsRecords: true }
  await expect(coordinator.commit(request)).rejects.toMatchObject({ code: 'RECORD_TOO_LARGE' })
  expect(writes).toEqual([])
})

test('a commit of more than 1 MiB is one atomic write', async () => {
  const cursors = Array.from({ length: 15_000 }, (_, partition) => ({ ...SOURCE, partition, generation: 1, offset: 0 }))
  const { writes, commit } = coordinatorOn(cursors)
  await Promise.all([commit('small', 0), commit('large', 0, cursors), commit('next', 0)])
  // The first write opens the ledger.
  expect(writes).toEqual([1, 1 + 1 + cursors.length, 1])
})

test("the marks of cursors count towards the size of a write, so that many stages' commits do not form one huge batch", async () => {
  const cursors = Array.from({ length: 40 }, (_, partition) => ({ ...SOURCE, partition, generation: 1, offset: 0 }))
  const open = Array.from({ length: 20_000 }, (_, index) => index)
  const marks = { end: 20_000, open, retries: [], failed: 0, dead: 0 }
  const { writes, commit } = coordinatorOn(cursors)
  await Promise.all(cursors.map((cursor) => commit(String(cursor.partition), 0, [{ ...cursor, marks }])))
  expect(writes.length).toBeGreaterThan(2)
})
