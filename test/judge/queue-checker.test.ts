import { expect, test } from 'vitest'
import { below, randomOf } from '../../packages/core/test/support/random.js'
import { QUEUE_FORGERIES, unnoticedInQueue } from './forgeries.js'
import { type Entry, KEYS, type QueueHistory, TICK_MS, type Write, type Writer } from './history.js'
import { checkQueue } from './queue-checker.js'

/** The history of a correct log, whose clients take turns. Each kind of call occurs with each outcome. */
function cleanHistory(): QueueHistory {
  const random = randomOf(1)
  const history: QueueHistory = { writers: [], polls: [], final: Object.fromEntries(KEYS.map((key) => [key, []])) }
  const { writers, polls, final } = history
  for (let id = 1; id <= 120; id++) {
    const kind = (['send', 'transaction', 'kafka'] as const)[id % 3]
    const outcome = (['ok', 'ok', 'ok', 'fail', 'unknown'] as const)[id % 5]
    const length = kind === 'send' ? 1 : 4
    const writes = Array.from({ length }, (_, at): Write => [KEYS[below(random, KEYS.length)], `${id}.${at}`])
    const callUs = 10 * id
    const writer: Writer = { id, kind, outcome, writes, callUs, committingUs: callUs + 3, endUs: callUs + 4 }
    writers.push(writer)

    const key = KEYS[below(random, KEYS.length)]
    const records = structuredClone(final[key].slice(-4))
    const read = { key, from: records[0]?.[0] ?? 0, records, isWhole: true, transaction: id }
    if (kind !== 'send') polls.push({ id: -id, kind: 'poll', outcome: 'ok', callUs, endUs: callUs + 2, ...read })

    if (outcome === 'fail' || (outcome === 'unknown' && id % 2 === 0)) continue
    const offsets = writes.map(([key, value]) => final[key].push([final[key].length, value]) - 1)
    if (outcome === 'ok' && kind === 'send') writer.offset = offsets[0]
    if (outcome === 'ok' && kind === 'kafka') writer.provisional = offsets
  }

  const entriesOf = (values: string[]) => values.map((value, at): Entry => [at, value])
  const inputs = [0, 1, 2].map((partition) => final[`left/${partition}`].map(([, value]) => value))
  for (const [partition, input] of inputs.entries())
    final[`copy/${partition}`] = entriesOf(input.map((value, at) => `${at + 1} ${value}`))
  final['audit/0'] = entriesOf(inputs[0])
  final['audit/1'] = entriesOf([...inputs[1], ...inputs[2]])
  final['ticks/0'] = entriesOf([1, 2, 3, 4].map((count) => String(count * TICK_MS)))
  return history
}

test('the history of a correct log has no anomaly', () => {
  expect(checkQueue(cleanHistory())).toEqual({})
})

test.each(Object.entries(QUEUE_FORGERIES))('a history that is forged to show %s is reported so', (anomaly, forge) => {
  const history = cleanHistory()
  forge(history)
  expect(Object.keys(checkQueue(history))).toContain(anomaly)
})

test('a history that is too thin to forge does not count as checked', () => {
  expect(() => unnoticedInQueue({ ...cleanHistory(), writers: [] })).toThrow('no call that suits the forgery')
})

test("a plain append may land between a transaction's records, whose offsets may exceed the provisional ones", () => {
  const history = cleanHistory()
  const log = history.final['right/0']
  const next = log.length
  const call = { outcome: 'ok', callUs: 10_000, committingUs: 10_001, endUs: 10_002 } as const
  const writesOf = (...values: string[]) => values.map((value): Write => ['right/0', value])
  history.writers.push(
    { ...call, id: 1000, kind: 'kafka', writes: writesOf('first', 'last'), provisional: [next, next + 1] },
    { ...call, id: 1001, kind: 'send', writes: writesOf('between'), offset: next + 1 },
  )
  log.push([next, 'first'], [next + 1, 'between'], [next + 2, 'last'])
  expect(checkQueue(history)).toEqual({})
})
