import { expect, test } from 'vitest'
import { YoungMap } from '#actors/runtime/young-map.js'

test('a young map has the entries of a Map, in their order, through many copies', () => {
  const [young, plain] = [new YoungMap<number, number>(), new Map<number, number>()]
  for (let step = 0; step < 20_000; step++) {
    for (const map of [young, plain]) {
      map.set((step * 7) % 101, step)
      map.delete((step * 13) % 103)
      if (step % 5000 === 0) map.clear()
    }
    if (step % 97 > 0) continue
    expect([...young]).toEqual([...plain])
    expect([young.size, young.has(5), young.get(5)]).toEqual([plain.size, plain.has(5), plain.get(5)])
  }
})

test('a loop over a young map sees its own deletions', () => {
  const map = new YoungMap<number, number>()
  for (let key = 0; key < 10_000; key++) map.set(key, key)
  let visits = 0
  for (const key of map.keys()) {
    visits++
    map.delete(key)
    map.delete(key + 1)
  }
  expect([visits, map.size]).toEqual([5000, 0])
})
