import { expectTypeOf, test } from 'vitest'
import { type AddedJob, type JobInfo, withTestKit } from '#actors/index.js'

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
    const added = await reports.add({ month: 'May' })
    expectTypeOf(added).toEqualTypeOf<AddedJob>()
    expectTypeOf(await reports.result(added.id)).toEqualTypeOf<number>()
    expectTypeOf(await reports.get(added.id)).toEqualTypeOf<JobInfo<Report, number> | undefined>()
    expectTypeOf((await reports.list('done'))[0].result).toEqualTypeOf<number | undefined>()
    expectTypeOf((await walrus.queue('untyped')).result).returns.resolves.toBeAny()

    void (() => {
      // @ts-expect-error: the input has the wrong type
      void reports.add({ month: 5 })
      // @ts-expect-error: so has this one
      void reports.addAll([{ input: 'May' }])
      // @ts-expect-error: and that of a transaction
      void walrus.transaction((tx) => tx.append(reports.topic, 'May'))
      // @ts-expect-error: the result has the wrong type
      reports.work(async ({ month }) => month)
      // @ts-expect-error: only `add` makes a job recur
      void reports.addAll([{ input: { month: 'May' }, everyMs: 1000 }])
      // @ts-expect-error: running jobs cannot be cleared
      void reports.clear('running')
    })
  }))
