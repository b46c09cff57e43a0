// Mistakes that are easy to make after using other job queues.

import { expect, onTestFinished, test, vi } from 'vitest'
import { withTestKit } from '#actors/index.js'

test('a handler that throws what postpone returns is postponed, and one that throws an error afterwards fails', () =>
  withTestKit(async ({ walrus, until }) => {
    const queue = await walrus.queue<string, number>('jobs')
    const seen = new Set<string>()
    queue.work(async (input, { attempt, postpone }) => {
      if (seen.has(input)) return attempt
      seen.add(input)
      if (input === 'postpones') throw postpone(1000)
      if (input === 'rejects') return Promise.reject()
      postpone(1000)
      throw new Error('broken')
    })
    for (const id of ['postpones', 'rejects', 'throws']) await queue.add(id, { id })
    expect(await until(queue.result('postpones'))).toBe(1)
    await expect(until(queue.result('rejects'))).rejects.toThrow('JOB_FAILED')
    await expect(until(queue.result('throws'))).rejects.toThrow('broken')
  }))

test('the error of a result that cannot be encoded says that the work was done', () =>
  withTestKit(async ({ walrus, until }) => {
    const queue = await walrus.queue('jobs')
    queue.work(() => ({ rows: new Map() }))
    const { id } = await queue.add(null)
    await expect(until(queue.result(id))).rejects.toThrow(
      /the handler has finished, but its result .*'json'.*value\.rows/s,
    )
  }))

test('a refusal names what to pass instead', () =>
  withTestKit(async ({ walrus, until }) => {
    const queue = await walrus.queue('jobs')
    await expect(queue.addAll([{ name: 'mail', data: {} }] as never)).rejects.toThrow('as in [{ input }]')
    await expect(walrus.transaction((tx) => tx.append(queue as never, 1))).rejects.toThrow('queue.topic')
    const { id } = await queue.add(null, { id: 'hourly', everyMs: 3_600_000 })
    await expect(until(queue.result(id))).rejects.toThrow('ID@TIME')
  }))

test('a worker warns of the first job that fails for good, and of no other failure', () =>
  withTestKit(async ({ walrus, until }) => {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warn.mockRestore())
    const queue = await walrus.queue<null>('jobs')
    queue.work((_, { attempt }) => Promise.reject(new Error(`attempt ${attempt}`)), { retryMs: [10] })
    for (const id of ['a', 'b']) {
      await queue.add(null, { id })
      await expect(until(queue.result(id))).rejects.toThrow('JOB_FAILED')
    }
    expect(warn.mock.calls.map(([words]) => String(words))).toEqual([expect.stringMatching(/job "a" .* attempt 2/)])
  }))
