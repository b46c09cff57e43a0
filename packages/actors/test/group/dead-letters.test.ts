import { describe, expect, test } from 'vitest'
import type { DeadLetterFilter, Topic, TopicOptions, Walrus } from '#actors/index.js'
import { errorPattern } from '#actors/log/groups/admin/letter-options.js'
import { readSpans } from '#actors/log/groups/admin/pending-letters.js'
import { errorText } from '#actors/log/handlers/error-text.js'
import { fc } from '../../../core/test/support/property.js'
import { timesOf } from '../../../core/test/support/stride.js'
import { expectRefusal, openLog, readAll, SEED, temporaryDirectory } from '../log/fixture.js'
import { newName, suiteLog } from '../suite-log.js'

const logOf = suiteLog()

interface Letter {
  partition?: number
  key?: string
  topic?: string
  group?: string
  error?: string
}

const range = (length: number): number[] => Array.from({ length }, (_, index) => index)

/** Creates a topic and its dead-letter topic. `put` adds dead letters, whose values are consecutive numbers. */
async function scene(options: TopicOptions = {}, walrus: Walrus = logOf()) {
  const origin = await walrus.topic<number>(newName(), { codec: 'json' })
  const letters = await walrus.topic<number>(`${origin.name}.dead`, { codec: 'json', ...options })
  let count = 0
  const put = async (list: readonly Letter[]): Promise<void> => {
    const producers = range(letters.config.partitions).map((partition) => letters.producer({ partition }))
    for (const { partition = 0, key, topic = origin.name, group = 'g', error = 'failed' } of list) {
      const headers = { 'walrus-dead-letter': { topic, partition: 0, group, error } }
      while (!producers[partition].send(count, { key, headers, timestamp: 1000 + count }))
        await producers[partition].ready()
      count++
    }
    await Promise.all(producers.map((producer) => producer.close()))
  }
  const redriven = async (): Promise<number[]> => (await readAll(origin, { redriven: true })).map(({ value }) => value)
  return { origin, letters, put, redriven }
}

async function pendingOf(letters: Topic<number>, filter: DeadLetterFilter = {}): Promise<number[]> {
  return (await letters.deadLetters(filter)).letters.map(({ record }) => record.value)
}

const times = (firstAt: number, lastAt: number) => ({ firstAt, lastAt })

const MIXED: Letter[] = [
  { key: 'a', error: 'no account 17' },
  { key: 'b', error: 'timeout', group: 'h' },
  { error: 'no account 18' },
  { partition: 1, key: 'a', error: 'timeout' },
  { partition: 1, key: 'ab', error: 'no account 19\n  at pay' },
]

describe('dead letters', () => {
  test.each<[DeadLetterFilter, number[]]>([
    [{}, [0, 1, 2, 3, 4]],
    [{ error: 'account 18' }, [2]],
    [{ error: 'no account *' }, [0, 2, 4]],
    [{ pattern: 'no account *' }, [0, 2, 4]],
    [{ pattern: 'no account' }, []],
    [{ key: 'a' }, [0, 3]],
    [{ key: Uint8Array.of(98) }, [1]],
    [{ key: '' }, []],
    [{ group: 'h' }, [1]],
    [{ topic: 'another' }, []],
    [{ partition: 1 }, [3, 4]],
    [{ partition: 0, offset: 1 }, [1]],
    [{ partition: 1, offset: 2 }, []],
    [{ ends: [2, 1] }, [0, 1, 3]],
    [{ ends: [1] }, [0]],
    [{ key: 'a', error: 'timeout' }, [3]],
  ])(
    'that match the filter %j are listed, redriven or discarded, and the others stay pending',
    async (filter, chosen) => {
      const { letters, put, redriven } = await scene({ partitions: 2 })
      const others = range(5).filter((value) => !chosen.includes(value))
      await put(MIXED)
      expect(await pendingOf(letters, filter)).toEqual(chosen)
      expect(await letters.discard(filter)).toEqual({ discarded: chosen.length, skipped: 0 })
      expect([await pendingOf(letters), await redriven()]).toEqual([others, []])
      if (chosen.length > 0) await letters.resetGroup('walrus-redrive', { to: 'start' })
      expect(await letters.redrive(filter)).toEqual({ redriven: chosen.length, skipped: 0 })
      expect([await pendingOf(letters), await redriven()]).toEqual([others, chosen])
    },
  )

  test('are counted by topic, group and error, and the listing respects limit and examineMax', async () => {
    const { origin, letters, put } = await scene({ partitions: 2 })
    await put(MIXED)
    await letters.producer({ partition: 1 }).append(-1)
    const [topic, group] = [origin.name, 'g']
    const list = await letters.deadLetters({ limit: 1 })
    expect(list).toMatchObject({ count: 5, pending: 6, isComplete: true, ends: [3, 3] })
    expect(list.letters).toMatchObject([{ record: { offset: 0, isRedriven: false }, cause: { topic, group } }])
    expect(list.errors).toEqual([
      { pattern: 'no account *', example: MIXED[4].error, topic, group, count: 3, ...times(1000, 1004) },
      { pattern: 'timeout', example: 'timeout', topic, group: 'h', count: 1, ...times(1001, 1001) },
      { pattern: 'timeout', example: 'timeout', topic, group, count: 1, ...times(1003, 1003) },
    ])
    expect(await letters.deadLetters({ examineMax: 4 })).toMatchObject({ count: 4, pending: 6, isComplete: false })
    expect(await letters.deadLetters({ examineMax: 6 })).toMatchObject({ count: 5, isComplete: true })
    expect(await letters.groups()).toEqual([])
    expect(await letters.discard()).toEqual({ discarded: 5, skipped: 1 })
    expect(await letters.deadLetters()).toMatchObject({ count: 0, pending: 0, errors: [] })
  })

  test('of a deleted topic stay pending until they are discarded, and do not block those of other topics', async () => {
    const { origin, letters, put, redriven } = await scene()
    await put([{ topic: 'gone' }, {}])
    await expectRefusal(letters.redrive(), 'UNKNOWN_TOPIC')
    expect(await letters.redrive({ topic: origin.name })).toEqual({ redriven: 1, skipped: 0 })
    expect(await letters.discard({ topic: 'gone' })).toEqual({ discarded: 1, skipped: 0 })
    expect([await pendingOf(letters), await redriven()]).toEqual([[], [1]])
  })

  test('are left unchanged if the filter is invalid, and the walrus-redrive group that tracks them cannot be paused', async () => {
    const { letters, put } = await scene({ partitions: 2 })
    await put(MIXED)
    const bad = [{ error: '' }, { offset: 1 }, { partition: 2 }, { ends: [-1] }, { key: 1 }, { keys: 'a' }]
    for (const filter of bad as DeadLetterFilter[])
      for (const call of ['deadLetters', 'redrive', 'discard'] as const)
        await expectRefusal(letters[call](filter), 'INVALID_ARGUMENT')
    await letters.discard({ limit: 1 })
    await expectRefusal(letters.pauseGroup('walrus-redrive'), 'INVALID_ARGUMENT')
    expect(await pendingOf(letters)).toEqual([1, 2, 3, 4])
  })

  test('are redriven once when two calls run concurrently', async () => {
    const { letters, put, redriven } = await scene({ partitions: 3 })
    await put(range(450).map((number) => ({ partition: number % 3 })))
    const [one, other] = await Promise.all([letters.redrive({ limit: 200 }), letters.redrive()])
    expect(one.redriven + other.redriven).toBe(450)
    expect((await redriven()).sort((left, right) => left - right)).toEqual(range(450))
  })

  test('that were trimmed are no longer pending', async () => {
    const { letters, put, redriven } = await scene({ segmentEntries: 1 })
    for (const key of 'ababab') await put([{ key }])
    await letters.discard({ key: 'b' })
    await letters.trim({ before: 3 })
    expect(await letters.deadLetters()).toMatchObject({ count: 1, pending: 1 })
    await letters.redrive()
    expect([await pendingOf(letters), await redriven()]).toEqual([[], [4]])
  })

  test('are counted exactly by group, and a group with countless errors hides no other', async () => {
    const { origin, letters, put } = await scene()
    const wordOf = (number: number): string => String(number).replace(/\d/g, (digit) => 'abcdefghij'[Number(digit)])
    await put([...range(1100).map((number) => ({ error: wordOf(number) })), { group: 'h' }, { group: 'h' }])
    const { groups, errors } = await letters.deadLetters()
    expect(groups).toEqual([
      { topic: origin.name, group: 'g', count: 1100 },
      { topic: origin.name, group: 'h', count: 2 },
    ])
    expect([errors.length, errors[0].group, errors[0].count]).toEqual([1000, 'h', 2])
  })

  test('are read from the first that is left if a trim overtakes the read', async () => {
    const { letters, put } = await scene({ segmentEntries: 1, durability: 'disk' })
    for (const key of 'abcdef') await put([{ key, error: key.repeat(600_000) }])
    const offsets: number[] = []
    for await (const records of readSpans(letters.parts, 0, [0, 6], undefined)) {
      offsets.push(...records.map(({ offset }) => offset))
      if (offsets.length === 1) await letters.trim({ before: 4 })
    }
    expect(offsets).toEqual([0, 4, 5])
  })

  test('count as redriven only in their own topic, also if a stage passes their headers on', async () => {
    const { origin, letters, put } = await scene()
    await put([{}])
    await letters.redrive()
    const output = await logOf().topic<number>(newName(), { codec: 'json' })
    const seen: boolean[] = []
    await origin.consumer('g', { follow: false }).transform(({ value, headers, isRedriven }, transaction) => {
      seen.push(isRedriven)
      transaction.append(output, value, { headers })
    })
    for await (const [{ isRedriven }] of output.read()) seen.push(isRedriven)
    expect(seen).toEqual([true, false])
  })

  test('cannot hold a record of the largest size, which stays unhandled and is named in the error', async () => {
    const topic = await logOf().topic<Uint8Array>(newName(), { codec: 'bytes' })
    await topic.producer().append(new Uint8Array(64 * 2 ** 20 - 32))
    const fail = () => Promise.reject(new Error('failed'))
    const running = topic.consumer('g', { follow: false }).each(fail, { deadLetters: `${topic.name}.dead` })
    await expect(running).rejects.toMatchObject({ code: 'RECORD_TOO_LARGE', offset: 0, cause: { message: 'failed' } })
    expect((await topic.stats()).groups).toMatchObject([{ lag: 1 }])
  })

  test('are found even if compaction has removed earlier offsets', async () => {
    const { letters, put, redriven } = await scene({ segmentEntries: 1, durability: 'disk' })
    for (const key of 'aabacd') await put([{ key }])
    await letters.discard({ offset: 1 })
    await letters.alter({ cleanup: 'compact' })
    await expect.poll(async () => (await readAll(letters))[0].offset).toBe(2)
    expect(await pendingOf(letters)).toEqual([2, 3, 4, 5])
    expect(await letters.deadLetters()).toMatchObject({ pending: 4 })
    await letters.redrive()
    expect(await redriven()).toEqual([2, 3, 4, 5])
  })

  test('are tracked in at most 49,000 separate offset ranges, and those ranges survive a restart', {
    tags: 'deep',
  }, async () => {
    const directory = temporaryDirectory()
    const walrus = await openLog(directory)
    const { letters, put } = await scene({}, walrus)
    await put(range(98_003).map((number) => ({ group: number % 2 === 0 ? 'g' : 'h' })))
    expect(await letters.discard({ group: 'h', limit: 49_000 })).toEqual({ discarded: 49_000, skipped: 0 })
    await expectRefusal(letters.discard({ partition: 0, offset: 98_001 }), 'RESOURCE_EXHAUSTED')
    await letters.parts.client.control.compactCursors(true)
    await walrus.close()
    const again = await (await openLog(directory)).topic<number>(letters.name)
    expect(await again.discard({ offset: 0 })).toMatchObject({ discarded: 1 })
    expect(await again.redrive({ offset: 98_001 })).toMatchObject({ redriven: 1 })
    const list = await again.deadLetters({ limit: 2, examineMax: 2 })
    expect([list.pending, list.letters.map(({ record }) => record.value)]).toEqual([49_001, [2, 4]])
  })

  test('are redriven at most once under any sequence of filters, and the unmatched ones stay pending', async () => {
    const [partition, key, error] = [fc.nat(1), fc.constantFrom('a', 'b', 'c'), fc.constantFrom('x', 'y')]
    const some = { requiredKeys: [], noNullPrototype: true }
    const step = fc.record({
      added: fc.array(fc.record({ partition, key, error }), { maxLength: 8 }),
      how: fc.constantFrom('redrive', 'discard'),
      choice: fc.oneof(
        fc.record({ partition, key, error, limit: fc.nat(3) }, some),
        fc.record({ key, ends: fc.tuple(fc.nat(12), fc.nat(12)) }, some),
        fc.record({ partition, offset: fc.nat(8) }),
      ) as fc.Arbitrary<DeadLetterFilter & { limit?: number }>,
    })
    const property = fc.asyncProperty(fc.array(step, { minLength: 4, maxLength: 10 }), async (steps) => {
      const { letters, put, redriven } = await scene({ partitions: 2 })
      let pending: { value: number; partition: number; offset: number; key: string; error: string }[] = []
      const [nexts, expected] = [[0, 0], [] as number[]]
      for (const { added, how, choice } of steps) {
        await put(added)
        for (const letter of added)
          pending.push({ ...letter, value: nexts[0] + nexts[1], offset: nexts[letter.partition]++ })
        pending.sort((one, other) => one.partition - other.partition)
        const { limit, ends, ...fields } = choice
        const chosen = pending
          .filter((letter) => Object.entries(fields).every(([name, wanted]) => letter[name as 'key'] === wanted))
          .filter(({ partition, offset }) => ends === undefined || offset < ends[partition])
          .slice(0, limit)
        const report = await letters[how as 'redrive' | 'discard'](choice)
        expect(report).toEqual({ [how === 'redrive' ? 'redriven' : 'discarded']: chosen.length, skipped: 0 })
        if (how === 'redrive') expected.push(...chosen.map(({ value }) => value))
        pending = pending.filter((letter) => !chosen.includes(letter))
        expect(await pendingOf(letters)).toEqual(pending.map(({ value }) => value))
      }
      expect(await redriven()).toEqual(expected)
    })
    await fc.assert(property, { seed: SEED, numRuns: timesOf(15, 300) })
  })
})

test.each([
  ['no account 17 for c7@example.org.', 'no account * for *'],
  ['order 0b9c2f4e-11aa-4c0e-9d3e-7f2b is late\n    at pay (pay.js:3)', 'order * is late'],
  ['HTTP 503 from 10.0.0.7 after 2.5s', 'HTTP 503 from * after *'],
  ['failed with status code 404, id 404', 'failed with status code 404, id *'],
  [`${'x'.repeat(199)}😀`, `${'x'.repeat(199)}\ufffd`],
  ['', ''],
])('an error pattern keeps the words and status codes, and masks the variable parts (%#)', (error, pattern) => {
  expect(errorPattern(error)).toBe(pattern)
})

test("a dead letter's error keeps its code, its causes, and the errors of an AggregateError", () => {
  const refused = (host: string) => Object.assign(new Error(`connect ECONNREFUSED ${host}`), { code: 'ECONNREFUSED' })
  const all = Object.assign(new AggregateError([refused('a'), refused('b')]), { code: 'ECONNREFUSED' })
  expect(errorText(new Error('no charge', { cause: new TypeError('fetch failed', { cause: all }) }))).toBe(
    'Error: no charge (TypeError: fetch failed (AggregateError [code ECONNREFUSED] (Error: connect ECONNREFUSED a; Error: connect ECONNREFUSED b)))',
  )
  const long = errorText(Object.assign(new Error('x'.repeat(5000), { cause: 'full' }), { code: 23505 }))
  expect([long.length, long.slice(-21)]).toEqual([2000, 'x [code 23505] (full)'])
  const cyclic = new Error('again')
  expect(errorText(Object.assign(cyclic, { cause: cyclic }))).toBe('Error: again')
})
