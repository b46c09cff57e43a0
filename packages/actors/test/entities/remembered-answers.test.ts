import { expect, test } from 'vitest'
import { checkEntitiesOptions } from '#actors/entities/entities-options.js'
import { EntityState } from '#actors/entities/storage/entity-state.js'
import { IDS_BYTES_MAX, RememberedAnswers } from '#actors/entities/storage/remembered-answers.js'
import type { AnyOptions } from '#actors/journal/journaled-options.js'
import { below, randomOf } from '../../../core/test/support/random.js'

const ANSWER = Uint8Array.of(1)

test('a message id is remembered while either idsMax or idsMs covers it, even after the state is stored and restored', () => {
  const random = randomOf(1)
  const limits = { idsMax: 3, idsMs: 10_000 }
  let answers = new RememberedAnswers()
  let model: { id: string; timeMs: number }[] = []
  for (let step = 0, nowMs = 1_000; step < 2_000; step++, nowMs += 1_000 * below(random, random() < 0.05 ? 20 : 2)) {
    const id = String(below(random, 40))
    model = model.filter((entry) => entry.id !== id)
    if (random() < 0.1) answers.delete(id)
    else {
      answers.add(id, ANSWER, limits, nowMs)
      model = [...model, { id, timeMs: nowMs }].filter(
        ({ timeMs }, at, all) => all.length - at <= limits.idsMax || nowMs - timeMs < limits.idsMs,
      )
    }
    if (random() < 0.1) answers = new RememberedAnswers(answers.store())
    expect(answers.store().map(([stored]) => stored)).toEqual(model.map((entry) => entry.id))
  }
})

test('the byte limit evicts message ids that only idsMs covers, but never the newest idsMax ids', () => {
  const quarter = new Uint8Array(IDS_BYTES_MAX / 4)
  for (const [idsMax, kept] of [
    [1, 3],
    [6, 6],
  ]) {
    const answers = new RememberedAnswers()
    for (let id = 0; id < 10; id++) answers.add(String(id), quarter, { idsMax, idsMs: 60_000 }, 1_000)
    expect(answers.size).toBe(kept)
  }
})

test('remembered answers store at most one timestamp per second, and none if idsMs is 0', () => {
  for (const [idsMs, lengths] of [
    [0, [2, 2, 2]],
    [1, [3, 2, 3]],
  ] as const) {
    const answers = new RememberedAnswers()
    for (const timeMs of [1_100, 1_900, 2_100]) answers.add(String(timeMs), ANSWER, { idsMax: 10, idsMs }, timeMs)
    expect(answers.store().map(({ length }) => length)).toEqual(lengths)
  }
})

test('a stored state leaves out the ids that have expired since the last answer', () => {
  const memory = new EntityState(0)
  memory.idLimits = { idsMax: 1, idsMs: 5_000 }
  for (const id of ['a', 'b']) memory.noteAnswer(id, ANSWER, memory.idLimits, 1_000)
  const options = {} as AnyOptions
  const storedAt = (nowMs: number) => EntityState.restore(0, memory.store(options, 0, nowMs).done, options)
  expect(storedAt(5_999).answerOf('a')).toBeDefined()
  expect(['a', 'b'].map((id) => storedAt(6_000).answerOf(id) !== undefined)).toEqual([false, true])
})

test('the id of a message that failed after persisting its events is also kept for idsMs', () => {
  const memory = new EntityState(0)
  const fail = (id: string, timeMs: number): void => {
    memory.noteEvents({ id }, [ANSWER], 0, timeMs)
    memory.noteFailure(id, { idsMax: 1, idsMs: 100 })
  }
  fail('a', 0)
  fail('b', 99)
  expect(memory.begunOf('a')).toBeDefined()
  fail('c', 100)
  expect([memory.begunOf('a'), memory.begunOf('b')?.timeMs]).toEqual([undefined, 99])
})

test('ids are kept for two minutes by default, unless idsMax is set', () => {
  const idsMs = (given: object): number => checkEntitiesOptions({ topic: 't', ...given }).idsMs
  expect([{}, { idsMax: 5 }, { idsMax: 5, idsMs: 7 }].map(idsMs)).toEqual([120_000, 0, 7])
})
