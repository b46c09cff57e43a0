import { describe, expect, expectTypeOf, onTestFinished, test, vi } from 'vitest'
import { defineJournaledActor, type ReminderOptions, type Reminders, Walrus, withTestKit } from '#actors/index.js'
import { thisClock } from '#actors/runtime/due-alarm.js'
import { temporaryDirectory } from '../log/fixture.js'
import { type Diary, diaryOf } from './reminding.js'

const START_MS = Date.UTC(2030, 0, 1)
const HOUR_MS = 3_600_000
const YEAR_MS = 365 * 24 * HOUR_MS

function muteWarnings(): string[] {
  const warnings: string[] = []
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((warning) => void warnings.push(String(warning)))
  onTestFinished(() => spy.mockRestore())
  return warnings
}

/** Runs `work` while the kit's date is a year ahead. */
async function aYearAhead(work: () => Promise<void>): Promise<void> {
  const { dateMs } = thisClock
  const realDate = Date
  globalThis.Date = new Proxy(realDate, {
    get: (date, name) => (name === 'now' ? () => realDate.now() + YEAR_MS : Reflect.get(date, name)),
  })
  try {
    expect(dateMs()).toBe(realDate.now() + YEAR_MS)
    await work()
  } finally {
    globalThis.Date = realDate
  }
}

test('a subscription retry that was scheduled while the clock was ahead is due within the maximum backoff', () =>
  withTestKit(async (kit) => {
    const { open, seen, rung } = diaryOf()
    const subscribe = async (): Promise<void> => {
      await kit.walrus.subscribe('notes', await open(kit.walrus), {
        group: 'g',
        method: 'ring',
        checkpoint: { every: 1 },
      })
    }
    await (await kit.walrus.topic('notes', { codec: 'utf8' })).producer().append('note', { key: 'a' })
    await aYearAhead(async () => {
      seen.isBroken = true
      await subscribe()
      await kit.advance(1_000)
      await kit.restart()
    })
    Object.assign(seen, { isBroken: false, rings: [] })
    await subscribe()
    await kit.advance(31_000)
    expect(rung()).toHaveLength(1)
  }))

test('a failed tell emits a warning with the cause', async () => {
  const warnings = muteWarnings()
  await using walrus = await Walrus.open(temporaryDirectory(), { writerThreadsMax: 1 })
  const diary = (await diaryOf().open(walrus)).get('a')
  diary.tell.setAndFail('x')
  await diary.ask.with({ timeoutMs: 60_000 }).notes()
  expect(warnings).toEqual([expect.stringMatching(/diaries\/a has failed.*told to fail/)])
})

test('a failed subscription emits a warning with the cause', () =>
  withTestKit(async (kit) => {
    const warnings = muteWarnings()
    await (await kit.walrus.topic('notes', { codec: 'utf8' })).producer().append('without a key')
    await kit.walrus.subscribe('notes', await diaryOf().open(kit.walrus), { group: 'g' })
    await kit.advance(1_000)
    expect(warnings).toEqual([expect.stringMatching(/group g to topic notes has ended.*has no string key/)])
  }))

describe('a reminder', () => {
  test('activates its passivated entity only when it is due, and not when the log restarts', () =>
    withTestKit(async (kit) => {
      const { open, seen } = diaryOf()
      const diaries = await open(kit.walrus)
      await diaries.get('a').ask.set('late', { at: new Date(START_MS + 2 * HOUR_MS) })
      await diaries.get('a').ask.setQuietly('early', { afterMs: HOUR_MS })
      await kit.restart()
      await open(kit.walrus)
      await kit.advance(START_MS + HOUR_MS - 1 - Date.now())
      expect(seen).toMatchObject({ starts: 1, rings: [] })
      await kit.advance(5 * HOUR_MS)
      expect(seen.rings).toEqual([
        { note: 'early', atMs: START_MS + HOUR_MS },
        { note: 'late', atMs: START_MS + 2 * HOUR_MS },
      ])
    }))

  test('can be replaced or cancelled by name, and once cancelled does not activate its entity, even after a crash', () =>
    withTestKit(async (kit) => {
      const { open, seen, rung } = diaryOf()
      const diaries = await open(kit.walrus)
      await diaries.get('a').ask.set('x', { afterMs: HOUR_MS }, 'first')
      await diaries.get('a').ask.set('x', { afterMs: 2 * HOUR_MS }, 'second')
      await diaries.get('b').ask.set('x', { afterMs: 20_000 })
      await diaries.get('b').ask.cancel('x')
      await kit.crash()
      await open(kit.walrus)
      await kit.advance(3 * HOUR_MS)
      expect([rung(), seen.starts]).toEqual([['second'], 3])
    }))

  test('fires on time after a crash, even if it is not yet in a stored state', () =>
    withTestKit(async (kit) => {
      const { open, seen } = diaryOf()
      await (await open(kit.walrus)).get('a').ask.set('x', { afterMs: 20_000 })
      await kit.crash()
      await open(kit.walrus)
      await kit.advance(HOUR_MS)
      expect(seen.rings).toEqual([{ note: 'x', atMs: START_MS + 20_000 }])
    }))

  test('does not run if it is cancelled while it waits in the mailbox', () =>
    withTestKit(async (kit) => {
      const { open, rung } = diaryOf({ reentrant: false, wait: () => kit.sleep(2_000) })
      const { ask, tell } = (await open(kit.walrus)).get('a')
      await ask.set('x', { afterMs: 1_000 })
      tell.writeSlowly('blocks')
      tell.cancel('x')
      await kit.advance(HOUR_MS)
      expect(rung()).toEqual([])
    }))

  test('is dropped if its command fails, even after an await', () =>
    withTestKit(async (kit) => {
      const { open, rung } = diaryOf({ wait: () => kit.sleep(100) })
      const { ask } = (await open(kit.walrus)).get('a')
      await expect(ask.setAndFail('x')).rejects.toMatchObject({ code: 'ACTOR_FAILED' })
      await expect(kit.until(ask.setSlowly('y', { afterMs: 1 }, true))).rejects.toMatchObject({ code: 'ACTOR_FAILED' })
      await kit.until(ask.setSlowly('z', { afterMs: 1 }, false))
      await kit.advance(HOUR_MS)
      expect(rung()).toEqual(['z'])
    }))

  test('is not set by a slow command if a later command has cancelled it', () =>
    withTestKit(async (kit) => {
      const { open, rung } = diaryOf({ wait: () => kit.sleep(100) })
      const { tell } = (await open(kit.walrus)).get('a')
      tell.setSlowly('x', { afterMs: 1_000 }, false)
      tell.cancel('x')
      await kit.advance(HOUR_MS)
      expect(rung()).toEqual([])
    }))

  test('runs in order of due time after an outage, and runs only once for all the periods that it missed', () =>
    withTestKit(async (kit) => {
      const { open, seen, rung } = diaryOf()
      const { ask } = (await open(kit.walrus)).get('a')
      await ask.set('third', { afterMs: 3 * HOUR_MS })
      await ask.set('hourly', { everyMs: HOUR_MS })
      await ask.set('second', { afterMs: 2 * HOUR_MS })
      await kit.crash()
      await kit.advance(10.5 * HOUR_MS)
      await open(kit.walrus)
      await kit.advance(HOUR_MS)
      expect(rung()).toEqual(['hourly', 'second', 'third', 'hourly'])
      expect(seen.rings[3].atMs).toBe(START_MS + 11 * HOUR_MS)
    }))

  test('keeps its period if onStart sets it at each activation', () =>
    withTestKit(async (kit) => {
      const { open, rung } = diaryOf({ tickMs: HOUR_MS })
      await (await open(kit.walrus)).get('a').ask.notes()
      await kit.advance(3.5 * HOUR_MS)
      expect(rung()).toEqual(['tick', 'tick', 'tick'])
    }))

  test.each(['restart', 'crash', 'no restart', 'passivation'] as const)(
    'runs again within its period if it last ran or failed while the clock was ahead (%s)',
    (end) =>
      withTestKit(async (kit) => {
        muteWarnings()
        const { open, seen, rung } = diaryOf()
        const options = { idleMs: end === 'passivation' ? 500 : HOUR_MS }
        const diaries = await open(kit.walrus, options)
        await diaries.get('a').ask.set('tick', { everyMs: 20_000 })
        await diaries.get('a').ask.set('far', { everyMs: 1_000, afterMs: 2 * YEAR_MS })
        await aYearAhead(async () => {
          await kit.advance(21_000)
          seen.isBroken = true
          await diaries.get('b').ask.set('failed', { at: START_MS })
          await kit.advance(1_500)
          if (end === 'restart' || end === 'crash') await kit[end]()
        })
        await open(kit.walrus, options)
        expect(new Set(rung())).toEqual(new Set(['tick', 'failed']))
        Object.assign(seen, { isBroken: false, rings: [] })
        await kit.advance(41_000)
        expect(new Set(rung())).toEqual(new Set(['tick', 'failed']))
      }),
  )

  test('is postponed for an hour if it keeps crashing the process, and its next attempt causes only one more crash', () =>
    withTestKit(async (kit) => {
      const warnings = muteWarnings()
      let hasCrashed = false
      const crash = (): Promise<void> => {
        hasCrashed = true
        return new Promise(() => {})
      }
      const { open, rung } = diaryOf({ onRing: (note) => (note === 'bad' ? crash() : undefined) })
      const crashesIn = async (ms: number): Promise<number> => {
        let crashes = 0
        for (const untilMs = Date.now() + ms; Date.now() < untilMs && crashes < 10; hasCrashed = false) {
          await kit.advance(ms / 100)
          if (!hasCrashed) continue
          crashes++
          await kit.crash()
          await open(kit.walrus)
        }
        return crashes
      }
      const diaries = await open(kit.walrus)
      await diaries.get('a').ask.set('bad', { afterMs: 1_000 })
      await diaries.get('b').ask.set('good', { afterMs: 1_000 })
      expect(await crashesIn(20_000)).toBe(4)
      expect(rung()).toContain('good')
      expect(warnings).toContainEqual(expect.stringContaining("the reminder 'bad' is postponed"))
      expect([await crashesIn(HOUR_MS - 60_000), await crashesIn(120_000)]).toEqual([0, 1])
    }))

  test('is stored together with the preceding events if it is set after an await', () =>
    withTestKit(async (kit) => {
      const definition = defineJournaledActor<{ hold(): void; release(): void }, number, number>({
        initial: 0,
        apply: (sum, event) => sum + event,
        commands: (_context, { persist, remind }) => ({
          async hold() {
            await kit.sleep(1)
            const persisted = persist(1)
            remind('expiry', { afterMs: HOUR_MS }).release()
            await persisted
          },
          release: () => persist(-1),
        }),
      })
      const holds = await kit.walrus.entities(definition, { topic: 'holds', partitions: 1 })
      await kit.until(holds.get('a').ask.hold())
      const headers: unknown[] = []
      for await (const batch of (await kit.walrus.topic('holds')).read())
        for (const record of batch) headers.push(record.headers)
      expect(headers).toMatchObject([{ reminders: expect.any(Uint8Array) }])
    }))

  test('is retried if its handler throws, with a backoff that survives a crash', () =>
    withTestKit(async (kit) => {
      const warnings = muteWarnings()
      const { open, seen } = diaryOf()
      seen.isBroken = true
      await (await open(kit.walrus)).get('a').ask.set('x', { afterMs: 1_000 })
      await kit.advance(200_000)
      const seconds = seen.rings.map(({ atMs }) => (atMs - START_MS) / 1_000)
      expect(seconds).toEqual([1, 2, 4, 8, 16, 32, 64, 124, 184])
      expect(warnings[0]).toMatch(/reminder 'x' of "a" has failed.*broken/)
      await kit.crash()
      seen.isBroken = false
      const diaries = await open(kit.walrus)
      await kit.advance(HOUR_MS)
      expect(seen.rings.slice(seconds.length)).toEqual([{ note: 'x', atMs: START_MS + 244_000 }])
      expect(await diaries.get('a').ask.notes()).toEqual(['set x', 'x'])
    }))

  test('stays pending if its method no longer exists, and does not block other reminders', () =>
    withTestKit(async (kit) => {
      const warnings = muteWarnings()
      const { open, rung } = diaryOf()
      const { ask } = (await open(kit.walrus)).get('a')
      await ask.setMissing('gone')
      await ask.set('x', { afterMs: 5_000 })
      await kit.advance(10_000)
      expect([rung(), warnings.length]).toEqual([['x'], 4])
      const stored = await (await kit.walrus.storedEntities('diaries')).get('a')
      expect(stored?.reminders).toMatchObject([{ name: 'gone', method: 'gone', failures: 4 }])
    }))

  test('waits while its entity cannot be loaded', () =>
    withTestKit(async (kit) => {
      muteWarnings()
      const { open, seen, rung } = diaryOf()
      await (await open(kit.walrus)).get('a').ask.set('x', { afterMs: HOUR_MS })
      seen.isUnreadable = true
      await kit.advance(HOUR_MS + 300_000)
      expect(rung()).toEqual([])
      seen.isUnreadable = false
      await kit.advance(60_000)
      expect(rung()).toEqual(['x'])
    }))

  test('is refused if its options are invalid, if there are too many, or if the actor is not an entity', () =>
    withTestKit(async (kit) => {
      const { open, definition, rung } = diaryOf()
      const { ask } = (await open(kit.walrus)).get('a')
      const invalid = { cause: { code: 'INVALID_ARGUMENT' } }
      const times = [
        {},
        { afterMs: -1 },
        { afterMs: 1, at: 1 },
        { at: new Date(Number.NaN) },
        { everyMs: 0 },
        { in: 1 },
      ]
      for (const time of times) await expect(ask.set('x', time as ReminderOptions)).rejects.toMatchObject(invalid)
      await expect(ask.set('x', {})).rejects.toMatchObject({
        cause: { message: expect.stringContaining('needs one due time') },
      })
      await expect(ask.set('', { afterMs: 1 })).rejects.toMatchObject(invalid)
      await expect(ask.setMany(1_001)).rejects.toMatchObject({ cause: { code: 'RECORD_TOO_LARGE' } })
      const plain = await kit.walrus.spawn(definition, { name: 'plain' })
      await expect(plain.ask.set('x', { afterMs: 1 })).rejects.toMatchObject({ cause: { field: 'remind' } })
      await kit.advance(HOUR_MS)
      expect(rung()).toEqual([])
    }))

  test("must name one of the entity's messages, which the compiler checks", () => {
    type Messages = ReturnType<Reminders<Diary>['remind']>
    expectTypeOf<Messages['ring']>().toEqualTypeOf<(note: string) => void>()
    expectTypeOf<Messages>().not.toHaveProperty('gone')
  })
})

describe('deleting an entity', () => {
  test.each(['crash', 'restart'] as const)(
    'removes the state, the ids and the reminders, and they stay removed after a %s',
    (end) =>
      withTestKit(async (kit) => {
        const { open, rung } = diaryOf()
        const before = await open(kit.walrus)
        await before.get('a').ask.set('x', { afterMs: HOUR_MS })
        expect(await before.get('a').ask.with({ id: 'one' }).write('old')).toBe(2)
        await before.delete('a')
        await kit[end]()
        const { ask } = (await open(kit.walrus)).get('a')
        await kit.advance(end === 'crash' ? 0 : 2 * HOUR_MS)
        expect(await ask.with({ id: 'one' }).write('new')).toBe(1)
        await kit.advance(2 * HOUR_MS)
        expect([await ask.notes(), rung()]).toEqual([['new'], []])
      }),
  )

  test('takes effect after earlier messages, even slow ones, and before later ones', () =>
    withTestKit(async (kit) => {
      const diaries = await diaryOf({ wait: () => kit.sleep(1_000) }).open(kit.walrus)
      const { ask } = diaries.get('a')
      const calls = [
        ask.writeSlowly('old'),
        diaries.delete('a'),
        ask.write('new'),
        diaries.delete('a'),
        ask.write('last'),
      ]
      expect(await kit.until(Promise.all<unknown>(calls))).toEqual([undefined, undefined, 1, undefined, 1])
      expect(await ask.notes()).toEqual(['last'])
    }))

  test('aborts a handler that hangs', () =>
    withTestKit(async (kit) => {
      const diaries = await diaryOf({ wait: () => new Promise(() => {}) }).open(kit.walrus)
      await diaries.get('a').ask.write('old')
      diaries.get('a').tell.writeSlowly('never')
      await kit.until(diaries.delete('a', { timeoutMs: 60_000 }))
      expect(await diaries.get('a').ask.notes()).toEqual([])
    }))

  test('succeeds even if the entity cannot be loaded', () =>
    withTestKit(async (kit) => {
      const { open, seen } = diaryOf()
      const diaries = await open(kit.walrus)
      await diaries.get('a').ask.write('old')
      await kit.advance(HOUR_MS)
      seen.isUnreadable = true
      await expect(diaries.get('a').ask.notes()).rejects.toMatchObject({ code: 'ACTOR_FAILED' })
      await diaries.delete('a')
      expect(await diaries.get('a').ask.notes()).toEqual([])
    }))

  test.each(['settle', 'restart'] as const)(
    'leaves no stored state after keepDeletedMs, even if the entity received records from a subscription (%s)',
    (then) =>
      withTestKit(async (kit) => {
        const { open } = diaryOf()
        const options = { keepDeletedMs: HOUR_MS }
        const hasState = async (): Promise<boolean | undefined> => {
          let isStored: boolean | undefined
          for await (const batch of (await kit.walrus.topic('diaries.states')).read())
            for (const { key, bytes } of batch) if (key!.join() === '97') isStored = bytes !== null
          return isStored
        }
        const topic = await kit.walrus.topic<string>('notes', { codec: 'utf8' })
        await topic.producer().append('note', { key: 'a' })
        const diaries = await open(kit.walrus, options)
        await kit.walrus.subscribe(topic, diaries, { group: 'g' })
        await kit.advance(1_000)
        await diaries.delete('a')
        await kit[then]()
        await open(kit.walrus, options)
        await kit.advance(HOUR_MS - 1_000)
        expect(await hasState()).toBe(true)
        await kit.advance(2_000)
        expect(await hasState()).toBe(false)
      }),
  )

  test('does not cause redelivered subscription records to be handled again', () =>
    withTestKit(async (kit) => {
      const { open } = diaryOf()
      const deliver = async (note: string): Promise<void> => {
        const topic = await kit.walrus.topic<string>('notes', { codec: 'utf8' })
        await topic.producer().append(note, { key: 'a' })
        await topic.resetGroup('g', { to: 'start' }).catch(() => {})
        await using subscription = await kit.walrus.subscribe(topic, await open(kit.walrus), { group: 'g' })
        await kit.advance(1_000)
        redelivered = subscription.stats().delivered - 1
      }
      let redelivered = 0
      await deliver('old')
      await (await open(kit.walrus)).delete('a')
      await kit.restart()
      await deliver('new')
      expect([await (await open(kit.walrus)).get('a').ask.notes(), redelivered]).toEqual([['new'], 1])
    }))
})
