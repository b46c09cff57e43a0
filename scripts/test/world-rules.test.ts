import { expect, it } from 'vitest'
import { catalog, staleLines } from '../mutation/catalog.mjs'
import { keyOf } from '../mutation/selection.mjs'

const entries = catalog()

it('every mutant still matches the code, and names a test that exists', () => {
  expect(staleLines(entries)).toEqual([])
})

it('every mutant has its own key, so that it can be replayed alone', () => {
  const byKey = new Map(entries.map((entry) => [keyOf(entry), entry]))
  expect(entries.filter((entry) => byKey.get(keyOf(entry)) !== entry).map(({ name }) => name)).toEqual([])
})
