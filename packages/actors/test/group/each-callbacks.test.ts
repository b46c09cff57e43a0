// The async context of the functions that are passed to `each` and `transform`, and the errors of `retryMs`.

import { AsyncLocalStorage } from 'node:async_hooks'
import { describe, expect, onTestFinished, test } from 'vitest'
import { type Deliver, type RetryPause, withTestKit } from '#actors/index.js'
import { openLog, temporaryDirectory } from '../log/fixture.js'
import { program, run } from '../system/program.js'

test.each(['each', 'transform'] as const)('every callback of %s starts in an empty async context', async (method) => {
  const tenant = new AsyncLocalStorage<string>()
  onTestFinished(() => tenant.disable())
  const jobs = await (await openLog(temporaryDirectory())).topic<string>('jobs', { codec: 'utf8' })
  await jobs.appendBatch(['a', 'b', 'c'])
  const inherited: unknown[] = []
  const kept: unknown[] = []
  const enter = (name: string): number => {
    inherited.push(tenant.getStore())
    tenant.enterWith(name)
    return 0
  }
  const handle: Deliver<string> = async ({ value }, { attempt }) => {
    enter(value)
    await undefined
    kept.push(tenant.getStore())
    if (value === 'b' && attempt === 1) throw new Error('again')
  }
  const consumer = jobs.consumer('g', { follow: false })
  const onAssigned = method === 'transform' && { onAssigned: () => enter('assigned') }
  const options = { order: 'partition', retryMs: () => enter('retry'), ...onAssigned } as const
  await tenant.run('request', () => consumer[method](handle, options))
  expect(inherited).toEqual(Array(onAssigned ? 6 : 5).fill(undefined))
  expect(kept).toEqual(['a', 'b', 'b', 'c'])
})

test('a synchronous handler does not see what its last call has entered', async () => {
  const tenant = new AsyncLocalStorage<string>()
  onTestFinished(() => tenant.disable())
  const jobs = await (await openLog(temporaryDirectory())).topic<string>('jobs', { codec: 'utf8' })
  await jobs.appendBatch(['a', 'b', 'c'])
  const inherited: unknown[] = []
  const handle: Deliver<string> = ({ value }) => {
    inherited.push(tenant.getStore())
    tenant.enterWith(value)
  }
  await tenant.run('request', () => jobs.consumer('g', { follow: false }).each(handle))
  expect(inherited).toEqual([undefined, undefined, undefined])
})

test("a handler does not see an earlier call's store under --no-async-context-frame", () => {
  const url = program({
    'main.js': `
      import { AsyncLocalStorage } from 'node:async_hooks'
      import { Walrus } from 'walrus-log'
      const tenant = new AsyncLocalStorage()
      await using walrus = await Walrus.open('data')
      const jobs = await walrus.topic('jobs', { codec: 'utf8' })
      await jobs.appendBatch(['a', 'b'])
      await jobs.consumer('g', { follow: false }).each(({ value }) => {
        console.log(tenant.getStore())
        tenant.enterWith(value)
      })`,
  })
  expect(run(['--no-async-context-frame'], url('main.js'))).toEqual(['undefined\nundefined', ''])
})

describe('a faulty retryMs', () => {
  const failure = new Error('no tax rate')
  const bug = new TypeError('no headers')
  const errorOf = (retryMs: RetryPause): Promise<unknown> =>
    withTestKit(async (kit) => {
      const jobs = await kit.walrus.topic<string>('jobs', { codec: 'utf8' })
      await jobs.append('job')
      const ended = jobs.consumer('g').each(() => Promise.reject(failure), { retryMs })
      return kit.until(ended.catch((error) => error))
    })
  const throwing = (error: unknown): never => {
    throw error
  }

  test.each([
    ['returned NaN', () => Number.NaN, failure],
    ['returned -1', () => -1, failure],
    ['threw "TypeError: no headers"', () => throwing(bug), bug],
  ])('ends each with an error that names the record and its error, if it %s', async (words, retryMs, cause) => {
    const attempt = 'attempt 1 of offset 0 of partition 0 of jobs (group "g"), which failed with "Error: no tax rate"'
    const message = expect.stringContaining(`retryMs ${words} for ${attempt}`)
    expect(await errorOf(retryMs)).toMatchObject({ code: 'INVALID_ARGUMENT', field: 'retryMs', message, cause })
  })

  test("is not assumed if it throws the attempt's own error", async () => {
    expect(await errorOf((_attempt, error) => throwing(error))).toBe(failure)
  })
})
