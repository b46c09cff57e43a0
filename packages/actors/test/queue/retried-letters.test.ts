// A retry discards its job's dead letters without reading the others again.

import { expect, onTestFinished, test, vi } from 'vitest'
import { withTestKit } from '#actors/testkit/with-test-kit.js'

const JOBS = 300

test('retries read each pending letter once, and also find those that arrive between them', () =>
  withTestKit(async (kit) => {
    const queue = await kit.walrus.queue<number>('jobs')
    const dead = await kit.walrus.topic<number>('dead', { partitions: 3, codec: 'json' })
    const failAll = async (): Promise<void> => {
      const worker = queue.work(() => Promise.reject('down'), { deadLetters: 'dead', parallel: 50 })
      for (let job = 0; job < JOBS; job++) await kit.until(queue.result(`${job}`).catch(() => {}))
      await worker.close()
    }
    const pending = async (): Promise<number[]> =>
      (await dead.deadLetters({ limit: JOBS })).letters
        .map(({ record }) => Number(record.keyText))
        .sort((a, b) => a - b)
    const jobs = Array.from({ length: JOBS }, (_, job) => job)
    await Promise.all(jobs.map((job) => queue.add(job, { id: `${job}` })))
    await failAll()
    expect(await pending()).toEqual(jobs)
    expect(await queue.retry('7')).toBe(true)

    const [{ record }] = (await dead.deadLetters({ limit: 1 })).letters
    const reads = vi.spyOn(Object.getPrototypeOf(record) as typeof record, 'headers', 'get')
    onTestFinished(() => reads.mockRestore())
    const retried = [299, 0, 150, 31, 220]
    for (const job of retried) expect(await queue.retry(`${job}`)).toBe(true)
    expect(reads.mock.calls.length).toBeGreaterThanOrEqual(retried.length)
    expect(reads.mock.calls.length).toBeLessThan(JOBS / 10)
    expect(await pending()).toEqual(jobs.filter((job) => job !== 7 && !retried.includes(job)))

    await failAll()
    await Promise.all([queue.retry('7'), queue.retry('150')])
    expect(await pending()).toEqual(jobs.filter((job) => job !== 7 && job !== 150))
    await queue.retryAll()
    expect(await pending()).toEqual([])
  }))
