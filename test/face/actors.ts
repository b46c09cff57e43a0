import { expect, test } from 'vitest'
import { defineActor, defineJournaledActor, type SubscribedRecord } from 'walrus-log'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { appendNumbers, numbers, sorted } from '../../packages/cluster/test/support/numbers.js'
import { type Host, programUrl, uses } from './hosts.js'

export type Account = typeof import('./programs/account.js')

export function actorTests(host: Host): void {
  test('a journaled actor recovers its state after each restart, with and without a snapshot', async () => {
    const walrus = await host.walrus(uses('journal.alice'))
    let total = 0
    // The second incarnation persists no event, and the fourth starts from a snapshot.
    for (const deposits of [2, 0, 4, 1]) {
      const account = await walrus.spawn<Account>(programUrl('account'), { name: 'alice', placement: 'shared' })
      expect(await account.ask.balance()).toBe(total)
      for (const cents of numbers(1, deposits + 1)) total = await account.ask.deposit(cents)
      await walrus.stop(account)
    }
    expect(total).toBe(14)
  })

  test('a journaled actor stops answering once another has written to its journal', async () => {
    const walrus = await host.walrus(uses('journal.taken'))
    const account = defineJournaledActor<{ deposit(cents: number): void; balance(): number }, number, number>({
      journal: () => ({ topic: 'journal.taken' }),
      initial: 0,
      apply: (balance, cents) => balance + cents,
      commands: (_context, { state, persist }) => ({ deposit: (cents) => persist(cents), balance: state }),
    })
    const spawn = async (by: typeof walrus) => (await by.spawn(account)).ask.with({ timeoutMs: 60_000 })
    const first = await spawn(walrus)
    await first.deposit(100)
    expect(await first.balance()).toBe(100)
    const second = await spawn((await host.peer?.()) ?? walrus)
    await second.deposit(-100)
    await expect(first.balance()).rejects.toMatchObject({ code: 'ACTOR_FAILED', cause: { code: 'PRODUCER_FENCED' } })
    expect(await second.balance()).toBe(0)
  })

  test('a reminder survives a restart of the entities, and a deleted entity returns to its initial state', async () => {
    const topics = ['alarms', 'alarms.states', 'alarms.answers', 'alarms.inbox']
    const walrus = await host.walrus({ produce: topics, consume: topics, group: ['entities'] })
    const alarm = defineJournaledActor<{ set(afterMs: number): void; ring(): void; rings(): number }, number, 'rang'>({
      initial: 0,
      apply: (rings) => rings + 1,
      commands: (_context, { state, persist, remind }) => ({
        set: (afterMs) => remind('alarm', { afterMs }).ring(),
        ring: () => persist('rang'),
        rings: state,
      }),
    })
    const patient = { timeoutMs: 60_000 }
    const before = await walrus.entities(alarm, { topic: 'alarms', partitions: 1 })
    await before.get('a').ask.with(patient).set(200)
    await before.close()
    await using after = await walrus.entities(alarm, { topic: 'alarms' })
    const { rings } = after.get('a').ask.with(patient)
    await until('the reminder has fired', async () => (await rings()) === 1)
    await after.delete('a', patient)
    expect(await rings()).toBe(0)
    const events: unknown[] = []
    for await (const batch of (await walrus.topic('alarms')).read()) for (const { value } of batch) events.push(value)
    expect(events).toEqual(['rang'])
  })

  test('a subscription delivers records to an actor, and the next subscription resumes after the handled records', async () => {
    const walrus = await host.walrus(uses('payments', 'ledger'))
    const payments = await walrus.topic<number>('payments', { codec: 'json', partitions: 2 })
    const seen: number[] = []
    const actor = await walrus.spawn(
      defineActor(() => ({
        onRecords: (records: SubscribedRecord<number>[]) => void seen.push(...records.map(({ value }) => value)),
      })),
    )
    for (const from of [0, 50]) {
      const subscription = await walrus.subscribe(payments, actor, { group: 'ledger' })
      await appendNumbers(payments, from, from + 50)
      await until('all records have arrived', async () => seen.length >= from + 50)
      await subscription.stop()
    }
    expect(sorted(seen)).toEqual(numbers(0, 100))
  })

  test('a subscription stops if its signal is already aborted, and is rejected if the signal is invalid', async () => {
    const walrus = await host.walrus({
      produce: ['late', 'unfed.inbox'],
      consume: ['late', 'unfed.answers'],
      group: ['late'],
    })
    const late = await walrus.topic<number>('late', { codec: 'json' })
    await using accounts = await walrus.entities<Account>(programUrl('account'), { topic: 'unfed', threads: 0 })
    const actor = await walrus.spawn(defineActor(() => ({ onRecords() {} })))
    const options = { group: 'late', signal: AbortSignal.abort() }
    expect(await (await walrus.subscribe(late, actor, options)).ended).toEqual({ reason: 'stopped' })
    await expect(walrus.subscribe(late, accounts, { ...options, signal: 5 as never })).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      field: 'signal',
    })
  })

  test('entities recover their state after a restart, and deduplicate both records and messages that have an id', async () => {
    const walrus = await host.walrus({
      ...uses('fees', 'fees', 'entities'),
      admin: ['accounts', 'accounts.states', 'accounts.inbox', 'accounts.answers'],
    })
    const fees = await walrus.topic<number>('fees', { codec: 'json' })
    await fees.producer().append(100, { key: 'key 0' })
    const keys = numbers(0, 8).map((number) => `key ${number}`)
    for (const round of [1, 2]) {
      await using accounts = await walrus.entities<Account>(programUrl('account'), {
        topic: 'accounts',
        partitions: 2,
        awakeMax: 1,
      })
      await using subscription = await walrus.subscribe(fees, accounts, { group: 'fees' })
      await until('the record is handled', async () => (await subscription.lag()) === 0)
      const ask = (key: string, id?: string) => accounts.get(key).ask.with({ id, timeoutMs: 60_000 })
      const fee = (key: string): number => (key === 'key 0' ? 100 : 0)
      expect(await Promise.all(keys.map((key) => ask(key, 'gift').deposit(10)))).toEqual(
        keys.map((key) => fee(key) + 10),
      )
      expect(await Promise.all(keys.map((key) => ask(key).deposit(1)))).toEqual(
        keys.map((key) => fee(key) + 10 + round),
      )
    }
    expect((await (await walrus.topic('accounts.inbox')).stats()).groups).toMatchObject([{ group: 'entities', lag: 0 }])
  })
}
