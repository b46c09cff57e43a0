import { defineJournaledActor, type OpenOptions, Walrus } from '@walrus-log/actors'
import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'
import { memoryServer } from '../support/memory-server.js'

const SECOND_MS = 1000
const EACH_SECOND = { cron: '* * * * * *', timeZone: 'Europe/Berlin', missed: 'each' } as const
const PATIENTLY = { timeoutMs: 120_000 }

const ticker = defineJournaledActor<{ start(): void; tick(): void; ticks(): number[] }, number[], number>({
  initial: [],
  apply: (ticks, dueAt) => [...ticks, dueAt],
  commands: (_context, { state, persist, remind, currentReminder }) => ({
    start: () => remind('tick', EACH_SECOND).tick(),
    tick: () => persist(currentReminder()!.dueAt),
    ticks: state,
  }),
})

/** An application that declares a recurring record and a reminder at each start. */
async function start(place: string, options: OpenOptions) {
  const walrus = await Walrus.open(place, { writerThreadsMax: 1, lockWaitMs: 60_000, ...options })
  onTestFinished(() => walrus.close().catch(() => {}))
  const jobs = await walrus.topic('jobs', { codec: 'json', partitions: 2 })
  const { status } = await jobs.schedule({}, { id: 'tick', ...EACH_SECOND, replace: true })
  const ask = (await walrus.entities(ticker, { topic: 'tickers', partitions: 1 })).get('a').ask.with(PATIENTLY)
  await ask.start()
  /** The nominal times of the records, and those of the reminder's calls. */
  const times = async (): Promise<number[][]> => {
    const appended: number[] = []
    for await (const batch of jobs.read())
      for (const { headers } of batch) appended.push(headers!['walrus-due'] as number)
    return [appended, await ask.ticks()]
  }
  const timesUntil = async (untilMs: number): Promise<number[][]> => {
    await expect.poll(async () => (await times()).every((each) => each.at(-1)! >= untilMs)).toBe(true)
    return times()
  }
  return { walrus, status, timesUntil }
}

test('a takeover and a restored backup continue a recurring record and a reminder, with each time once', async () => {
  const [server, next, backup] = [await memoryServer(), await memoryServer(), temporaryDirectory()]
  const settings = { everyMs: 3_600_000, leaseMs: 1000 }
  const first = await start(temporaryDirectory(), { store: { ...server.store, ...settings } })
  const before = await first.timesUntil(0)
  await first.walrus.stored()
  await first.walrus.backup(backup)
  await first.timesUntil(Date.now())
  // The copy is the bucket of a host that is lost now.
  for (const [key, object] of server.objects) next.objects.set(key, object)
  const successors = [start(temporaryDirectory(), { store: { ...next.store, ...settings } }), start(backup, {})]
  for (const { status, timesUntil } of await Promise.all(successors)) {
    expect(status).toBe('replaced')
    for (const [index, times] of (await timesUntil(Date.now())).entries())
      expect(times).toEqual(times.map((_, count) => before[index][0] + count * SECOND_MS))
  }
})
