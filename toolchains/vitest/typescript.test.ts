import { mkdtempSync } from 'node:fs'
import { expect, test } from 'vitest'
import { Walrus } from 'walrus-log'
import { exercise } from './exercise.cjs'

test('an entity written in TypeScript runs', async () => {
  const walrus = await Walrus.open(mkdtempSync('data-'))
  const counters = await walrus.entities(new URL('./src/counter.ts', import.meta.url), { topic: 'counters' })
  expect(await exercise(walrus, counters)).toBe('handled 7, counted 7')
  await walrus.close()
})
