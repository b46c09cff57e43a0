import { expect, test } from 'vitest'
import { defineJournaledActor, type ListedEntity, type StoredEntities } from 'walrus-log'
import { entityRights, mergeRights, NO_RIGHTS } from '#cluster/security/rights.js'
import { walrus as command } from '../../packages/command/test/support/walrus-command.js'
import type { ClusterHost, Host } from './hosts.js'

interface Tab {
  add(euros: number): void
  total(): unknown
}

const PATIENT = { timeoutMs: 60_000 }

const euros = defineJournaledActor<Tab, number, number>({
  initial: 0,
  apply: (total, amount) => total + amount,
  commands: (_context, { state, persist }) => ({ add: (amount) => persist(amount), total: () => state() }),
})

const cents = defineJournaledActor<Tab, { cents: number }, { cents: number }>({
  version: 2,
  migrate: { state: (total) => ({ cents: 100 * total }), event: (amount) => ({ cents: 100 * amount }) },
  initial: { cents: 0 },
  apply: (total, event) => ({ cents: total.cents + event.cents }),
  commands: (_context, { state, persist }) => ({
    add: (amount) => persist({ cents: 100 * amount }),
    total: () => state(),
  }),
})

async function listed(stored: StoredEntities, prefix?: string): Promise<ListedEntity[]> {
  const all: ListedEntity[] = []
  for await (const entity of stored.list({ prefix })) all.push(entity)
  return all
}

export function storedEntityTests(host: Host): void {
  test('entities stored by two versions of the code can be listed and read without that code', async () => {
    const walrus = await host.walrus(entityRights({ entities: ['tabs'] }))
    const options = { topic: 'tabs', partitions: 1 }
    const old = await walrus.entities(euros, options)
    for (const key of ['bob', 'ada']) await old.get(key).ask.with(PATIENT).add(2)
    await old.close()
    await using tabs = await walrus.entities(cents, options)
    await tabs.get('ada').ask.with(PATIENT).add(3)
    const stored = await (await host.walrus({ consume: ['tabs', 'tabs.states'] })).storedEntities('tabs')
    expect(await listed(stored)).toEqual([
      { key: 'ada', partition: 0, version: 2, eventsAfterState: 1, reminders: 0 },
      { key: 'bob', partition: 0, version: 1, eventsAfterState: 0, reminders: 0 },
    ])
    expect(await listed(stored, 'b')).toMatchObject([{ key: 'bob' }])
    expect(await stored.get('ada')).toMatchObject({
      isCurrent: false,
      state: { value: 2, version: 1 },
      events: [{ value: { cents: 300 }, version: 2 }],
    })
    expect(await stored.get('bob')).toMatchObject({ isCurrent: true, state: { value: 2 }, events: [] })
    expect(await stored.get('eve')).toBeUndefined()
    expect(await tabs.get('ada').ask.with(PATIENT).total()).toEqual({ cents: 500 })
    await expect(walrus.storedEntities('no-tabs')).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC' })
    await expect(walrus.storedEntities('tabs.inbox')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })

  test("a client can run a reminder and delete an entity without having the entities' code", async () => {
    const walrus = await host.walrus(entityRights({ entities: ['charges'] }))
    const bill = defineJournaledActor<{ open(): void; charge(): void; total(): number }, number, number>({
      initial: 0,
      apply: (total, amount) => total + amount,
      commands: (_context, { state, persist, remind }) => ({
        open: () => remind('charge', { afterMs: 3_600_000 }).charge(),
        charge: () => persist(5),
        total: state,
      }),
    })
    const bills = await walrus.entities(bill, { topic: 'charges', partitions: 2 })
    for (const key of ['ada', 'bob']) await bills.get(key).ask.with(PATIENT).open()
    const rights = mergeRights(entityRights({ ask: ['charges'] }), {
      ...NO_RIGHTS,
      consume: ['charges', 'charges.states'],
    })
    const stored = await (await host.walrus(rights)).storedEntities('charges')
    expect(await stored.reminders()).toMatchObject({ pending: 2, failing: 0, overdue: 0 })
    expect([
      await stored.runReminder('ada', 'charge', PATIENT),
      await stored.runReminder('ada', 'other', PATIENT),
    ]).toEqual([true, false])
    await expect.poll(() => bills.get('ada').ask.with(PATIENT).total()).toBe(5)
    expect([await stored.delete('ada', PATIENT), await stored.delete('ada', PATIENT)]).toEqual([true, false])
    expect(await bills.get('ada').ask.with(PATIENT).total()).toBe(0)
    await bills.close()
    const outcome = await stored.delete('bob', PATIENT).catch(({ code }) => code)
    expect(outcome).toBe(host.kind === 'log' ? true : 'ACTOR_STOPPED')
  })

  test('non-reentrant entities refuse an ask that would form a cycle', async () => {
    const walrus = await host.walrus(entityRights({ entities: ['relays'] }))
    const relay = defineJournaledActor<{ pass(keys: string[]): string }, number, number>({
      initial: 0,
      reentrant: false,
      apply: (state) => state,
      commands: () => ({
        pass: ([key, ...rest]): Promise<string> =>
          relays
            .get(key)
            .ask.with(PATIENT)
            .pass(rest)
            .catch(({ message }) => message),
      }),
    })
    await using relays = await walrus.entities(relay, { topic: 'relays', partitions: 1 })
    expect(await relays.get('a').ask.with(PATIENT).pass(['b', 'a'])).toMatch(/^DEADLOCK: .*"a" -> relays "b"/)
  })
}

export function clusterEntityTests(host: ClusterHost): void {
  test('a process that starts with old code during a rollout sends messages but runs no entities', async () => {
    const options = { topic: 'invoices', partitions: 2 }
    const keys = ['a', 'b', 'c', 'd', 'e', 'f']
    await using next = await (await host.walrus()).entities(cents, options)
    await Promise.all(keys.map((key) => next.get(key).ask.with(PATIENT).add(1)))
    await using old = await (await host.connect()).entities(euros, options)
    await Promise.all(keys.map((key) => old.get(key).ask.with(PATIENT).add(1)))
    expect(await Promise.all(keys.map((key) => old.get(key).ask.with(PATIENT).total()))).toEqual(
      keys.map(() => ({ cents: 200 })),
    )
    const flags = ['--json', '--cluster', (await host.addresses()).join()]
    const json = async (...words: string[]) => JSON.parse((await command(['entity', ...words, ...flags])).stdout)
    expect((await json('list', 'invoices')).entities).toMatchObject(keys.map(() => ({ version: 2 })))
    await Promise.all([old.close(), next.close()])
    expect((await json('get', 'invoices', 'a')).entity).toMatchObject({
      isCurrent: true,
      state: { value: { cents: 200 } },
    })
    expect((await json('get', 'invoices', 'z')).entity).toBeNull()
  })
}
