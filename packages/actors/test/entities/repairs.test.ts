import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { failureText } from '#actors/entities/entity-errors.js'
import { RUN_METHOD } from '#actors/entities/storage/reminder-set.js'
import { defineJournaledActor, Walrus, withTestKit } from '#actors/index.js'
import { measurementsOf } from '#actors/views/measurements.js'
import { EVENTUALLY } from '../../../core/test/support/waiting.js'
import { openLog, readAll, temporaryDirectory } from '../log/fixture.js'
import { openCustomers, PATIENT } from './fixture.js'
import { diaryOf } from './reminding.js'
import { simulatedType } from './simulated-type.js'

const HOUR_MS = 3_600_000
const IN_AN_HOUR = { afterMs: HOUR_MS }

function muteWarnings(): void {
  const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warnings.mockRestore())
}

/** Freezes the date, so no reminder falls due and no failure is retried until the test advances it. */
function stopDate() {
  const nowMs = Date.now()
  const clock = vi.spyOn(Date, 'now').mockReturnValue(nowMs)
  onTestFinished(() => clock.mockRestore())
  muteWarnings()
  return { nowMs, moveTo: (ms: number) => clock.mockReturnValue(nowMs + ms) }
}

async function gauges(walrus: Walrus): Promise<number[]> {
  const measured = measurementsOf(await walrus.inspect())
  return ['failing', 'overdue'].flatMap((name) => measured.get(`walrus_reminders_${name}`)!.map(({ value }) => value))
}

describe('while the entities are running', () => {
  test('a failing reminder shows its error and counts as failing until it succeeds, also after a restart', async () => {
    const { nowMs } = stopDate()
    const directory = temporaryDirectory()
    const { open, seen, rung } = diaryOf()
    const first = await openLog(directory)
    const diaries = await open(first, { partitions: 2 })
    seen.isBroken = true
    await diaries.get('b').ask.with(PATIENT).set('later', IN_AN_HOUR)
    await diaries.get('a').ask.with(PATIENT).set('x', { at: 5 })
    const reader = await (await openLog(directory, { readOnly: true })).storedEntities('diaries')
    const failing = {
      key: 'a',
      name: 'x',
      at: nowMs + 1000,
      dueAt: 5,
      method: 'ring',
      args: ['x'],
      failures: 1,
      error: 'Error: broken',
    }
    const later = { key: 'b', name: 'later', at: nowMs + HOUR_MS, method: 'ring', args: ['later'] }
    const listed = { pending: 2, failing: 1, overdue: 0, reminders: [failing, later] }
    await expect.poll(() => reader.reminders()).toStrictEqual(listed)
    await expect.poll(() => gauges(first)).toEqual([1, 0])
    await first.close()
    expect(await reader.reminders()).toStrictEqual(listed)
    expect(await reader.reminders({ only: 'overdue' })).toEqual({ ...listed, reminders: [] })
    expect(await reader.reminders({ limit: 1 })).toEqual({ ...listed, reminders: [failing] })

    const [second, starts] = [await openLog(directory), seen.starts]
    await open(second, { partitions: 2 })
    await expect.poll(() => gauges(second)).toEqual([1, 0])
    expect(seen.starts).toBe(starts)
    seen.isBroken = false
    expect(await (await second.storedEntities('diaries')).runReminder('a', 'x', PATIENT)).toBe(true)
    await expect.poll(() => reader.reminders()).toMatchObject({ pending: 1, failing: 0 })
    await expect.poll(() => gauges(second)).toEqual([0, 0])
    expect(rung()).toEqual(['x', 'x'])
  })

  test('running a periodic reminder early replaces its next run, and leaves later runs on schedule', async () => {
    const { nowMs } = stopDate()
    const walrus = await openLog()
    const { open, rung } = diaryOf()
    await (await open(walrus)).get('a').ask.with(PATIENT).set('x', { everyMs: HOUR_MS })
    const stored = await walrus.storedEntities('diaries')
    expect([await stored.runReminder('a', 'y', PATIENT), await stored.runReminder('b', 'x', PATIENT)]).toEqual([
      false,
      false,
    ])
    expect(await stored.runReminder('a', 'x', PATIENT)).toBe(true)
    const times = { at: nowMs + 2 * HOUR_MS, lastAt: nowMs + HOUR_MS, everyMs: HOUR_MS, missed: 'one' }
    const next = [{ name: 'x', ...times, method: 'ring', args: ['x'] }]
    await expect.poll(async () => (await stored.get('a'))?.reminders).toEqual(next)
    await (await open(walrus)).get('a').ask.with(PATIENT).notes()
    expect([rung(), await stored.get('b')]).toEqual([['x'], undefined])
  })

  test('a running reminder is not started again, and both it and a queued reminder become overdue after a minute', async () => {
    const { moveTo } = stopDate()
    const walrus = await openLog()
    let release = (): void => {}
    const held = new Promise<void>((resolve) => {
      release = resolve
    })
    const { open, rung } = diaryOf({ onRing: () => held })
    const diaries = await open(walrus, { awakeMax: 1 })
    await diaries.get('b').ask.with(PATIENT).set('y', { afterMs: 1 })
    await diaries.get('a').ask.with(PATIENT).set('x', { afterMs: 0 })
    await vi.waitUntil(() => rung().length > 0, EVENTUALLY)
    const stored = await walrus.storedEntities('diaries')
    expect([await stored.runReminder('a', 'x', PATIENT), await gauges(walrus)]).toEqual([true, [0, 0]])
    moveTo(62_000)
    await expect.poll(() => gauges(walrus)).toEqual([0, 2])
    expect(await stored.reminders({ only: 'overdue' })).toMatchObject({
      overdue: 2,
      reminders: [{ key: 'a' }, { key: 'b' }],
    })
    release()
    await expect.poll(() => stored.reminders()).toMatchObject({ pending: 0 })
    expect(rung()).toEqual(['x', 'y'])
  })

  test('runReminder() fails for an entity that cannot be loaded, but the entity can be deleted', async () => {
    const walrus = await openLog()
    const { open, seen } = diaryOf()
    const before = await open(walrus)
    await before.get('a').ask.with(PATIENT).set('x', IN_AN_HOUR)
    await before.close()
    seen.isUnreadable = true
    await open(walrus)
    const stored = await walrus.storedEntities('diaries')
    await expect(stored.runReminder('a', 'x', PATIENT)).rejects.toMatchObject({ code: 'ACTOR_FAILED' })
    expect([await stored.delete('a', PATIENT), await stored.delete('a', PATIENT)]).toEqual([true, false])
  })

  test('an entity in another thread can be deleted through an attached log', async () => {
    const walrus = await openLog()
    const customers = await openCustomers(walrus, { threads: 1, partitions: 1 })
    await customers.get('a').ask.with(PATIENT).pay(5)
    await using attached = await Walrus.attach(walrus.handle())
    expect(await (await attached.storedEntities('customers')).delete('a', PATIENT)).toBe(true)
    expect(await customers.get('a').ask.with(PATIENT).pay(1)).toBe(1)
  })
})

describe('while the entity type is not running', () => {
  async function stopped(directory = temporaryDirectory()) {
    const diary = diaryOf()
    const walrus = await openLog(directory)
    const diaries = await diary.open(walrus)
    for (const key of ['a', 'b', 'c'])
      await diaries
        .get(key)
        .ask.with({ ...PATIENT, id: 'one' })
        .set(key, IN_AN_HOUR)
    await diaries.close()
    return { ...diary, walrus, directory, stored: await walrus.storedEntities('diaries') }
  }

  test('changes are stored at once, and take effect at the next start', async () => {
    const { nowMs } = stopDate()
    const { open, rung, walrus, stored } = await stopped()
    const changes = [
      stored.runReminder('a', 'a', PATIENT),
      stored.runReminder('a', 'z', PATIENT),
      stored.delete('b', PATIENT),
    ]
    expect(await Promise.all(changes)).toEqual([true, false, true])
    expect((await stored.reminders()).reminders).toMatchObject([
      { key: 'a', at: nowMs, dueAt: nowMs + HOUR_MS },
      { key: 'c' },
    ])
    expect([rung(), await stored.delete('b', PATIENT)]).toEqual([[], false])
    const diaries = await open(walrus)
    await expect.poll(() => diaries.get('a').ask.with(PATIENT).notes()).toEqual(['set a', 'a'])
    expect(
      await diaries
        .get('b')
        .ask.with({ ...PATIENT, id: 'one' })
        .write('new'),
    ).toBe(1)
  })

  test('changes take effect even if the entities start concurrently', async () => {
    const { open, walrus, stored } = await stopped()
    for (const [index, key] of ['a', 'b', 'c'].entries()) {
      const deleted = stored.delete(key, PATIENT)
      for (let reads = 0; reads < 2 * index; reads++) await stored.get(key)
      await using diaries = await open(walrus)
      expect([await deleted, await diaries.get(key).ask.with(PATIENT).notes()]).toEqual([true, []])
    }
  })

  test('a deletion takes effect even if the events topic was rolled back and the stored states are newer', async () => {
    const { open, walrus, directory } = await stopped()
    await walrus.close()
    const [events, saved] = [path.join(directory, 'default', 'diaries'), temporaryDirectory()]
    fs.cpSync(events, saved, { recursive: true })
    const later = await openLog(directory)
    const diaries = await open(later)
    for (const note of ['lost', 'too']) await diaries.get('a').ask.with(PATIENT).write(note)
    await diaries.delete('b', PATIENT)
    await later.close()
    fs.rmSync(events, { recursive: true })
    fs.cpSync(saved, events, { recursive: true })
    const restored = await openLog(directory)
    expect(await (await restored.storedEntities('diaries')).delete('a', PATIENT)).toBe(true)
    const after = await open(restored)
    expect(await Promise.all(['a', 'b', 'c'].map((key) => after.get(key).ask.with(PATIENT).notes()))).toEqual([
      [],
      [],
      ['set c'],
    ])
  })

  test("the first deletion makes the entities unreadable by earlier releases, regardless of the definition's version", async () => {
    const walrus = await openLog()
    const definition = defineJournaledActor<{ add(): void }, number, number>({
      version: 2,
      migrate: { state: Number, event: Number },
      initial: 0,
      apply: (count) => count + 1,
      commands: (_context, { persist }) => ({ add: () => persist(1) }),
    })
    const counters = await walrus.entities(definition, { topic: 'counters', partitions: 1 })
    await counters.get('a').ask.with(PATIENT).add()
    await counters.close()
    expect(await (await walrus.storedEntities('counters')).delete('a', PATIENT)).toBe(true)
    expect((await readAll(await walrus.topic('counters.states'))).at(-1)?.value).toMatchObject({
      version: 2,
      hasControl: true,
    })
  })

  test('a read-only log, a bad argument and an aborted signal are refused', async () => {
    const { stored, directory } = await stopped()
    const reader = await (await openLog(directory, { readOnly: true })).storedEntities('diaries')
    const signal = AbortSignal.abort({ code: 'aborted' })
    const refusals = [
      reader.delete('nobody'),
      reader.runReminder('a', 'a'),
      stored.runReminder('a', 1 as never),
      stored.delete('a', { timeoutMs: -1 }),
      stored.reminders({ only: 'all' as never }),
      stored.reminders({ limit: -1 }),
      stored.reminders({ signal }),
      stored.get('a', { signal }),
      stored.list({ signal })[Symbol.asyncIterator]().next(),
      stored.delete('a', { signal }),
    ].map((call) => call.then(String, (error) => error.field ?? error.code))
    expect((await Promise.all(refusals)).join(' ')).toBe(
      'READ_ONLY READ_ONLY name timeoutMs only limit aborted aborted aborted aborted',
    )
  })
})

describe('reminder repairs in the test kit', () => {
  test('a reminder that is run early and fails is retried with the backoff, and its later runs are on time after a restart', () =>
    withTestKit(async (kit) => {
      muteWarnings()
      const { open, seen } = diaryOf()
      const startMs = Date.now()
      await (await open(kit.walrus)).get('a').ask.set('x', { everyMs: HOUR_MS })
      seen.isBroken = true
      await (await kit.walrus.storedEntities('diaries')).runReminder('a', 'x')
      await kit.advance(500)
      seen.isBroken = false
      await kit.advance(1_000)
      await kit.restart()
      await open(kit.walrus)
      await kit.advance(3 * HOUR_MS)
      expect(seen.rings.map(({ atMs }) => atMs - startMs)).toEqual([0, 1_000, 2 * HOUR_MS, 3 * HOUR_MS])
    }))

  test('a failing reminder is counted after a restart, and becomes overdue if its entity cannot be loaded', () =>
    withTestKit(async (kit) => {
      muteWarnings()
      const { open, seen } = diaryOf()
      seen.isBroken = true
      await (await open(kit.walrus)).get('a').ask.set('x', { afterMs: 0 })
      await kit.advance(20_000)
      await kit.restart()
      await open(kit.walrus, { idleMs: 100 })
      await kit.advance(1_000)
      expect(await gauges(kit.walrus)).toEqual([1, 0])
      seen.isUnreadable = true
      await kit.advance(100_000)
      expect(await gauges(kit.walrus)).toEqual([1, 1])
      expect(await (await kit.walrus.storedEntities('diaries')).delete('a')).toBe(true)
      await kit.advance(1_000)
      expect(await gauges(kit.walrus)).toEqual([0, 0])
    }))
})

test('a request to run a reminder takes effect once, even if its reply is lost and it is resent to the next shard', async () => {
  const { log, start, ask, outcome } = simulatedType(true)
  const runner = await start({
    initial: 0,
    apply: (count) => count + 1,
    commands: (_context, { remind }) => ({ set: () => remind('x', { everyMs: HOUR_MS }).ring(), ring() {} }),
  })
  await outcome(ask('a', 'set'))
  const [{ answers, events, inbox }] = log.partitions
  const [eventsFrom, inboxFrom] = [events.next, inbox.next]
  answers.owner = {}
  expect(await outcome(ask('a', RUN_METHOD, 'x'))).toBe(true)
  const requests = events.records.filter(({ offset, headers }) => offset >= eventsFrom && headers?.['id'] !== undefined)
  expect([inbox.next - inboxFrom, requests.length]).toEqual([2, 1])
  await runner.stop()
})

test("a failure's text includes its cause, and is truncated to 500 bytes at a character boundary", () => {
  expect(failureText(new TypeError('fetch failed', { cause: new Error('refused') }))).toBe(
    'TypeError: fetch failed (Error: refused)',
  )
  expect(failureText(new Error('😀'.repeat(500)))).toBe(`Error: ${'😀'.repeat(123)}`)
})
