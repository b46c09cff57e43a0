// Answers of a journaled actor on a shared log, where another actor may have taken its journal.

import { expect, test } from 'vitest'
import { defineJournaledActor } from '#actors/index.js'
import { openLog, temporaryDirectory } from '../log/fixture.js'

class Unstorable {
  readonly amount = 1
}

interface Account {
  add(amount: number): number
  addUnstorable(): void
  balance(): number
}

const account = defineJournaledActor<Account, number, { amount: number }>({
  initial: 0,
  apply: (balance: number, event: { amount: number }) => balance + event.amount,
  journal: () => ({ topic: 'account' }),
  commands: (_context, { state, persist }) => ({
    add: (amount: number) => persist({ amount }, (balance) => balance),
    addUnstorable: () => persist(new Unstorable()),
    balance: () => state(),
  }),
})

async function open() {
  const walrus = await openLog(temporaryDirectory(), { shared: true, durability: 'os', onEvent() {} })
  const first = await walrus.spawn(account, { name: 'first' })
  await first.ask.add(100)
  return { walrus, first }
}

test("a read does not fail with a later command's event", async () => {
  const { first } = await open()
  const [read, write] = await Promise.allSettled([first.ask.balance(), first.ask.addUnstorable()])
  expect([read, write]).toMatchObject([{ value: 100 }, { reason: { code: 'ACTOR_FAILED' } }])
  expect(await first.ask.balance()).toBe(100)
})

test("a replaced actor does not answer a read, even if a later command's event fails before it is fenced", async () => {
  const { walrus, first } = await open()
  const second = await walrus.spawn(account, { name: 'second' })
  expect(await second.ask.add(-100)).toBe(0)
  const [read] = await Promise.allSettled([first.ask.balance(), first.ask.addUnstorable()])
  expect(read).toMatchObject({ reason: { code: 'ACTOR_FAILED' } })
})
