// A deploy adds a command, and the entity is still in the old process.

import { defineJournaledActor } from '@walrus-log/actors'
import { expect, onTestFinished, test } from 'vitest'
import { until } from '../../../core/test/support/waiting.js'
import { temporaryDirectory } from '../support/temporary.js'
import { openShared } from './sharers.js'

interface Account {
  cents(): number
  isNew(): boolean
  refund(): void
  onRefunds(): void
}

const version = (isNew: boolean) =>
  defineJournaledActor<Account, number, number>({
    initial: 0,
    apply: (cents, change) => cents + change,
    commands(_context, { state, persist }) {
      const added = isNew && { refund: () => persist(-1), onRefunds: () => persist(-100) }
      return { cents: state, isNew: () => isNew, ...added } as Account
    },
  })

test('an ask and a tell say that an older process may have the entity, and a record waits for the new one', async () => {
  const warnings: string[] = []
  const { emitWarning } = process
  process.emitWarning = (warning) => void warnings.push(String(warning))
  onTestFinished(() => void Object.assign(process, { emitWarning }))
  const directory = temporaryDirectory()
  const [old, next] = [await openShared(directory), await openShared(directory)]
  const options = { topic: 'accounts', partitions: 1 }
  await (await old.entities(version(false), options)).get('ada').ask.cents()
  const accounts = await next.entities(version(true), options)
  const ada = accounts.get('ada')
  expect(await ada.ask.isNew()).toBe(false)

  const older = 'during a deploy, an older process may have the entity'
  await expect(ada.ask.refund()).rejects.toMatchObject({
    code: 'UNKNOWN_MESSAGE',
    message: expect.stringContaining(`'refund'; ${older}`),
  })
  expect([ada.tell.refund(), ada.tell.refund()]).toEqual([true, true])
  await ada.ask.cents()
  const refunds = await next.topic('refunds', { codec: 'json' })
  await refunds.append({}, { key: 'ada' })
  const subscription = await next.subscribe('refunds', accounts, {
    group: 'g',
    method: 'onRefunds',
    deadLetters: 'dead',
  })
  await until(() => subscription.stats().redelivered > 0)
  expect(warnings).toEqual([
    expect.stringMatching(`a tell to an entity of accounts was dropped: .*'refund'; ${older}`),
    expect.stringMatching(`group g cannot deliver records of refunds .*'onRefunds'; ${older}`),
  ])

  await old.close()
  await until(async () => (await ada.ask.cents()) === -100)
  await subscription.stop()
})
