import { expect, test } from 'vitest'
import { defineJournaledActor } from '#actors/index.js'
import { openLog, temporaryDirectory } from '../log/fixture.js'
import { collectWarnings, deferred, FAULTY, inject } from '../transaction/support.js'

interface Tally {
  add(amount: number, isStorable: boolean): void
  sum(): number
}

test.each(['is unstorable', 'meets a full disk'])("an entity's state drops an event that %s", async (why) => {
  collectWarnings()
  const directory = temporaryDirectory()
  const walrus = await openLog(directory, { ...FAULTY, onEvent() {} })
  const seen = deferred()
  const tally = defineJournaledActor<Tally, number, { amount: number; note: unknown }>({
    initial: 0,
    apply: (sum, event) => sum + event.amount,
    commands: (_context, { state, persist }) => ({
      add(amount: number, isStorable: boolean) {
        const persisted = persist({ amount, note: isStorable ? null : Promise.resolve() })
        const before = state()
        return persisted.catch((error) => {
          seen.resolve({ before, after: state() })
          throw error
        })
      },
      sum: () => state(),
    }),
  })
  const entity = (await walrus.entities(tally, { topic: 'tallies', partitions: 1 })).get('a')
  await entity.ask.add(1, true)
  const isDiskFull = why === 'meets a full disk'
  if (isDiskFull) inject(directory, { topic: 'tallies', call: 'write', action: 'ENOSPC' })
  const refused = entity.ask.add(10, isDiskFull).catch(() => 'refused')
  expect(await seen.promise).toEqual({ before: 11, after: 1 })
  inject(directory)
  expect(await refused).toBe('refused')
  expect(await entity.ask.sum()).toBe(1)
})
