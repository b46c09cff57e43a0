import { describe, expect, test, vi } from 'vitest'
import {
  defineActor,
  defineJournaledActor,
  defineRouter,
  type SubscribedRecord,
  type TestKit,
  withTestKit,
} from '#actors/index.js'
import type { ReceivedRecord } from '#actors/subscription/subscription.js'
import { measurementsOf } from '#actors/views/measurements.js'
import { openLog, workerUrl } from '../log/fixture.js'

const never = (): Promise<void> => new Promise(() => {})
const silent = defineActor(() => ({ wait: never }), { reentrant: true })
const silentEntity = defineJournaledActor<{ wait(): void }, number, number>({
  initial: 0,
  apply: (state) => state,
  commands: () => ({ wait: never }),
})

/** An actor or entity that notes the size of each message, and never answers. */
function holding(sizes: number[]) {
  const onRecords = (records: readonly SubscribedRecord[]): Promise<void> => {
    sizes.push(records.length)
    return never()
  }
  return defineJournaledActor<{ onRecords: typeof onRecords }, number, number>({
    initial: 0,
    apply: (state) => state,
    commands: () => ({ onRecords }),
  })
}

async function twentyRecords({ walrus }: TestKit) {
  const topic = await walrus.topic<string>('orders', { codec: 'utf8' })
  for (let index = 0; index < 20; index++) await topic.append('a', { key: `key-${index}` })
  return topic
}

describe('timeoutMs', () => {
  test('limits the ask of an actor and of an entity', () =>
    withTestKit(async (kit) => {
      const entities = await kit.walrus.entities(silentEntity, { topic: 'silent' })
      for (const { ask } of [await kit.walrus.spawn(silent), entities.get('a')]) {
        const startedAt = Date.now()
        await expect(kit.until(ask.with({ timeoutMs: 70 }).wait())).rejects.toMatchObject({ code: 'ASK_TIMEOUT' })
        expect(Date.now() - startedAt).toBe(70)
      }
    }))

  test('is checked by the calls that change an entity', () =>
    withTestKit(async ({ walrus }) => {
      const entities = await walrus.entities(silentEntity, { topic: 'silent' })
      const stored = await walrus.storedEntities('silent')
      const calls = [
        (options: object) => entities.delete('a', options),
        (options: object) => stored.delete('a', options),
        (options: object) => stored.runReminder('a', 'ring', options),
      ]
      for (const call of calls) {
        await call({ timeoutMs: 70 })
        await expect(call({ timeoutMs: 0 })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', field: 'timeoutMs' })
      }
    }))
})

test('mailbox.bytesMax limits a mailbox', () =>
  withTestKit(async ({ walrus }) => {
    expect((await walrus.spawn(silent, { mailbox: { bytesMax: 4096 } })).address.mailboxBytes).toBe(4096)
  }))

test.each([
  ['actor', { recordsMax: 3, inFlightMax: 2 }, [3, 3]],
  ['actor', { checkpoint: { every: 5 } }, [5]],
  ['entities', { inFlightMax: 2 }, [1, 1]],
])('a subscription (%s) with %j leaves %j unanswered', (target, limits, expected) =>
  withTestKit(async (kit) => {
    const { walrus } = kit
    const topic = await twentyRecords(kit)
    const sizes: number[] = []
    const options = { group: 'group', ...limits }
    if (target === 'actor') await walrus.subscribe(topic, await walrus.spawn(holding(sizes), { name: 'a' }), options)
    else await walrus.subscribe(topic, await walrus.entities(holding(sizes), { topic: 'holding' }), options)
    await kit.advance(100)
    expect(sizes).toEqual(expected)
  }),
)

test('entities pass checkpoint on to their consumer', () =>
  withTestKit(async (kit) => {
    const topic = await twentyRecords(kit)
    const consumer = vi.spyOn(topic, 'consumer')
    const entities = await kit.walrus.entities(holding([]), { topic: 'holding' })
    await kit.walrus.subscribe(topic, entities, { group: 'group', checkpoint: { every: 3 } })
    expect(consumer).toHaveBeenCalledWith('group', expect.objectContaining({ checkpoint: { every: 3 } }))
  }))

test('a snapshot and the metrics count undelivered messages', async () => {
  const walrus = await openLog()
  const ref = await walrus.spawn(silent)
  await walrus.stop(ref)
  ref.tell.wait()
  const snapshot = await walrus.inspect()
  expect(snapshot.undelivered.total).toBe(1)
  expect(snapshot.at).toBeGreaterThan(0)
  const measured = measurementsOf(snapshot)
  expect(measured.get('walrus_actor_undelivered_total')).toContainEqual(expect.objectContaining({ value: 1 }))
})

describe('keyText and valueOrNull', () => {
  const KEYS = ['partition', 'offset', 'timestamp', 'key', 'headers', 'value']

  test.each(['in this thread', 'in another thread', 'behind a router'])('reach an actor %s', async (place) => {
    const walrus = await openLog()
    const topic = await walrus.topic<string | null>('names', { codec: 'utf8' })
    await topic.append('a', { key: 'zoë' })
    await topic.append(null, { key: 'zoë' })
    await topic.append('b')
    type Module = typeof import('../workers/log-record-getters.js')
    const url = workerUrl('record-getters')
    const { default: definition }: Module = await import(String(url))
    const ref = place === 'in this thread' ? await walrus.spawn(definition) : await walrus.spawn<Module>(url)
    const router = await walrus.spawn(defineRouter({ by: 'round-robin' }), { args: { routees: [ref] } })
    await walrus.subscribe(topic, place === 'behind a router' ? router : ref, { group: 'group' })
    await expect
      .poll(() => ref.ask.seen())
      .toEqual([
        { keyText: 'zoë', valueOrNull: 'a', keys: KEYS, extra: [] },
        { keyText: 'zoë', valueOrNull: null, keys: KEYS, extra: [] },
        { keyText: null, valueOrNull: 'b', keys: KEYS, extra: [] },
      ])
  })

  test('reach an entity, and are not stored with a record that it persists', () =>
    withTestKit(async (kit) => {
      const seen: unknown[] = []
      type Protocol = { onRecords(records: readonly ReceivedRecord<string>[]): void }
      const keeper = defineJournaledActor<Protocol, number, SubscribedRecord<string>>({
        initial: 0,
        apply: (count) => count + 1,
        commands: (_context, { persist }) => ({
          onRecords([record]) {
            seen.push(record.keyText, record.valueOrNull)
            return persist(record)
          },
        }),
      })
      const topic = await kit.walrus.topic<string>('names', { codec: 'utf8' })
      await topic.append('a', { key: 'zoë' })
      await kit.walrus.subscribe(topic, await kit.walrus.entities(keeper, { topic: 'kept' }), { group: 'group' })
      await kit.advance(100)
      expect(seen).toEqual(['zoë', 'a'])
      const stored = await (await kit.walrus.storedEntities('kept')).get('zoë')
      expect(stored!.events.map(({ value }) => Object.keys(value as object))).toEqual([KEYS])
    }))
})
