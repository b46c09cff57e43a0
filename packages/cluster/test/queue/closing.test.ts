import { describe, expect, test } from 'vitest'
import { onCluster, onSharedLog } from './stages.js'

test("a worker's close ends while the owner is frozen, even if its handler ignores the signal", () =>
  onSharedLog(async (stage) => {
    const [owner, other] = [await stage.start(), await stage.start()]
    let starts = 0
    const worker = await other.run(async (walrus) => {
      const queue = await walrus.queue('jobs')
      await queue.add(null, { id: 'deaf' })
      return queue.work(() => new Promise(() => starts++))
    })
    await stage.pass(500)
    expect(starts).toBe(1)
    const resume = owner.stop('process')
    let failure: unknown
    await other.run(() => {
      worker.close({ deadlineMs: 1000 }).catch((error) => {
        failure = error
      })
    })
    await stage.pass(120_000)
    expect(failure).toMatchObject({ code: 'NO_QUORUM' })
    resume()
    const result = await owner.run(async (walrus) => {
      const queue = await walrus.queue('jobs')
      queue.work((_input, { attempt }) => attempt)
      return queue.result('deaf')
    })
    expect(result).toBe(1)
  }))

describe.each([
  ['a shared log', onSharedLog],
  ['a cluster', onCluster],
])('on %s', (_kind, play) => {
  test('workers that keep starting and draining run each job once, through the death of the service', () =>
    play(async (stage) => {
      const [, process] = [await stage.start(), await stage.start()]
      const inputs = Array.from({ length: 60 }, (_, index) => index)
      const started: number[] = []
      const queue = await process.run((walrus) => walrus.queue<number>('jobs'))
      await process.run(() => queue.addAll(inputs.map((input) => ({ input }))))
      async function handle(input: number): Promise<void> {
        started.push(input)
        await process.pause()
        if (input % 3 === 0) throw new Error('the job says no')
      }
      let rounds: Promise<unknown> | undefined
      await process.run(() => {
        const startAndDrain = async (): Promise<void> => {
          for (let round = 0; new Set(started).size < inputs.length; round++) {
            const worker = queue.work(handle, { parallel: 2 })
            for (let left = round % 3; left > 0; left--) await process.pause()
            await worker.close({ deadlineMs: 60_000 })
          }
        }
        rounds = Promise.all([startAndDrain(), startAndDrain()])
      })
      while (started.length < 10) await stage.pass(10)
      ;(await stage.serviceOf('jobs')).kill()
      await process.run(() => rounds)
      expect(started.sort((one, other) => one - other)).toEqual(inputs)
      expect(await process.run(() => queue.counts())).toMatchObject({ done: 40, failed: 20 })
    }))
})
