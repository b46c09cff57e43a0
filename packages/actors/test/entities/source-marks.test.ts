import { expect, test } from 'vitest'
import { encodeValue } from '#actors/entities/entity-type.js'
import { EntityState } from '#actors/entities/storage/entity-state.js'
import type { SourcePosition } from '#actors/entities/storage/source-offsets.js'
import type { AnyOptions } from '#actors/journal/journaled-options.js'
import { below, randomOf } from '../../../core/test/support/random.js'

const OPTIONS = {} as AnyOptions
const at = (offset: number, epoch: number, timeMs: number): SourcePosition => ({ offset, epoch, timeMs })

/** Simulates an entity that handled `records` and was then passivated. Returns a function that checks whether a record counts as handled. */
function after(records: SourcePosition[], memory = new EntityState(0)): (record: SourcePosition) => boolean {
  for (const record of records) memory.noteEvents({ source: 'payments', ...record }, [], 0, 0)
  const restored = EntityState.restore(0, memory.store(OPTIONS, 0, 0).done, OPTIONS)
  return (record) => restored.hasRecord('payments', record)
}

test.each([
  ['a higher epoch', (offset: number) => at(offset, 2, 1000)],
  ['a later timestamp', (offset: number) => at(offset, 1, 2000)],
])('new records that reuse the offsets of a truncated source are recognized by %s', (_by, reused) => {
  const old = [at(3, 1, 1000), at(100, 1, 1000)]
  expect([...old, reused(5)].map(after(old))).toEqual([true, true, false])
  expect([...old, reused(5), reused(6)].map(after([...old, reused(5)]))).toEqual([true, true, true, false])
})

test('a record that has produced an event stays marked as handled, regardless of the order of other records', () => {
  const random = randomOf(1)
  for (let round = 0; round < 200; round++) {
    const records = Array.from({ length: 40 }, () =>
      random() < 0.02 ? { offset: below(random, 50) } : at(below(random, 50), below(random, 20), below(random, 50)),
    )
    expect(records.every(after(records))).toBe(true)
  }
})

test('a source offset stored by an earlier release still counts as handled, and new records do not', () => {
  const stored = EntityState.restore(0, encodeValue({ answers: [], begun: [], sources: [['payments', 10]] }), OPTIONS)
  const isHandled = after([at(20, 1, 1000)], stored)
  expect([at(10, 1, 5000), at(20, 1, 1000), { offset: 20 }, at(15, 2, 1000)].map(isHandled)).toEqual([
    true,
    true,
    true,
    false,
  ])
})
