import { expectTypeOf, test } from 'vitest'
import {
  type AddedJob,
  type JobContext,
  type JobHandler,
  type JobInfo,
  type WorkContext,
  withTestKit,
} from '#actors/index.js'

// `npm run types` checks these.

interface Report {
  month: string
}

test("a queue's types flow from the input to the result", () =>
  withTestKit(async ({ walrus }) => {
    const reports = await walrus.queue<Report, number>('reports')
    reports.work(async (input, { attempt, postpone }) => {
      expectTypeOf(input).toEqualTypeOf<Report>()
      return attempt > 1 ? postpone(1000) : input.month.length
    })
    reports.work(({ month }) => month.length, {
      onFailed: ({ input, error }) => expectTypeOf([input, error] as const).toEqualTypeOf<readonly [Report, string]>(),
      onDone: ({ result }) => expectTypeOf(result).toEqualTypeOf<number>(),
    })
    expectTypeOf(reports.jobs('failed')).toExtend<AsyncIterable<JobInfo<Report, number>>>()
    const added = await reports.add({ month: 'May' })
    expectTypeOf(added).toEqualTypeOf<AddedJob>()
    expectTypeOf(await reports.result(added.id)).toEqualTypeOf<number>()
    expectTypeOf(await reports.get(added.id)).toEqualTypeOf<JobInfo<Report, number> | undefined>()
    expectTypeOf((await reports.list('done'))[0].result).toEqualTypeOf<number | undefined>()
    expectTypeOf((await walrus.queue('untyped')).result).returns.resolves.toBeAny()

    void (() => {
      const url = new URL('./render.js', import.meta.url)
      reports.work<{ default: (input: Report, context: WorkContext<string[]>) => Promise<number> }>(url)
      reports.work(url, { onDone: ({ result }) => expectTypeOf(result).toEqualTypeOf<number>() })
      // @ts-expect-error: the module wants another input
      reports.work<{ default: (input: string) => number }>(url)
      // @ts-expect-error: the module returns another result
      reports.work<{ default: (input: Report) => string }>(url)
      reports.work<number>(async (_input, { saved = 0, save, walrus }) => {
        await walrus.topic('pages')
        // @ts-expect-error: the state has the wrong type
        await save('last')
        return saved
      })
      // A context that is built by hand needs only what 0.7.0 had.
      const handle: JobHandler<Report, number> = (_input, { attempt }) => attempt
      const { signal } = new AbortController()
      const context: JobContext = {
        id: 'a',
        tenant: undefined,
        attempt: 1,
        signal,
        progress() {},
        postpone: () => 0 as never,
      }
      void handle({ month: 'May' }, context)
      reports.work(handle)
      // @ts-expect-error: the input has the wrong type
      void reports.add({ month: 5 })
      // @ts-expect-error: so has this one
      void reports.addAll([{ input: 'May' }])
      // @ts-expect-error: and that of a transaction
      void walrus.transaction((tx) => tx.append(reports.topic, 'May'))
      // @ts-expect-error: however it is added
      void walrus.transaction((tx) => void reports.addIn(tx, 'May'))
      // @ts-expect-error: a transaction replaces no job
      void walrus.transaction((tx) => void reports.addIn(tx, { month: 'May' }, { id: 'a', replace: true }))
      // @ts-expect-error: the result has the wrong type
      reports.work(async ({ month }) => month)
      // @ts-expect-error: only `add` makes a job recur
      void reports.addAll([{ input: { month: 'May' }, everyMs: 1000 }])
      // @ts-expect-error: running jobs cannot be cleared
      void reports.clear('running')
    })
  }))
