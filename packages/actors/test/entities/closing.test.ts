import { expect, test } from 'vitest'
import { defineJournaledActor, type Entities } from '#actors/index.js'
import { openLog } from '../log/fixture.js'
import { PATIENT } from './fixture.js'

interface Account {
  pay(to: string): number
  receive(): number
}

test.each(['the entity type', 'the log'])(
  'a running handler can still ask other entities while %s closes',
  async (what) => {
    const walrus = await openLog()
    const waiting: (() => void)[] = []
    const definition = defineJournaledActor<Account, number, number>({
      initial: 0,
      apply: (sum, cents) => sum + cents,
      commands: (_context, { persist }) => ({
        async pay(to) {
          await new Promise<void>((resolve) => waiting.push(resolve))
          return accounts.get(to).ask.with(PATIENT).receive()
        },
        receive: () => persist(1, (sum) => sum),
      }),
    })
    const accounts: Entities<Account> = await walrus.entities(definition, { topic: 'accounts', partitions: 1 })
    const paying = accounts
      .get('a')
      .ask.with({ ...PATIENT, id: 'payment' })
      .pay('b')
    await expect.poll(() => waiting.length).toBe(1)
    const closing = (what === 'the log' ? walrus : accounts).close()
    await expect(accounts.get('c').ask.receive()).rejects.toMatchObject({ code: 'CLOSED' })
    waiting[0]()
    expect(await paying).toBe(1)
    await closing
  },
)
