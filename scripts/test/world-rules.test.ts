import { expect, it } from 'vitest'
import { staleLines } from '../mutation/catalog.mjs'

it('every mutant still matches the code, and names a test that exists', () => {
  expect(staleLines()).toEqual([])
})
