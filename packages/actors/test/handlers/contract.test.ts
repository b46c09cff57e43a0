// The rules of docs/reference/handler-failures.md and handlers.md, for every kind of handler.

import { decodeThrown, encodeError } from '@walrus-log/core'
import { describe, expect, test } from 'vitest'
import { NonRetryableError, type TestKit, WalrusError, withTestKit } from '#actors/index.js'
import { errorText } from '#actors/log/handlers/error-text.js'
import { isNonRetryable } from '#actors/log/handlers/non-retryable-error.js'
import { codeOf, collectWarnings, fill } from '../transaction/support.js'
import { collectAttempts, KINDS, lettersOf } from './kinds.js'

const failingDisposal = () => ({ [Symbol.asyncDispose]: () => Promise.reject(new Error('cannot close')) })

describe.for(Object.keys(KINDS))('%s', (name) => {
  const kind = KINDS[name]

  /** Runs one record, whose calls do what `act` says, for ten minutes. */
  async function run(kit: TestKit, act: (call: number, signal?: AbortSignal) => unknown, options = {}) {
    const [warnings, published, times] = [collectWarnings(), collectAttempts(), [] as number[]]
    await kind.add(kit.walrus, [7])
    const startMs = Date.now()
    // A sink with positions also makes calls without records, and repeats a call after such a one.
    let isRepeat = false
    const running = await kind.start(
      kit.walrus,
      (values, signal) => {
        if (values.length > 0 && !isRepeat) times.push(Date.now() - startMs)
        isRepeat = values.length === 0
        return isRepeat ? undefined : act(times.length, signal)
      },
      options,
    )
    await kit.advance(600_000)
    await kit.until(running.close())
    const attempts = published.map(({ attempt, outcome }) => `${attempt} ${outcome}`)
    return { times, attempts, published, warnings, letters: await kit.until(lettersOf(kit.walrus)) }
  }
  const fail = (error: unknown = new Error('bad')): never => {
    throw error
  }

  test('retryMs spaces the attempts, and the last one makes a dead letter', () =>
    withTestKit(async (kit) => {
      const { times, attempts, published, letters } = await run(kit, () => fail(), { retryMs: [1000, 5000] })
      expect(times.map((ms) => Math.round(ms / 1000))).toEqual([0, 1, 6])
      expect(attempts).toEqual(['1 retried', '2 retried', '3 failed'])
      expect(published.map(({ delayMs }) => delayMs)).toEqual([1000, 5000, undefined])
      expect(published.map(({ error }) => errorText(error))).toEqual(Array(3).fill(expect.stringContaining('bad')))
      expect(letters).toEqual([{ value: 7, attempts: 3, error: expect.stringContaining('bad') }])
    }))

  test('a function as retryMs gets each attempt, and a success ends them', () =>
    withTestKit(async (kit) => {
      const asked: number[] = []
      const retryMs = (attempt: number) => asked.push(attempt) * 1000
      const { attempts, letters } = await run(kit, (call) => void (call < 3 && fail()), { retryMs })
      expect([asked, attempts, letters]).toEqual([[1, 2], ['1 retried', '2 retried', '3 done'], []])
    }))

  test('a NonRetryableError makes its attempt the last', () =>
    withTestKit(async (kit) => {
      const full = new WalrusError('DISK_FULL', 'full')
      const { attempts, letters } = await run(kit, () => fail(new NonRetryableError('never', { cause: full })), {
        retryMs: [1],
      })
      expect([attempts, letters]).toMatchObject([
        ['1 failed'],
        [{ attempts: 1, error: expect.stringContaining('never') }],
      ])
    }))

  test('if a disposal fails too, both errors are kept, and a NonRetryableError counts', () =>
    withTestKit(async (kit) => {
      async function act(): Promise<void> {
        await using _file = failingDisposal()
        throw new NonRetryableError('no such customer')
      }
      const { letters } = await run(kit, act, { retryMs: [1] })
      expect(letters).toEqual([
        { value: 7, attempts: 1, error: expect.stringMatching(/no such customer.*cannot close/) },
      ])
    }))

  test('a call that outlasts timeoutMs fails its attempt', () =>
    withTestKit(async (kit) => {
      const { attempts, letters } = await run(kit, () => kit.sleep(2000), { timeoutMs: 1500.5 })
      expect([attempts, letters]).toMatchObject([['1 failed'], [{ error: expect.stringContaining('HANDLER_TIMEOUT') }]])
    }))

  test('a lack of room costs no attempt, pauses for 1 to 10 s, and is named in one warning', () =>
    withTestKit(async (kit) => {
      const full = new Error('wrapped', { cause: new WalrusError('TOPIC_FULL', 'out/0 is full') })
      const { times, attempts, letters, warnings } = await run(kit, (call) => void (call < 8 && fail(full)))
      expect(times.map((ms) => Math.round(ms / 1000))).toEqual([0, 1, 2, 4, 8, 16, 26, 36])
      expect([attempts, letters]).toEqual([[...Array(7).fill('1 postponed'), '1 done'], []])
      expect(warnings).toEqual([expect.stringMatching(/waits for room.*out\/0 is full/)])
    }))

  test.for([{ retryMs: [-1] }, { timeoutMs: 0 }, { deadLetters: 'in' }, { isolation: 'process' }])(
    'refuses %j',
    (options) =>
      withTestKit(async (kit) => {
        const refused = kind.start(kit.walrus, () => {}, options).then(({ ended }) => ended)
        await expect(kit.until(refused)).rejects.toMatchObject({
          code: 'INVALID_ARGUMENT',
          field: Object.keys(options)[0],
        })
      }),
  )
})

test('both errors of a disposal reach another thread', () => {
  const sent = decodeThrown(encodeError(new SuppressedError(new Error('cannot close'), new NonRetryableError('bad'))))
  expect([isNonRetryable(sent), errorText(sent)]).toEqual([true, expect.stringMatching(/bad.*cannot close/)])
})

test('a SuppressedError that contains itself is still shown', () => {
  const error = new SuppressedError(undefined, undefined, 'loop')
  Object.assign(error, { error, suppressed: error })
  expect([isNonRetryable(error), errorText(error), encodeError(error).message]).toEqual([
    false,
    'SuppressedError: loop',
    'loop',
  ])
})

test("a stalled stage's warning names the full buffer and its slowest group", () =>
  withTestKit(async (kit) => {
    const warnings = collectWarnings()
    const out = await kit.walrus.topic('vectors', { codec: 'json', bufferBytes: 1 })
    await out.createGroup('sqlite')
    await out.append(0)
    const consumer = (await fill(kit.walrus, 'in', 5)).consumer('embed')
    const ended = codeOf(consumer.transform(({ value }, tx) => tx.append(out, value)))
    await kit.advance(60_000)
    expect(warnings).toEqual([expect.stringMatching(/"embed" of in waits for room.*vectors\/0.*"sqlite"/)])
    await kit.until(Promise.all([codeOf(consumer.close()), ended]))
  }))

test('a call that hangs is not excused because another handler waits for the buffer that it keeps full', () =>
  withTestKit(async (kit) => {
    collectWarnings()
    const out = await kit.walrus.topic<number>('out', { codec: 'json', bufferBytes: 1 })
    await out.createGroup('sink')
    await out.append(-1)
    const sink = out.consumer('sink')
    void sink.each(({ value }) => (value === -1 ? new Promise(() => {}) : undefined), {
      timeoutMs: 20_000,
      deadLetters: 'dead',
    })
    const input = await fill(kit.walrus, 'in', 5)
    await kit.until(input.consumer('g', { follow: false }).transform(({ value }, tx) => tx.append(out, value)))
    expect(await kit.until(lettersOf(kit.walrus))).toMatchObject([{ value: -1 }])
    await kit.until(sink.close())
  }))
