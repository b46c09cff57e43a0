import { mkdtempSync } from 'node:fs'
import { expect, test } from 'vitest'
import { Walrus } from 'walrus-log'
import { exercise, runJob } from './exercise.cjs'

test('an entity and a job written in TypeScript run', async () => {
  const walrus = await Walrus.open(mkdtempSync('data-'))
  const counters = await walrus.entities(new URL('./src/counter.ts', import.meta.url), { topic: 'counters' })
  await runJob(walrus, new URL('./src/job.ts', import.meta.url))
  expect(await exercise(walrus, counters)).toBe('handled 7, counted 7')
  await walrus.close()
})
