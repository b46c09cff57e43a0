import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { type ScheduleOptions, type Topic, type Walrus, withTestKit } from '#actors/index.js'
import { checkCalendar, nextInCalendar, runAt } from '#actors/runtime/calendar.js'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const iso = (ms: unknown): string => new Date(ms as number).toISOString().slice(5, 16)

function timesOf(cron: string, timeZone: string, from: string, count: number): string {
  let ms = Date.parse(from)
  return Array.from({ length: count }, () => {
    ms = nextInCalendar(cron, timeZone, ms)
    return iso(ms)
  }).join(' ')
}

describe('a calendar', () => {
  test.each([
    ['0 2 1 * *', 'Europe/Berlin', '2027-02-15', '03-01T01:00 04-01T00:00'],
    ['0 0 29 2 *', 'UTC', '2027-01-01', '02-29T00:00 02-29T00:00'],
    ['0 0 L * *', 'Asia/Kathmandu', '2027-01-01', '01-30T18:15 02-27T18:15'],
    ['5/20 0 * * *', 'America/St_Johns', '2027-01-01', '01-01T03:35 01-01T03:55'],
    ['0 0 13 * FRI', 'UTC', '2027-01-07', '01-08T00:00 01-13T00:00 01-15T00:00'],
    ['@weekly', 'UTC', '2027-01-01', '01-03T00:00 01-10T00:00'],
    ['0\t0 ? * FRIL\n', 'UTC', '2027-01-01', '01-29T00:00 02-26T00:00'],
    ['0 0 0 1-3,5-31 * ?', 'UTC', '2027-01-02', '01-03T00:00 01-05T00:00'],
    // A step of one restricts nothing, so the other day field decides. A range does restrict, even if it has every day.
    ['0 8 */1 * MON', 'UTC', '2027-01-01', '01-04T08:00 01-11T08:00'],
    ['0 8 1 * */1', 'UTC', '2027-01-01', '01-01T08:00 02-01T08:00'],
    ['0 8 */10 * *', 'UTC', '2027-01-01', '01-01T08:00 01-11T08:00'],
    ['0 8 1-31 * MON', 'UTC', '2027-01-01', '01-01T08:00 01-02T08:00'],
    // Skipped times run once, at the change.
    ['30 2 * * *', 'Europe/Berlin', '2027-03-27', '03-27T01:30 03-28T01:00 03-29T00:30'],
    ['0,30 2,3 * * *', 'Europe/Berlin', '2027-03-28', '03-28T01:00 03-28T01:30 03-29T00:00'],
    ['0 0 * * *', 'America/Santiago', '2027-09-04', '09-04T04:00 09-05T04:00 09-06T03:00'],
    ['30 23 * * *', 'America/Nuuk', '2024-03-30T12:00Z', '03-31T01:00 04-01T00:30'],
    ['15 2 * * *', 'Australia/Lord_Howe', '2027-10-02', '10-02T15:30 10-03T15:15'],
    ['0 12 * * *', 'Pacific/Apia', '2011-12-29', '12-29T22:00 12-30T10:00 12-30T22:00'],
    // Repeated times run the first time only.
    ['30 2 * * *', 'Europe/Berlin', '2027-10-30', '10-30T00:30 10-31T00:30 11-01T01:30'],
    ['*/30 * * * *', 'Europe/Berlin', '2027-10-30T23:45Z', '10-31T00:00 10-31T00:30 10-31T02:00'],
    ['30 2 * * *', 'Europe/Berlin', '2027-10-31T01:10Z', '11-01T01:30'],
  ])('%s in %s after %s matches at %s UTC', (cron, timeZone, from, times) => {
    expect(timesOf(cron, timeZone, from, times.split(' ').length)).toBe(times)
  })

  test.each([0, 1, 2, 3, 4, 5, 6])('accepts 29 February on weekday %i, which can be 40 years away', (weekday) => {
    const date = new Date(checkCalendar(`0 0 29 2 +${weekday}`, 'UTC', Date.UTC(2073, 0)))
    expect([iso(date), date.getUTCDay()]).toEqual(['02-29T00:00', weekday])
  })

  test.each([
    ['America/New_York', '2027-03-14'],
    ['America/New_York', '2027-11-07'],
    ['America/Havana', '2027-11-07'],
    ['Australia/Lord_Howe', '2027-04-03'],
    ['Antarctica/Troll', '2027-10-31'],
  ])('agrees with a clock that is read every quarter of an hour, in %s around %s', (timeZone, day) => {
    const clock = new Intl.DateTimeFormat('sv', { timeZone, dateStyle: 'short', timeStyle: 'short' })
    const local = (ms: number): number => Date.parse(`${clock.format(ms).replace(' ', 'T')}Z`)
    const steps = Array.from({ length: 288 }, (_, step) => Date.parse(day) - DAY_MS + step * 900_000)
    // The job runs whenever the latest time shown so far passes 45 minutes after some hour.
    const passed = (ms: number): number => Math.floor((ms - 2_700_000) / HOUR_MS)
    let latest = local(steps[0])
    const runs = steps.filter((ms) => {
      const before = latest
      latest = Math.max(latest, local(ms))
      return passed(latest) > passed(before)
    })
    for (const ms of steps.slice(0, -12))
      expect(nextInCalendar('45 * * * *', timeZone, ms), iso(ms)).toBe(runs.find((run) => run > ms))
  })
})

/** Each record as its value and nominal time. */
async function runsOf(topic: Topic<unknown>): Promise<string[]> {
  const runs: string[] = []
  for await (const batch of topic.read())
    for (const { value, headers } of batch) runs.push(headers ? `${value} ${iso(headers['walrus-due'])}` : `${value}`)
  return runs
}

const NOW = { now: new Date('2027-03-26T12:00Z') }
test('without Temporal, a time zone is refused with that reason, and UTC still works', () => {
  vi.stubGlobal('Temporal', undefined)
  onTestFinished(() => void vi.unstubAllGlobals())
  expect(() => checkCalendar('@daily', 'Europe/Berlin', 0)).toThrow('needs Temporal')
  expect(checkCalendar('@daily', 'UTC', 0)).toBe(DAY_MS)
})

const NIGHTLY = { id: 'nightly', cron: '30 2 * * *', timeZone: 'Europe/Berlin' }
const topicOf = ({ walrus }: { walrus: Walrus }) => walrus.topic<unknown>('jobs', { codec: 'json' })

describe('in the test kit', () => {
  test('a job that every start declares runs once a night, through crashes and the change to summer time', () =>
    withTestKit(async (kit) => {
      const statuses = []
      for (let start = 0; start < 8; start++) {
        statuses.push((await (await topicOf(kit)).schedule(start, { ...NIGHTLY, replace: start === 4 })).status)
        await kit.advance(9 * HOUR_MS)
        await kit.crash()
      }
      expect(statuses.join(' ')).toBe('created kept kept kept replaced kept kept kept')
      expect(await runsOf(await topicOf(kit))).toEqual(['0 03-27T01:30', '4 03-28T01:00', '4 03-29T00:30'])
    }, NOW))

  test('replacing a job with the same period does not postpone it, and another period starts from now', () =>
    withTestKit(async (kit) => {
      const topic = await topicOf(kit)
      for (let hour = 0; hour < 5; hour++, await kit.advance(HOUR_MS))
        await topic.schedule(hour, { id: 'job', everyMs: 2 * HOUR_MS, replace: true })
      await topic.schedule('new', { id: 'job', everyMs: 3 * HOUR_MS, replace: true })
      await kit.advance(3 * HOUR_MS)
      expect(await runsOf(topic)).toEqual(['1 03-26T14:00', '3 03-26T16:00', 'new 03-26T20:00'])
    }, NOW))

  test('missed occurrences run as one with the first missed time, or each in order among the other records', () =>
    withTestKit(async (kit) => {
      const topic = await topicOf(kit)
      await Promise.all([
        topic.schedule('each', { everyMs: HOUR_MS, missed: 'each' }),
        topic.schedule('one', { cron: '@hourly' }),
        topic.schedule('plain', { afterMs: 2.5 * HOUR_MS }),
      ])
      await kit.crash({ downMs: 3.5 * HOUR_MS })
      await kit.advance(HOUR_MS)
      expect((await runsOf(await topicOf(kit))).join(', ')).toBe(
        'each 03-26T13:00, one 03-26T13:00, each 03-26T14:00, plain, each 03-26T15:00, each 03-26T16:00, one 03-26T16:00',
      )
    }, NOW))

  test('a period that starts in the past runs at once and keeps its phase, without a backlog', () =>
    withTestKit(async (kit) => {
      const topic = await topicOf(kit)
      await topic.schedule('daily', { everyMs: DAY_MS, at: 0, missed: 'each' })
      await kit.advance(DAY_MS)
      expect(await runsOf(topic)).toEqual(['daily 03-26T00:00', 'daily 03-27T00:00'])
    }, NOW))

  test("an occurrence has the record's headers, except those that would misidentify it", () =>
    withTestKit(async (kit) => {
      const topic = await topicOf(kit)
      const own = { n: 1n << 60n, when: new Date(5), nested: { list: [1] } }
      const headers = { ...own, 'walrus-manual': true, 'walrus-job': 'other', tracestate: 'a=b' }
      const { dueAt } = await topic.schedule(1, { id: 'job', everyMs: HOUR_MS, headers })
      await kit.advance(HOUR_MS)
      const seen = []
      for await (const batch of topic.read()) for (const record of batch) seen.push(record.headers)
      const { traceparent: _, ...rest } = seen[0]!
      expect([seen.length, rest]).toEqual([1, { ...own, 'walrus-job': 'job', 'walrus-due': dueAt }])
    }))

  test('calls for one id take effect in call order, even if none is awaited', () =>
    withTestKit(async (kit) => {
      const topic = await topicOf(kit)
      const schedule = async (value: number, replace = false) =>
        (await topic.schedule(value, { id: 'a', afterMs: 1000, replace })).status
      const calls = [
        schedule(1),
        schedule(2),
        topic.cancelScheduled('a'),
        topic.cancelScheduled('a'),
        schedule(3),
        schedule(4, true),
        schedule(5),
      ]
      expect(await Promise.all(calls)).toEqual(['created', 'kept', true, false, 'created', 'replaced', 'kept'])
      await kit.advance(1000)
      expect(await runsOf(topic)).toEqual(['4'])
    }))

  test("a number as an id never names another record, and a generated id can be used like the application's own", () =>
    withTestKit(async (kit) => {
      const topic = await topicOf(kit)
      const { id } = await topic.schedule('generated', { afterMs: 1000 })
      const [offset] = id.split('-')
      expect(await topic.cancelScheduled(offset)).toBe(false)
      expect(await topic.schedule('number', { id: offset, afterMs: 1000 })).toMatchObject({ status: 'created' })
      expect(await topic.schedule('again', { id, afterMs: 2000, replace: true })).toMatchObject({
        id,
        status: 'replaced',
      })
      await kit.advance(2000)
      expect(await runsOf(topic)).toEqual(['number', 'again'])
    }))

  test.each<[string, ScheduleOptions]>([
    ['cron', { cron: '61 * * * *' }],
    ['cron', { cron: '0 0 30 2 *' }],
    ['cron', { cron: '0 0 1-7 * +MON#2' }],
    ['cron', { cron: '* * * *' }],
    ['cron', { cron: '0 12 * * ? *' }],
    ['cron', { cron: '0 12 ? * 2 *' }],
    ['cron', { cron: '? * * * *' }],
    ['cron', { cron: '2030-01-01T00:00:00' }],
    ['cron', { cron: '@reboot' }],
    ['cron', { cron: '@daily', everyMs: 1000 }],
    ['timeZone', { cron: '@daily', timeZone: 'Europe/Nowhere' }],
    ['timeZone', { cron: '@daily', timeZone: '' }],
    ['timeZone', { cron: '@daily', timeZone: 'BST' }],
    ['timeZone', { cron: '@daily', timeZone: '+01:00' }],
    ['timeZone', { everyMs: 1000, timeZone: 'UTC' }],
    ['everyMs', { everyMs: 0 }],
    ['missed', { afterMs: 1, missed: 'each' }],
    ['replace', { afterMs: 1, replace: true }],
    ['id', { afterMs: 1, id: '' }],
    ['id', { afterMs: 1, id: 'x'.repeat(257) }],
    ['id', { afterMs: 1, id: '\ud800' }],
  ])('%s is refused in %j', (field, options) =>
    withTestKit(async (kit) => {
      const topic = await topicOf(kit)
      await expect(topic.schedule(1, options)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', field })
      expect((await topic.scheduled()).count).toBe(0)
    }),
  )
})

describe('missed occurrences', () => {
  const recurrenceOf = (cron: string, missed: 'one' | 'each') =>
    ({ cron, timeZone: 'Europe/Berlin', everyMs: null, startMs: 0, missed }) as const

  test.each(['30 2 * * *', '*/20 1-3 * * *', '*/15 0 9 * * MON-FRI', '0 0 1,2,L * *'])(
    'of %s that run as one end with the latest, also across a change of the clocks',
    (cron) => {
      for (const month of [2, 9]) {
        const times = [nextInCalendar(cron, 'Europe/Berlin', Date.UTC(2030, month, 25))]
        while (times.length < 32) times.push(nextInCalendar(cron, 'Europe/Berlin', times.at(-1)!))
        for (let at = 0; at < times.length - 1; at++)
          for (const nowMs of [times[at], times[at + 1] - 1])
            expect(runAt(recurrenceOf(cron, 'one'), times[0], nowMs)).toEqual([times[at], times[at + 1]])
      }
    },
  )

  test.each([
    ['* * * * * *', 100_000_000],
    ['* * * * *', 100_000 * 60_000],
    ['0 0 2 1 * *', 366 * DAY_MS],
    ['@hourly', 366 * DAY_MS],
  ])('of %s each run for a backlog of up to %d ms', (cron, boundMs) => {
    const dueMs = nextInCalendar(cron, 'Europe/Berlin', Date.UTC(2030, 0))
    const isOne = (nowMs: number): boolean => runAt(recurrenceOf(cron, 'each'), dueMs, nowMs)[1] > nowMs
    expect([boundMs, boundMs + 1].map((ms) => isOne(dueMs + ms))).toEqual([false, true])
  })
})
