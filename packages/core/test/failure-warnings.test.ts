import { expect, test } from 'vitest'
import { FailureWarnings } from '#core/failure-warnings.js'

function recorded() {
  const clock = { nowMs: 0 }
  const emitted: string[] = []
  const warnings = new FailureWarnings({ emit: ({ words }) => emitted.push(words), now: () => clock.nowMs })
  return { clock, emitted, warnings }
}

test('a warning names each cause once, even if the causes form a cycle', () => {
  const { emitted, warnings } = recorded()
  const root = new Error('ExpiredToken')
  const error = new Error('the PUT failed (status 400)', { cause: new Error('status 400', { cause: root }) })
  root.cause = error
  warnings.warn('store', 'no upload', error)
  expect(emitted).toEqual(['no upload: the PUT failed (status 400): ExpiredToken'])
})

test('a flood of warnings of one kind is limited and counted, and does not suppress other kinds', () => {
  const { clock, emitted, warnings } = recorded()
  for (let round = 0; round < 2; round++) {
    for (let partition = 0; partition < 1000; partition++) warnings.warn('sync', `partition ${partition}`)
  }
  warnings.warn('store', 'no upload')
  warnings.warn('store', 'no upload')
  expect(emitted).toEqual([...[0, 1, 2, 3, 4].map((partition) => `partition ${partition}`), 'no upload'])
  clock.nowMs = 60_000
  warnings.warn('sync', 'partition 0')
  expect(emitted.slice(6)).toEqual(['partition 0 (similar warnings omitted: 1995)'])
})
