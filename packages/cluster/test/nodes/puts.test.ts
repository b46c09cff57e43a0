import { ADMIT, batchProducerId, batchSequenceFirst, decodeRecords, ProducerTable, Region } from '@walrus-log/core'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { thisMachine } from '#cluster/machine.js'
import type { ClientBatch } from '#cluster/net/calls/node-calls.js'
import { Puts } from '#cluster/node/api/puts.js'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const { signal: here } = new AbortController()

/** Sets up `Puts`. The test answers each `append` call, either from a leader's producer table or with a refusal. */
function begin(machine = thisMachine) {
  const calls: { batch: ClientBatch; resolve: (offset: number) => void; reject: (error: Error) => void }[] = []
  const puts = new Puts({
    machine,
    append: (batch) => new Promise((resolve, reject) => calls.push({ batch, resolve, reject })),
  })
  const put = (value: string, signal = here): Promise<string> =>
    puts.put(Buffer.from(value), signal).then(
      () => 'committed',
      ({ code }) => code,
    )
  /** Advances time, and also runs the callbacks of the current event loop turn. */
  const pass = async (ms = 0): Promise<typeof calls> => {
    await vi.advanceTimersByTimeAsync(ms)
    return calls.splice(0)
  }
  const log: string[] = []
  const table = new ProducerTable()
  const store = ({ batch, isFirst }: ClientBatch): boolean => {
    const region = Region.allocate(batch.length)
    region.u8.set(batch)
    const values = decodeRecords(region, 0).map(({ value }) => Buffer.from(value!).toString())
    const [producer, first] = [batchProducerId(region, 0), batchSequenceFirst(region, 0)]
    const isBack = isFirst && first > table.lastSequence(producer)
    const answer = isBack ? ADMIT : table.check(producer, 0, first, values.length)
    if (answer !== ADMIT) return answer >= 0
    table.add(producer, 0, first, values.length, log.length, 0)
    return log.push(...values) > 0
  }
  const answer = async (ms = 0): Promise<void> => {
    for (const { batch, resolve, reject } of await pass(ms)) store(batch) ? resolve(0) : reject(new Error('refused'))
  }
  return { puts, put, pass, store, answer, log }
}

test.each([
  ['did not store it', false, ['a', 'c', 'e']],
  ['stored it', true, ['a', 'b', 'c', 'e']],
])(
  "a disconnected client's entry is not resent to the next leader if the previous leader %s",
  async (_what, isStored, stored) => {
    const { puts, put, pass, store, answer, log } = begin()
    const client = new AbortController()
    const answers = [put('a'), put('b', client.signal), put('c')]
    const [first] = await pass()
    if (isStored) store(first.batch)
    answers.push(put('d', client.signal))
    const late = await pass()
    answers.push(put('e'))
    late.push(...(await pass()))
    client.abort()
    puts.leased()
    await answer()
    await answer(20)
    expect(await Promise.all(answers)).toEqual([
      'committed',
      'UNKNOWN_OUTCOME',
      'committed',
      'UNKNOWN_OUTCOME',
      'committed',
    ])
    for (const { batch } of [first, ...late]) store(batch)
    expect(log).toEqual(stored)
  },
)

test('retries back off while the leader refuses batches, and new entries wait in the meantime', async () => {
  const { put, pass } = begin()
  let sent = 0
  for (let ms = 0; ms < 5000; ms += 10) {
    if (ms === 0 || ms === 4500) void put('a')
    for (const { reject } of await pass(10)) {
      sent++
      reject(new Error('refused'))
    }
  }
  expect(sent).toBeLessThan(12)
  expect(sent).toBeGreaterThan(5)
})

test('a late refusal of a batch that is already committed or resent does not block further entries', async () => {
  const { puts, put, pass, answer } = begin()
  const first = put('a')
  const [stale] = await pass()
  puts.leased()
  stale.reject(new Error('refused'))
  void put('b')
  const [again, next] = await pass()
  next.resolve(1)
  expect(await first).toBe('committed')
  again.reject(new Error('refused'))
  const last = put('c')
  await answer()
  expect(await last).toBe('committed')
})

test('the entries of disconnected clients do not pile up while the leader refuses batches', async () => {
  const { puts, put, pass } = begin()
  const client = new AbortController()
  void put('a')
  ;(await pass())[0].reject(new Error('refused'))
  await pass()
  const answer = put('b', client.signal)
  client.abort()
  await pass(20)
  expect(await answer).toBe('UNKNOWN_OUTCOME')
  puts.close()
})

test('an unanswered batch is resent every second, and fails before its producer expires', async () => {
  let nowMs = 0
  const { put, pass } = begin({ ...thisMachine, nowMs: () => nowMs })
  const answer = put('a')
  expect(await pass(4000)).toHaveLength(5)
  nowMs = 3_600_001
  expect(await pass(1000)).toEqual([])
  expect(await answer).toBe('UNKNOWN_OUTCOME')
})
