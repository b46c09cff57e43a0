import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { newReminder, packChanges, ReminderSet } from '#actors/entities/storage/reminder-set.js'
import { defineJournaledActor, type ReminderOptions, type TestKit, withTestKit } from '#actors/index.js'
import { unpack } from '#actors/log/values/msgpack.js'
import { openLog, temporaryDirectory } from '../log/fixture.js'
import { PATIENT } from './fixture.js'

const START_MS = Date.UTC(2030, 0, 1)
const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const HOURLY = { cron: '0 * * * *' }

interface Billing {
  set(options: ReminderOptions, note?: string): void
  setSlowly(options: ReminderOptions, waitMs: number, note?: string): void
  reset(options: ReminderOptions): void
  invoice(note: string): void
  invoices(): string[]
  isReminded(): boolean
}

interface Habits {
  /** What `onStart` passes to `remind`. */
  onStart?: ReminderOptions
  /** What the reminder's own handler passes to `remind`. */
  again?: ReminderOptions
  handlerMs?: number
  isBroken?: boolean
  /** Collects the `latestDueAt` of each call. */
  latest?: number[]
}

/** An entity that stores the nominal time of each call, as `DDThh:mm` in UTC, followed by the call's note. */
function billingOf(habits: Habits, sleep: TestKit['sleep']) {
  return defineJournaledActor<Billing, string[], string>({
    initial: [],
    apply: (invoices, invoice) => [...invoices, invoice],
    commands: (_context, { state, persist, remind, cancelReminder, currentReminder }) => ({
      onStart: () => habits.onStart && remind('invoice', habits.onStart).invoice(''),
      set: (options, note = '') => remind('invoice', options).invoice(note),
      async setSlowly(options, waitMs, note = '') {
        remind('invoice', options).invoice(note)
        await sleep(waitMs)
      },
      reset(options) {
        cancelReminder('invoice')
        remind('invoice', options).invoice('')
      },
      async invoice(note) {
        if (habits.isBroken) throw new Error('broken')
        if (habits.handlerMs !== undefined) await sleep(habits.handlerMs)
        if (habits.again !== undefined) remind('invoice', habits.again).invoice(`${note}+`)
        const { dueAt, latestDueAt, isExtra } = currentReminder()!
        habits.latest?.push(latestDueAt)
        await persist(`${new Date(dueAt).toISOString().slice(8, 16)}${isExtra ? ' extra' : ''}${note}`)
      },
      invoices: state,
      isReminded: () => currentReminder() !== undefined,
    }),
  })
}

function muteWarnings(): void {
  const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warnings.mockRestore())
}

async function startBilling(kit: TestKit, habits: Habits = {}) {
  const definition = billingOf(habits, kit.sleep.bind(kit))
  const open = () => kit.walrus.entities(definition, { topic: 'billing', partitions: 1 })
  let entities = await open()
  const stored = () => kit.walrus.storedEntities('billing')
  return {
    ref: () => entities.get('a'),
    set: (options: ReminderOptions, note?: string) => entities.get('a').ask.set(options, note),
    invoices: () => kit.until(entities.get('a').ask.invoices()),
    pending: async () => (await (await stored()).get('a'))!.reminders[0],
    run: async () => (await stored()).runReminder('a', 'invoice'),
    async outage(ms: number): Promise<void> {
      await kit.crash()
      await kit.advance(ms)
      entities = await open()
    },
  }
}

/** Runs `work` while the kit's date is off by `byMs`. */
async function withClockOff(byMs: number, work: () => Promise<void>): Promise<void> {
  const kitDate = Date
  globalThis.Date = new Proxy(kitDate, {
    get: (date, name) => (name === 'now' ? () => kitDate.now() + byMs : Reflect.get(date, name)),
  })
  await work().finally(() => Object.assign(globalThis, { Date: kitDate }))
}

describe('a reminder with a calendar', () => {
  test.each([
    ['skips runs once, at the change', '2030-03-30', ['30T01:30', '31T01:00', '01T00:30']],
    ['repeats runs once', '2030-10-26', ['26T00:30', '27T00:30', '28T01:30']],
  ])('for a time that summer time %s', (_what, day, expected) =>
    withTestKit(
      async (kit) => {
        const billing = await startBilling(kit)
        await billing.set({ cron: '30 2 * * *', timeZone: 'Europe/Berlin' })
        await kit.advance(60 * HOUR_MS)
        expect(await billing.invoices()).toEqual(expected)
      },
      { now: new Date(day) },
    ),
  )

  test('starts no earlier than its start, and lists its calendar and its last run', () =>
    withTestKit(async (kit) => {
      const billing = await startBilling(kit)
      await billing.set({ ...HOURLY, at: START_MS + 2 * HOUR_MS })
      await kit.advance(2.5 * HOUR_MS)
      expect(await billing.invoices()).toEqual(['01T02:00'])
      expect(await billing.pending()).toEqual({
        name: 'invoice',
        at: START_MS + 3 * HOUR_MS,
        lastAt: START_MS + 2 * HOUR_MS,
        ...HOURLY,
        timeZone: 'UTC',
        missed: 'one',
        method: 'invoice',
        args: [''],
      })
    }))

  test.each<[ReminderOptions, string[]]>([
    [HOURLY, ['01T01:00', '01T04:00']],
    [{ everyMs: HOUR_MS }, ['01T01:00', '01T04:00']],
    [{ afterMs: HOUR_MS }, ['01T01:00']],
    [{ ...HOURLY, missed: 'each' }, ['01T01:00', '01T02:00', '01T03:00', '01T04:00']],
    [{ everyMs: HOUR_MS, missed: 'each' }, ['01T01:00', '01T02:00', '01T03:00', '01T04:00']],
  ])('has its nominal times after an outage, also if onStart sets it again (%j)', (options, expected) =>
    withTestKit(async (kit) => {
      const billing = await startBilling(kit, options.afterMs ? {} : { onStart: options })
      await billing.set(options)
      await billing.outage(3.5 * HOUR_MS)
      await kit.advance(HOUR_MS)
      expect([await billing.invoices(), await billing.ref().ask.isReminded()]).toEqual([expected, false])
    }),
  )

  test.each<[ReminderOptions, hoursAway: number, latestHours: number[], warnings: number]>([
    [HOURLY, 3, [3, 4], 0],
    [{ everyMs: HOUR_MS }, 3, [3, 4], 0],
    [{ ...HOURLY, missed: 'each' }, 3, [1, 2, 3, 4], 0],
    [{ ...HOURLY, missed: 'each' }, 500_000, [500_000, 500_001], 1],
    [{ everyMs: HOUR_MS, missed: 'each' }, 9000, [9000, 9001], 1],
  ])(
    'knows its latest missed time, and catches up within a bound (%j, %d h)',
    (options, hoursAway, latestHours, warnings) =>
      withTestKit(async (kit) => {
        muteWarnings()
        const latest: number[] = []
        const billing = await startBilling(kit, { latest })
        await billing.set(options)
        await billing.outage((hoursAway + 0.5) * HOUR_MS)
        await kit.advance(HOUR_MS)
        expect(latest.map((ms) => (ms - START_MS) / HOUR_MS)).toEqual(latestHours)
        const { calls } = vi.mocked(process.emitWarning).mock
        expect(
          calls.filter(([text]) => /'invoice' of "a".* from 2030-01-01T01.* ran as one/.test(String(text))),
        ).toHaveLength(warnings)
      }),
  )

  test('keeps an overdue occurrence if onStart changes the calendar', () =>
    withTestKit(async (kit) => {
      const habits = { onStart: HOURLY }
      const billing = await startBilling(kit, habits)
      await billing.invoices()
      habits.onStart = { cron: '45 * * * *' }
      await billing.outage(2.5 * HOUR_MS)
      await kit.advance(HOUR_MS)
      expect(await billing.invoices()).toEqual(['01T01:00', '01T02:45'])
    }))

  test.each([
    ['is idle', 0.5 * HOUR_MS, false],
    ['is running', 5 * MINUTE_MS, false],
    ['is overdue', 0, true],
  ])('continues from a reminder with a plain period that %s', (_what, sinceMs, hasOutage) =>
    withTestKit(async (kit) => {
      const plain = { everyMs: HOUR_MS, at: START_MS + HOUR_MS }
      const habits: Habits = { onStart: plain, handlerMs: 10 * MINUTE_MS }
      const billing = await startBilling(kit, habits)
      await billing.invoices()
      await kit.advance(2.5 * HOUR_MS)
      habits.onStart = { ...plain, missed: 'each' }
      if (hasOutage) await billing.outage(HOUR_MS)
      else await kit.advance(0.5 * HOUR_MS + sinceMs).then(() => billing.set(habits.onStart!))
      await kit.advance(START_MS + 4.5 * HOUR_MS - Date.now())
      expect(await billing.invoices()).toEqual(['01T01:00', '01T02:00', '01T03:00', '01T04:00'])
    }),
  )

  test('keeps its backoff if onStart changes its arguments after each failure', () =>
    withTestKit(async (kit) => {
      muteWarnings()
      let [starts, tries] = [0, 0]
      const definition = defineJournaledActor<{ wake(): void; fail(start: number): void }, null, null>({
        initial: null,
        apply: () => null,
        commands: (_context, { remind }) => ({
          onStart: () => remind('x', HOURLY).fail(starts++),
          wake() {},
          fail() {
            if (++tries < 20) throw new Error('broken')
          },
        }),
      })
      await (await kit.walrus.entities(definition, { topic: 'failing', partitions: 1 })).get('a').ask.wake()
      await kit.advance(HOUR_MS + 10_000)
      // After 0, 1, 3 and 7 seconds.
      expect(tries).toBe(4)
    }))

  test('is postponed if it keeps crashing the process, even if onStart changes its arguments', () =>
    withTestKit(async (kit) => {
      muteWarnings()
      let [starts, tries] = [0, 0]
      const definition = defineJournaledActor<{ wake(): void; crash(start: number): void }, null, null>({
        initial: null,
        apply: () => null,
        commands: (_context, { remind }) => ({
          onStart: () => remind('x', { cron: '* * * * * *' }).crash(starts++),
          wake() {},
          crash: () => new Promise(() => void tries++),
        }),
      })
      const open = () => kit.walrus.entities(definition, { topic: 'crashing', partitions: 1 })
      await (await open()).get('a').ask.wake()
      for (let step = 0, crashes = 0; step < 100; step++) {
        await kit.advance(200)
        if (tries === crashes) continue
        crashes++
        await kit.crash()
        await open()
      }
      expect(tries).toBe(4)
    }))

  test('does not repeat an occurrence that is running when a command replaces it', () =>
    withTestKit(async (kit) => {
      const billing = await startBilling(kit, { handlerMs: 10 * MINUTE_MS })
      await billing.set(HOURLY, ' old')
      await kit.advance(65 * MINUTE_MS)
      await billing.set(HOURLY, ' new')
      await kit.advance(70 * MINUTE_MS)
      // This command is stored only after the running occurrence.
      await kit.advance(50 * MINUTE_MS)
      billing.ref().tell.setSlowly(HOURLY, 20 * MINUTE_MS, ' slow')
      await kit.advance(70 * MINUTE_MS)
      expect(await billing.invoices()).toEqual(['01T01:00 old', '01T02:00 new', '01T03:00 new', '01T04:00 slow'])
    }))

  test('takes effect once if its entity restarts while the handler is waiting', () =>
    withTestKit(async (kit) => {
      muteWarnings()
      let runs = 0
      const definition = defineJournaledActor<Pick<Billing, 'set'> & { count(): void; fail(): void }, number, number>({
        initial: 0,
        apply: (count) => count + 1,
        commands: (_context, { persist, remind }) => ({
          set: (options) => remind('x', options).count(),
          count: () => kit.sleep(2 * MINUTE_MS).then(() => persist(1, () => void runs++)),
          fail: () => Promise.reject(new Error('told to fail')),
          // The first run of `count` ends during this hook.
          onRestart: () => kit.sleep(2 * MINUTE_MS),
        }),
      })
      const { ask, tell } = (await kit.walrus.entities(definition, { topic: 'counts', partitions: 1 })).get('a')
      await ask.set(HOURLY)
      await kit.advance(61 * MINUTE_MS)
      tell.fail()
      await kit.advance(30 * MINUTE_MS)
      expect([runs, (await (await kit.walrus.storedEntities('counts')).get('a'))?.state?.value]).toEqual([1, 1])
    }))

  test('runs each missed occurrence once if its own handler sets it again', () =>
    withTestKit(async (kit) => {
      const again = { ...HOURLY, missed: 'each' } as const
      const billing = await startBilling(kit, { again })
      await billing.set(again)
      await billing.outage(3.5 * HOUR_MS)
      await kit.advance(MINUTE_MS)
      expect(await billing.invoices()).toEqual(['01T01:00', '01T02:00+', '01T03:00++'])
    }))

  test('is not held up by overlapping commands that set it unchanged', () =>
    withTestKit(async (kit) => {
      const billing = await startBilling(kit)
      for (let count = 0; count < 5; count++) {
        billing.ref().tell.setSlowly(HOURLY, 30 * MINUTE_MS)
        await kit.advance(20 * MINUTE_MS)
      }
      expect(await billing.invoices()).toEqual(['01T01:00'])
    }))

  test('repeats no nominal time after the clock has gone back, unless it is cancelled', () =>
    withTestKit(async (kit) => {
      const billing = await startBilling(kit)
      await withClockOff(3 * HOUR_MS, async () => {
        await billing.set(HOURLY)
        await kit.advance(HOUR_MS)
      })
      await billing.set({ cron: '0,30 * * * *' })
      await billing.outage(0)
      await kit.advance(3.5 * HOUR_MS)
      expect(await billing.invoices()).toEqual(['01T04:00', '01T04:30'])
      await withClockOff(-3 * HOUR_MS, () => billing.ref().ask.reset(HOURLY))
      expect(await billing.pending()).toMatchObject({ at: START_MS + 2 * HOUR_MS })
    }))

  test('gets an extra run from runReminder, unless that retries a failed occurrence', () =>
    withTestKit(async (kit) => {
      muteWarnings()
      const habits = { isBroken: false }
      const billing = await startBilling(kit, habits)
      await billing.set(HOURLY)
      await kit.advance(10 * MINUTE_MS)
      await billing.run()
      await kit.advance(MINUTE_MS)
      expect(await billing.pending()).not.toHaveProperty('lastAt')
      habits.isBroken = true
      await kit.advance(HOUR_MS)
      await billing.outage(0)
      expect(await billing.pending()).toMatchObject({ ...HOURLY, dueAt: START_MS + HOUR_MS, error: 'Error: broken' })
      habits.isBroken = false
      await billing.run()
      await kit.settle()
      expect(await billing.invoices()).toEqual(['01T00:10 extra', '01T01:00'])
      expect(await billing.pending()).toMatchObject({ at: START_MS + 2 * HOUR_MS })
    }))

  test('is refused if its options are invalid', () =>
    withTestKit(async (kit) => {
      muteWarnings()
      const billing = await startBilling(kit)
      const refused: [object, string][] = [
        [{ cron: 'monthly' }, 'cron'],
        [{ cron: null }, 'cron'],
        [{ cron: '0 0 30 2 *' }, 'cron'],
        [{ ...HOURLY, everyMs: 1 }, 'cron'],
        [{ ...HOURLY, timeZone: 'Europe/Atlantis' }, 'timeZone'],
        [{ everyMs: 1, timeZone: 'UTC' }, 'timeZone'],
        [{ afterMs: 1, missed: 'each' }, 'missed'],
        [{ ...HOURLY, missed: 'all' }, 'missed'],
        [{ ...HOURLY, at: 1, afterMs: 1 }, 'options'],
      ]
      for (const [options, field] of refused)
        await expect(kit.until(billing.set(options))).rejects.toMatchObject({
          cause: { code: 'INVALID_ARGUMENT', field },
        })
    }))

  test('is stored in a form that survives the retries of release 0.4.0', () => {
    const calendar = { ...HOURLY, timeZone: 'Europe/Berlin', missed: 'each', atMs: null, startMs: 5 } as const
    const packed = packChanges([newReminder('x', { atMs: 5, everyMs: 0, calendar }, 'invoice', Uint8Array.of(0x90), 0)])
    // That release calls the stored method, and keeps five elements when the call fails.
    const [[name, atMs, everyMs, method, args]] = unpack(packed) as [[string, number, number, string, Uint8Array]]
    expect(method).toBe('walrus:calendar')
    expect(ReminderSet.restore(packChanges([[name, atMs, everyMs, method, args, 1, 1_005]])).list()).toMatchObject([
      { ...HOURLY, timeZone: 'Europe/Berlin', missed: 'each', method: 'invoice', args: [], dueAt: 5, failures: 1 },
    ])
  })

  test('fails without calling its handler if the process does not know its time zone, and can be replaced', async () => {
    muteWarnings()
    const directory = temporaryDirectory()
    const definition = billingOf({}, async () => {})
    const calendar = { ...HOURLY, timeZone: 'Europe/Atlantis', missed: 'one', atMs: null, startMs: 0 } as const
    const reminders = packChanges([
      newReminder('invoice', { atMs: 0, everyMs: 0, calendar }, 'invoice', Uint8Array.of(0x91, 0xa0), 0),
    ])
    const walrus = await openLog(directory)
    await (await walrus.topic('billing', { partitions: 1, codec: 'msgpack' }))
      .producer()
      .append('opened', { key: 'a', headers: { reminders } })
    const { ask } = (await walrus.entities(definition, { topic: 'billing', partitions: 1 })).get('a')
    const stored = await walrus.storedEntities('billing')
    const error = async () => (await stored.get('a'))?.reminders[0].error
    await expect.poll(error).toBeTruthy()
    expect(await error()).toContain('in Europe/Atlantis; upgrade Node, or replace the reminder')
    expect(await ask.with(PATIENT).invoices()).toEqual(['opened'])
    await ask.with(PATIENT).set({ cron: '0 0 29 2 *' })
    await expect.poll(() => ask.with(PATIENT).invoices()).toEqual(['opened', '01T00:00'])
  })
})
