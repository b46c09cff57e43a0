import { expect, test } from 'vitest'
import { defineActor, defineJournaledActor, NonRetryableError, WalrusError, withTestKit } from '#actors/index.js'
import { collectAttempts } from '../handlers/kinds.js'
import { openLog, temporaryDirectory } from '../log/fixture.js'
import { collectWarnings, FAULTY, fill, inject, numbers } from '../transaction/support.js'

interface Sink {
  onRecords(records: { value: number }[]): void
}

const KINDS = {
  plain: (sink: Sink) => defineActor<Sink>(() => sink),
  journaled: (sink: Sink) =>
    defineJournaledActor<Sink, number, number>({
      journal: () => ({ topic: 'journal' }),
      initial: 0,
      apply: (sum) => sum,
      commands: () => sink,
    }),
}
const ONE_BY_ONE = { group: 'g', recordsMax: 1, inFlightMax: 1 }
const QUIET = { onEvent() {} }

test.for(['plain', 'journaled'] as const)(
  "a %s actor's NonRetryableError ends the subscription at that record",
  (kind) =>
    withTestKit(async (kit) => {
      const warnings = collectWarnings()
      const topic = await fill(kit.walrus, 'in', 4)
      const calls: number[] = []
      const onRecords: Sink['onRecords'] = ([{ value }]) => {
        calls.push(value)
        if (value === 2) throw new NonRetryableError('never')
      }
      const subscription = await kit.walrus.subscribe(
        topic,
        await kit.walrus.spawn(KINDS[kind]({ onRecords })),
        ONE_BY_ONE,
      )
      expect(await kit.until(subscription.ended)).toMatchObject({
        reason: 'failed',
        error: { code: 'ACTOR_FAILED', cause: { message: 'never' } },
      })
      expect([calls, (await topic.describeGroup('g')).lag]).toEqual([[0, 1, 2], 2])
      expect(warnings).toEqual([expect.stringContaining('delivers no more records')])
    }, QUIET),
)

test('a handler that finds no room is postponed, and uses up no restart', () =>
  withTestKit(async (kit) => {
    const [topic, warnings, attempts] = [await fill(kit.walrus, 'in', 1), collectWarnings(), collectAttempts()]
    const freedMs = Date.now() + 3_600_000
    const onRecords = (): void => {
      if (Date.now() < freedMs) throw new Error('wrapped', { cause: new WalrusError('TOPIC_FULL', 'out/0 is full') })
    }
    const actor = await kit.walrus.spawn(KINDS.plain({ onRecords }), { supervision: { restartsMax: 1 } })
    const subscription = await kit.walrus.subscribe(topic, actor, ONE_BY_ONE)
    expect(await kit.until(Promise.race([topic.caughtUp('g'), subscription.ended]), 3_700_000)).toBeUndefined()
    expect(new Set(attempts.map(({ attempt, outcome }) => `${attempt} ${outcome}`))).toEqual(
      new Set(['1 postponed', '1 done']),
    )
    expect([attempts.at(-2)!.delayMs, warnings]).toEqual([10_000, [expect.stringContaining('out/0 is full')]])
  }, QUIET))

test("each record's attempts are published", () =>
  withTestKit(async (kit) => {
    const [topic, attempts] = [await fill(kit.walrus, 'in', 2), collectAttempts()]
    let calls = 0
    const onRecords = (): void => {
      if (calls++ === 0) throw new Error('once')
    }
    await kit.walrus.subscribe(topic, await kit.walrus.spawn(KINDS.plain({ onRecords })), { group: 'g' })
    await kit.until(topic.caughtUp('g'))
    const [retried, done] = [
      { attempt: 1, outcome: 'retried', delayMs: 20 },
      { attempt: 2, outcome: 'done' },
    ]
    expect(attempts).toMatchObject([retried, retried, { ...done, offset: 0 }, { ...done, offset: 1 }])
  }, QUIET))

test('a subscription waits while its cursor cannot be written for lack of room', async () => {
  const warnings = collectWarnings()
  const directory = temporaryDirectory()
  const walrus = await openLog(directory, { ...FAULTY, ...QUIET })
  const topic = await fill(walrus, 'in', 1)
  const seen = new Set<number>()
  const actor = await walrus.spawn(KINDS.plain({ onRecords: ([{ value }]) => void seen.add(value) }))
  const subscription = await walrus.subscribe(topic, actor, { ...ONE_BY_ONE, checkpoint: { every: 1 } })
  await topic.caughtUp('g')
  inject(directory, { topic: '__cursors', call: 'write', action: 'ENOSPC' })
  await topic.appendBatch([1, 2, 3])
  await expect.poll(() => warnings.join()).toContain('waits for room')
  inject(directory)
  expect(await Promise.race([topic.caughtUp('g'), subscription.ended])).toBeUndefined()
  expect([...seen]).toEqual(numbers(4))
})

test.for(['retryMs', 'timeoutMs', 'deadLetters'])("an actor's subscription refuses %s", (name) =>
  withTestKit(async ({ walrus }) => {
    const [topic, actor] = await Promise.all([fill(walrus, 'in', 1), walrus.spawn(KINDS.plain({ onRecords() {} }))])
    await expect(walrus.subscribe(topic, actor, { group: 'g', [name]: 1 })).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
    })
  }),
)
