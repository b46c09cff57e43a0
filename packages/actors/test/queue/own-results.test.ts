import { expect, onTestFinished, test, vi } from 'vitest'
import { type JobQueue, withTestKit } from '#actors/index.js'

const MINUTE_MS = 60_000
const WHOLES = Array(5).fill({ input: 'whole' })

/** The codes of the warnings from now on. */
function noteWarnings(): unknown[] {
  const codes: unknown[] = []
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((_words, options) => void codes.push(options?.code))
  onTestFinished(() => spy.mockRestore())
  return codes
}

const awaitPart = async (parts: JobQueue): Promise<unknown> => parts.result((await parts.add('part')).id)

test.for([undefined, 10 * MINUTE_MS])(
  'jobs that await their own queue and fill its slots cause one warning (timeoutMs %s)',
  (timeoutMs) =>
    withTestKit(async ({ walrus, advance }) => {
      const warnings = noteWarnings()
      const reports = await walrus.queue('reports')
      await reports.addAll(WHOLES)
      reports.work((kind) => kind === 'part' || Promise.all([awaitPart(reports), awaitPart(reports)]), {
        parallel: 5,
        timeoutMs,
      })
      await advance(10_000)
      expect(warnings).toEqual(['WALRUS_QUEUE_DEADLOCK'])
      await advance(MINUTE_MS)
      expect(warnings).toHaveLength(1)
    }),
)

test('parts in a queue of their own finish, and neither their waits nor those of a request cause a warning', () =>
  withTestKit(async ({ walrus, until, sleep }) => {
    const warnings = noteWarnings()
    const [reports, parts] = [await walrus.queue('reports'), await walrus.queue('parts')]
    parts.work(() => sleep(MINUTE_MS).then(() => 'part'))
    await parts.add('part')
    reports.work(() => awaitPart(parts), { parallel: 2 })
    const added = await reports.addAll(WHOLES)
    await until(sleep(1000))
    const results = await until(Promise.all(added.map(({ id }) => reports.result(id))), 10 * MINUTE_MS)
    expect([results, warnings]).toEqual([Array(5).fill('part'), []])
  }))
