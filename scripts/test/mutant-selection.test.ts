import { expect, test } from 'vitest'
import { commandOf, isInPart, parsePart, partOfDay } from '../mutation/selection.mjs'

const DAY_MS = 86_400_000
const NIGHT_MS = Date.UTC(2026, 11, 28, 3)
const SUITES = { engine: 370, rules: 700, museum: 70 }
const MUTANTS = Object.entries(SUITES).flatMap(([suite, length]) =>
  Array.from({ length }, (_, index) => ({ suite, id: `mutant ${index}` })),
)

const partOf = (day: number, minutes = 12, jobs = 2, mutants = MUTANTS.length) =>
  partOfDay({ mutants, minutes, jobs, dateMs: NIGHT_MS + day * DAY_MS })

test.each([5, 12, 60, 600])('runs of %i minutes on consecutive days try every mutant once', (minutes) => {
  const parts = Array.from({ length: partOf(0, minutes).count }, (_, day) => partOf(day, minutes))
  expect(MUTANTS.filter((mutant) => parts.filter((part) => isInPart(mutant, part)).length !== 1)).toEqual([])
})

test('each part has mutants of all suites, and about as many as the others', () => {
  const { count } = partOf(0)
  for (let number = 1; number <= count; number++) {
    const chosen = MUTANTS.filter((mutant) => isInPart(mutant, { number, count }))
    expect([...new Set(chosen.map(({ suite }) => suite))]).toEqual(Object.keys(SUITES))
    expect(chosen.length).toBeLessThan((1.25 * MUTANTS.length) / count)
  }
})

test('the part changes only at midnight', () => {
  expect(partOf(0.8)).toEqual(partOf(0))
  expect(partOf(0.9)).toEqual(partOf(1))
  expect(partOf(1)).not.toEqual(partOf(0))
})

test('more time, more jobs or fewer mutants make fewer parts, but at least one', () => {
  for (const part of [partOf(0, 24), partOf(0, 12, 4), partOf(0, 12, 2, 500)])
    expect(part.count).toBeLessThan(partOf(0).count)
  for (const part of [partOf(3, 600), partOf(3, 12, 2, 0)]) expect(part).toEqual({ number: 1, count: 1 })
})

test('a run that is shorter than its setup still tries some mutants', () => {
  expect(partOf(0, 1, 1).count).toBeGreaterThan(partOf(0, 2, 1).count)
  expect(partOf(0, 1, 1).count).toBeLessThan(MUTANTS.length / 3)
})

test('a part is written as I/N, with I from 1 to N', () => {
  expect(parsePart('9/10')).toEqual({ number: 9, count: 10 })
  for (const text of ['', '3', '0/3', '4/3', '1/0', '1/2/3', '-1/3']) expect(parsePart(text)).toBeUndefined()
})

test('a command has only the options that are set, quoted for a shell', () => {
  expect(commandOf({ part: '2/8', only: "a leader's lease", seeds: undefined, quick: true, list: false })).toBe(
    "npm run faults mutants -- --part 2/8 --only 'a leader'\\''s lease' --quick",
  )
})
