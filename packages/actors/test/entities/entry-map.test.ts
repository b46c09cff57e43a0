import { expect, test } from 'vitest'
import { KeyEntry } from '#actors/entities/storage/entry.js'
import { EntryMap } from '#actors/entities/storage/entry-map.js'

/** With FNV's own offset basis as the seed, 'costarring' and 'liquid' have one hash. */
const FNV_BASIS = 0x811c_9dc5 / 2 ** 32
const KEYS = ['costarring', 'liquid', '', 'long'.repeat(20)]

test('every order of additions and deletions agrees with a Map, also for keys with one hash', () => {
  const steps = 6
  for (let order = 0; order < KEYS.length ** steps; order++) {
    const [map, model] = [new EntryMap(FNV_BASIS), new Map()]
    for (let step = 0; step < steps; step++) {
      const key = KEYS[Math.floor(order / KEYS.length ** step) % KEYS.length]
      if (model.delete(key)) map.delete(key)
      else map.add(model.getOrInsert(key, new KeyEntry(key)))
    }
    for (const key of KEYS) {
      if (!model.has(key)) map.delete(key)
      expect(map.get(key)).toBe(model.get(key))
    }
    expect([...map.values()].map(({ key }) => key).sort()).toEqual([...model.keys()].sort())
  }
})

test('a key whose hash is taken is listed after the others', () => {
  const map = new EntryMap(FNV_BASIS)
  for (const key of ['costarring', 'liquid', 'other']) map.add(new KeyEntry(key))
  expect([...map.values()].map(({ key }) => key)).toEqual(['costarring', 'other', 'liquid'])
})
