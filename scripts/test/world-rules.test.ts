import { expect, it } from 'vitest'
import { catalog, staleLines } from '../mutation/catalog.mjs'
import { withSwitches } from '../mutation/find-mutants.mjs'
import { keyOf } from '../mutation/selection.mjs'

const entries = catalog()

it('every mutant still matches the code, and names a test that exists', () => {
  expect(staleLines(entries)).toEqual([])
})

it('every mutant has its own key, so that it can be replayed alone', () => {
  const byKey = new Map(entries.map((entry) => [keyOf(entry), entry]))
  expect(entries.filter((entry) => byKey.get(keyOf(entry)) !== entry).map(({ name }) => name)).toEqual([])
})

it('a file keeps all its switches, whether or not its rules name its package', () => {
  const place = { line: 1, what: '', from: 0, to: 0, kind: 'call' } as const
  const files = ['log/partition-log.js', '@core/log/partition-log.js']
  const changed = withSwitches(files.map((file, index) => ({ ...place, file, number: index + 1 })))
  expect([...changed.values()].map((text) => text.match(/mutantOf\(\d+/g)?.sort())).toEqual([
    ['mutantOf(1', 'mutantOf(2'],
  ])
})
