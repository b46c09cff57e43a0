// `transformBatch`, `workBatch`, and `eachBatch` with dead letters, in the calling thread.

import { describe, expect, test } from 'vitest'
import { type DeliverBatch, type LogRecord, NonRetryableError, type TestKit, withTestKit } from '#actors/index.js'
import { codeOf, collectWarnings, fill, numbers, sortedValuesOf, valuesOf } from '../transaction/support.js'
import { allBut, BATCH_KINDS, inputOf, lettersOf, Positions, sorted } from './kinds.js'

const ONCE = { follow: false }
const inKit = (title: string, run: (kit: TestKit, warnings: string[]) => Promise<void>) =>
  test(title, () => withTestKit((kit) => run(kit, collectWarnings()), { eventsMax: 200_000 }))
const lettered = async (kit: TestKit): Promise<number[]> =>
  sorted((await kit.until(lettersOf(kit.walrus))).map(({ value }) => value))
const valuesIn = (records: LogRecord<number>[]): number[] => records.map(({ value }) => value)

function slowly<Note>(kit: TestKit, notes: Note[], note: Note): Promise<void> {
  notes.push(note)
  return kit.sleep(1000)
}

/** Refuses every call that has a bad value, and all calls while it is down. */
class Store {
  readonly stored: number[] = []
  readonly calls: number[][] = []
  isDown = false
  readonly #bad: number[]

  constructor(...bad: number[]) {
    this.#bad = bad
  }

  readonly handle = (values: number[]): void => {
    this.calls.push(values)
    if (this.isDown) throw new Error('down')
    if (values.some((value) => this.#bad.includes(value))) throw new Error('bad')
    this.stored.push(...values)
  }
}

describe.for(Object.keys(BATCH_KINDS))('%s', (name) => {
  const kind = BATCH_KINDS[name]

  for (const bad of [0, 613, 999])
    inKit(`finds bad record ${bad} among 1,000 in about twenty calls`, async (kit) => {
      const store = new Store(bad)
      await kind.add(kit.walrus, numbers(1000))
      await kind.start(kit.walrus, store.handle, { batchMax: 1000 })
      await kit.advance(10)
      expect([sorted(store.stored), await lettered(kit)]).toEqual([allBut(1000, bad), [bad]])
      expect(store.calls[0]).toHaveLength(1000)
      expect(store.calls.length).toBeLessThanOrEqual(25)
    })

  inKit('an outage costs few calls and no attempt, and warns', async (kit, warnings) => {
    const store = new Store()
    store.isDown = true
    await kind.add(kit.walrus, numbers(500))
    await kind.start(kit.walrus, store.handle)
    await kit.advance(60_000)
    expect(store.calls.length).toBeLessThan(50)
    expect(warnings).toEqual(Array(3).fill(expect.stringMatching(/every call of .* fails, last with "Error: down"/)))
    store.isDown = false
    await kit.advance(20_000)
    expect([sorted(store.stored), await lettered(kit)]).toEqual([numbers(500), []])
  })

  if (name !== 'eachBatch with positions')
    for (const [periodMs, callMs] of [
      [200, 1],
      [200, 30],
      [200, 70],
      [1000, 300],
      [3000, 20],
    ])
      inKit(`a limit of one call in ${periodMs} ms fails no record, if calls take ${callMs} ms`, async (kit) => {
        const stored: number[] = []
        let freeMs = 0
        await kind.add(kit.walrus, numbers(600))
        await kind.start(kit.walrus, async (values) => {
          const isAdmitted = Date.now() >= freeMs
          if (isAdmitted) freeMs = Date.now() + periodMs
          await kit.sleep(callMs)
          if (!isAdmitted) throw new Error('too many requests')
          stored.push(...values)
        })
        await kit.advance(100 * periodMs)
        expect([sorted(stored), await lettered(kit)]).toEqual([numbers(600), []])
      })

  if (name !== 'eachBatch with positions')
    inKit('a rate limit that answers exactly as a bad record would fails only the first record', async (kit) => {
      // Every fifth call succeeds, and one of those is the first witness.
      const store = new Store()
      await kind.add(kit.walrus, numbers(600))
      await kind.start(kit.walrus, (values) => {
        store.isDown = store.calls.length % 5 !== 0
        store.handle(values)
      })
      await kit.advance(60_000)
      const letters = await lettered(kit)
      expect(letters.length).toBeLessThanOrEqual(1)
      expect(sorted(store.stored)).toEqual(allBut(600, ...letters))
    })

  inKit('a close does not go on splitting a batch', async (kit) => {
    const calls: number[] = []
    await kind.add(kit.walrus, numbers(50))
    const running = await kind.start(kit.walrus, (values) =>
      slowly(kit, calls, values.length).then(() => Promise.reject(new Error('down'))),
    )
    await kit.advance(10)
    await kit.until(Promise.all([running.close({ deadlineMs: 60_000 }), running.ended]))
    expect([calls, await lettered(kit)]).toEqual([[50], []])
  })

  inKit('a long run of bad records holds up no healthy one for good', async (kit) => {
    const bad = numbers(30).map((at) => 20 + at)
    const store = new Store(...bad)
    await kind.add(kit.walrus, numbers(200))
    await kind.start(kit.walrus, store.handle)
    await kit.advance(600_000)
    for (const value of [200, 201, 202]) {
      await kind.add(kit.walrus, [value])
      await kit.advance(60_000)
    }
    expect([sorted(store.stored), await lettered(kit)]).toEqual([allBut(203, ...bad), bad])
  })

  inKit('many bad records use up their retries, although no healthy one is left', async (kit) => {
    const bad = numbers(8).map((at) => 10 * at)
    await kind.add(kit.walrus, numbers(100))
    await kind.start(kit.walrus, new Store(...bad).handle, { retryMs: [1000, 1000] })
    await kit.advance(120_000)
    const letters = await kit.until(lettersOf(kit.walrus))
    expect(letters.map(({ value, attempts }) => `${value} ${attempts}`).sort()).toEqual(
      bad.map((value) => `${value} 3`).sort(),
    )
  })

  inKit('a backlog of records that throw NonRetryableError is no outage', async (kit, warnings) => {
    await kind.add(kit.walrus, numbers(20))
    await kind.start(kit.walrus, (values) => {
      if (values.length > 0) throw new NonRetryableError('never')
    })
    await kit.advance(10)
    expect([await lettered(kit), warnings]).toEqual([numbers(20), []])
  })

  inKit('a call that times out is aborted, and only the record that hangs fails', async (kit) => {
    const stored: number[] = []
    let aborts = 0
    const handle = (values: number[], signal?: AbortSignal) =>
      values.includes(41)
        ? new Promise(() => signal!.addEventListener('abort', () => aborts++))
        : stored.push(...values)
    await kind.add(kit.walrus, numbers(100))
    await kind.start(kit.walrus, handle, { timeoutMs: 1000 })
    await kit.advance(10_000)
    expect([sorted(stored), await lettered(kit), aborts]).toEqual([allBut(100, 41), [41], 4])
  })

  inKit('a close during an outage is prompt, and costs no attempt', async (kit) => {
    const store = new Store()
    store.isDown = true
    await kind.add(kit.walrus, numbers(50))
    const running = await kind.start(kit.walrus, store.handle)
    await kit.advance(30_000)
    await kit.until(Promise.all([running.close({ deadlineMs: 60_000 }), running.ended]), 100)
    store.isDown = false
    await kind.start(kit.walrus, store.handle)
    await kit.advance(20_000)
    expect([sorted(store.stored), await lettered(kit)]).toEqual([numbers(50), []])
  })
})

describe.for(['transformBatch', 'workBatch'])('%s', (name) => {
  const kind = BATCH_KINDS[name]

  inKit('waits waitMs for a batch to fill, but not once it is full or closing', async (kit) => {
    const store = new Store()
    const running = await kind.start(kit.walrus, store.handle, { batchMax: 10, waitMs: 1000 })
    await kind.add(kit.walrus, [0])
    await kit.advance(900)
    await kind.add(kit.walrus, [1])
    expect(store.calls).toEqual([])
    await kit.advance(110)
    await kind.add(kit.walrus, numbers(11))
    await kit.advance(10)
    expect(store.calls.map(({ length }) => length)).toEqual([2, 10])
    await kit.until(running.close({ deadlineMs: 5000 }), 100)
    expect(store.calls.map(({ length }) => length)).toEqual([2, 10, 1])
  })

  inKit('runs up to parallel calls at once', async (kit) => {
    const sizes: number[] = []
    await kind.add(kit.walrus, numbers(100))
    await kind.start(kit.walrus, (values) => slowly(kit, sizes, values.length), { batchMax: 10, parallel: 3 })
    await kit.advance(500)
    expect(sizes).toEqual([10, 10, 10])
    await kit.advance(3000)
    expect(sizes).toEqual(Array(10).fill(10))
  })
})

describe('transformBatch', () => {
  inKit('stores only the output of calls that succeed', async (kit) => {
    const [input, out] = [await fill(kit.walrus, 'in', 50, 3), await kit.walrus.topic<number>('out', { codec: 'json' })]
    const running = input.consumer('g', ONCE).transformBatch(
      (records, { transactionOf }) => {
        for (const record of records) transactionOf(record).append(out, record.value)
        if (valuesIn(records).includes(7)) throw new Error('bad')
      },
      { deadLetters: 'dead' },
    )
    await kit.until(running)
    expect([await sortedValuesOf(out), await lettered(kit)]).toEqual([allBut(50, 7), [7]])
  })

  inKit('has each key once in a batch, and a busy key does not wait out waitMs', async (kit) => {
    const input = await inputOf(kit.walrus)
    await Promise.all(numbers(6).map((value) => input.append(value, { key: value < 2 ? `${value}` : 'busy' })))
    const store = new Store()
    void input.consumer('g').transformBatch((records, _) => store.handle(valuesIn(records)), { waitMs: 1000 })
    await kit.advance(10)
    expect(store.calls).toEqual([[0, 1, 2], [3], [4]])
  })

  inKit('without dead letters, rejects with the error of the bad record', async (kit) => {
    const store = new Store(7)
    const input = await fill(kit.walrus, 'in', 20)
    const running = input.consumer('g', ONCE).transformBatch((records, _) => store.handle(valuesIn(records)))
    await expect(kit.until(running)).rejects.toThrow('bad')
    expect((await input.describeGroup('g')).partitions[0].cursor).toBe(7)
  })

  inKit('a handler that returns its output fails at once, and commits nothing', async (kit) => {
    const input = await fill(kit.walrus, 'in', 20)
    let calls = 0
    const running = input.consumer('g', ONCE).transformBatch((records) => [calls++, records], { deadLetters: 'dead' })
    await expect(kit.until(running)).rejects.toMatchObject({
      field: 'handle',
      message: expect.stringContaining('transactionOf'),
    })
    expect([calls, (await input.describeGroup('g')).lag]).toEqual([1, 20])
  })

  inKit('failNow ends a call that hangs, and its other records run again', async (kit) => {
    const input = await fill(kit.walrus, 'in', 5)
    const stored: number[] = []
    const handle = (values: number[]) => (values.includes(3) ? new Promise(() => {}) : stored.push(...values))
    void input.consumer('g').transformBatch((records, _) => handle(valuesIn(records)), { deadLetters: 'dead' })
    await kit.advance(10)
    expect(await kit.until(input.failNow('g', { partition: 0, offset: 3 }))).toBe(true)
    await kit.advance(10)
    expect([stored, await lettered(kit)]).toEqual([[0, 1, 2, 4], [3]])
  })
})

describe('workBatch', () => {
  inKit('gives each job its own result, tenant and id', async (kit) => {
    const queue = await kit.walrus.queue<number, string>('q')
    await queue.addAll(numbers(3).map((input) => ({ input, id: `j${input}`, tenant: 't' })))
    queue.workBatch((jobs) => jobs.map(({ id, tenant, input, attempt }) => `${id} ${tenant} ${input} ${attempt}`))
    expect(await kit.until(queue.result('j2'))).toBe('j2 t 2 1')
  })

  for (const returned of [{ rowCount: 3 }, []])
    inKit(`fails its jobs without repeating them if it returns ${JSON.stringify(returned)}`, async (kit) => {
      const queue = await kit.walrus.queue('q')
      await queue.addAll(numbers(3).map((input) => ({ input, id: `j${input}` })))
      let calls = 0
      queue.workBatch(() => (++calls ? returned : 0) as never, { retryMs: [1] })
      await expect(kit.until(queue.result('j1'))).rejects.toThrow('an array with a result for each job')
      expect(calls).toBe(1)
    })

  inKit('gives no job the result of another if it sorts its array', async (kit) => {
    const queue = await kit.walrus.queue<number, number>('q')
    await queue.addAll(numbers(3).map((input) => ({ input, id: `j${input}` })))
    queue.workBatch((jobs) => jobs.sort((one, other) => other.input - one.input).map(({ input }) => input))
    await expect(kit.until(queue.result('j0'))).rejects.toThrow('has changed its array of jobs')
  })

  inKit('a cancelled job leaves its batch running, and the last one aborts it', async (kit) => {
    const queue = await kit.walrus.queue('q')
    await queue.addAll(numbers(2).map((input) => ({ input, id: `j${input}` })))
    const signals: AbortSignal[] = []
    queue.workBatch((_, { signal }) => slowly(kit, signals, signal))
    await kit.advance(10)
    await queue.cancel('j0')
    await kit.advance(10)
    expect(signals.map(({ aborted }) => aborted)).toEqual([false])
    await queue.cancel('j1')
    await kit.advance(10)
    expect(signals.map(({ aborted }) => aborted)).toEqual([true])
  })

  inKit('parallel counts calls, and can be changed', async (kit) => {
    const queue = await kit.walrus.queue('q')
    const sizes: number[] = []
    const worker = queue.workBatch((jobs) => slowly(kit, sizes, jobs.length), { jobsMax: 10 })
    worker.parallel = 0
    await kit.settle()
    await queue.addAll(numbers(100).map((input) => ({ input })))
    await kit.advance(10)
    worker.parallel = 2
    await kit.advance(10)
    expect([worker.parallel, sizes]).toEqual([2, [10, 10]])
    expect(() => (worker.parallel = 1001)).toThrow('from 0 to 1000')
  })
})

describe('eachBatch', () => {
  const deliveriesOf = async (kit: TestKit) => (await (await inputOf(kit.walrus)).describeGroup('g')).deliveries

  inKit('shows a failing batch in its group, and only while it fails', async (kit) => {
    const store = new Store()
    store.isDown = true
    const input = await fill(kit.walrus, 'in', 20, 2)
    void input.consumer('g').eachBatch((records) => store.handle(valuesIn(records)), { waitMs: 0, retryMs: () => 1000 })
    await kit.advance(2500)
    expect(await deliveriesOf(kit)).toMatchObject({ retrying: 20, failed: 3, deadLetters: 0 })
    store.isDown = false
    await kit.advance(1000)
    expect([await deliveriesOf(kit), (await input.describeGroup('g')).lag]).toMatchObject([
      { retrying: 0, failed: 3 },
      0,
    ])
  })

  inKit('keeps its count of dead letters through a restart', async (kit) => {
    const store = new Store(3)
    const input = await fill(kit.walrus, 'in', 10)
    const run = () =>
      input.consumer('g', ONCE).eachBatch((records) => store.handle(valuesIn(records)), { deadLetters: 'dead' })
    await kit.until(run())
    await input.append(10)
    await kit.until(run())
    expect([store.stored, await deliveriesOf(kit)]).toMatchObject([allBut(11, 3), { retrying: 0, deadLetters: 1 }])
  })

  inKit('commits the parts before a record that waits for its retry', async (kit) => {
    const store = new Store(5)
    const input = await fill(kit.walrus, 'in', 10)
    const consumer = input.consumer('g')
    void consumer.eachBatch((records) => store.handle(valuesIn(records)), {
      waitMs: 0,
      retryMs: [60_000],
      deadLetters: 'dead',
    })
    await kit.advance(10)
    expect((await input.describeGroup('g')).partitions).toMatchObject([{ cursor: 5 }])
    expect(await kit.until(input.inFlight('g'))).toMatchObject([{ offset: 5, state: 'retrying', attempt: 1 }])
    expect([consumer.stats(), await deliveriesOf(kit)]).toMatchObject([{ handled: 5, retrying: 1 }, { retrying: 1 }])
  })

  inKit("a witness that has overtaken its own key runs again, so the key's last write is its newest", async (kit) => {
    const input = await inputOf(kit.walrus)
    await Promise.all(numbers(2).map((value) => input.append(value, { key: 'same' })))
    const store = new Store()
    const handle = (records: LogRecord<number>[]) => {
      store.isDown = store.calls.length < 2
      store.handle(valuesIn(records))
    }
    await kit.until(input.consumer('g', ONCE).eachBatch(handle, { deadLetters: 'dead' }))
    expect([store.stored, await lettered(kit)]).toEqual([[1, 0, 1], []])
  })

  inKit('a witness is not blamed for failing because it has overtaken its own key', async (kit) => {
    const input = await inputOf(kit.walrus)
    for (const value of numbers(10)) await input.append(value, { key: `row ${value >> 1}` })
    for (const downCalls of numbers(14)) {
      const store = new Store()
      const handle = (records: LogRecord<number>[]) => {
        const values = valuesIn(records)
        store.isDown = store.calls.length < downCalls
        const isEarly = values.some((value) => value % 2 === 1 && ![...store.stored, ...values].includes(value - 1))
        if (isEarly && !store.isDown) throw new NonRetryableError('no such row')
        store.handle(values)
      }
      await kit.until(input.consumer(`g${downCalls}`, ONCE).eachBatch(handle, { deadLetters: 'dead', retryMs: [1, 1] }))
      expect([sorted([...new Set(store.stored)]), await lettered(kit)]).toEqual([numbers(10), []])
    }
  })

  inKit('an outage costs no attempt when each takes the group over', async (kit) => {
    const input = await fill(kit.walrus, 'in', 10)
    const sink = input.consumer('g')
    void sink.eachBatch(() => Promise.reject(new Error('down')), { deadLetters: 'dead', waitMs: 0 })
    await kit.advance(3000)
    await kit.until(sink.close())
    const attempts: number[] = []
    await kit.until(input.consumer('g', ONCE).each((_, { attempt }) => void attempts.push(attempt)))
    expect(attempts).toEqual(Array(10).fill(1))
  })

  inKit('a failure of positions after a bad record is outlasted', async (kit) => {
    const [input, positions, stored] = [await fill(kit.walrus, 'in', 10), new Positions(), [] as number[]]
    let refusals = 0
    const handle: DeliverBatch<number> = (records, context) => {
      if (valuesIn(records).includes(3) && ++refusals) throw new NonRetryableError('bad')
      positions.store(context)
      stored.push(...valuesIn(records))
    }
    const load = () =>
      refusals === 1 ? Promise.reject(new Error('reset')).finally(() => refusals++) : positions.load()
    await kit.until(input.consumer('g', ONCE).eachBatch(handle, { deadLetters: 'dead', positions: load }))
    expect([stored, await lettered(kit)]).toEqual([allBut(10, 3), [3]])
  })

  inKit('a close during the pause between dead letters repeats none', async (kit) => {
    const [input, positions] = [await fill(kit.walrus, 'in', 100), new Positions()]
    const handle: DeliverBatch<number> = (records, context) => {
      if (records.length > 0) throw new Error('bad')
      positions.store(context)
    }
    for (const _ of numbers(3)) {
      const sink = input.consumer('g')
      void sink.eachBatch(handle, { deadLetters: 'dead', positions: positions.load, waitMs: 0 })
      await kit.advance(50)
      await kit.until(sink.close())
    }
    expect(await lettered(kit)).toEqual(numbers(9))
  })

  inKit(
    "ready waits for the sink's positions, so caughtUp does not trust the cursors of a lost database",
    async (kit) => {
      const [input, positions, stored] = [await fill(kit.walrus, 'in', 5), new Positions(), [] as number[]]
      await kit.until(input.consumer('g', ONCE).eachBatch(() => {}))
      const handle: DeliverBatch<number> = (records, context) => {
        positions.store(context)
        stored.push(...valuesIn(records))
      }
      const sink = input.consumer('g')
      void sink.eachBatch(Object.assign(handle, { positions: () => kit.sleep(100).then(positions.load) }))
      await kit.until(sink.ready().then(() => input.caughtUp('g')))
      expect(stored).toEqual(numbers(5))
    },
  )

  for (const hasPositions of [false, true])
    inKit(
      `failNow gives up the record of a call that hangs, ${hasPositions ? 'with' : 'without'} positions`,
      async (kit) => {
        const [input, positions, stored] = [await fill(kit.walrus, 'in', 4), new Positions(), [] as number[]]
        const options = { waitMs: 0, deadLetters: 'dead', positions: hasPositions ? positions.load : undefined }
        void input.consumer('g').eachBatch(async (records, context) => {
          if (valuesIn(records).includes(0)) await new Promise(() => {})
          if (hasPositions) positions.store(context)
          stored.push(...valuesIn(records))
        }, options)
        await kit.advance(10)
        expect(await kit.until(input.failNow('g', { partition: 0, offset: 2 }))).toBe(false)
        expect(await kit.until(input.failNow('g', { partition: 0, offset: 0 }))).toBe(true)
        await kit.advance(10)
        expect(await kit.until(lettersOf(kit.walrus))).toMatchObject([
          { value: 0, error: expect.stringContaining('failNow') },
        ])
        expect([stored, (await input.describeGroup('g')).lag]).toEqual([[1, 2, 3], 0])
      },
    )

  inKit('rejects if a call without records does not store its positions', async (kit) => {
    const [input, positions, store] = [await fill(kit.walrus, 'in', 6), new Positions(), new Store(2)]
    const running = input.consumer('g', ONCE).eachBatch(
      (records, context) => {
        if (records.length === 0) return
        if (valuesIn(records).includes(2)) throw new Error('bad')
        positions.store(context)
        store.handle(valuesIn(records))
      },
      { deadLetters: 'dead', positions: positions.load },
    )
    expect([await kit.until(codeOf(running)), store.stored]).toEqual(['BATCH_FAILED', [0, 1]])
    expect(new Set(await valuesOf(await kit.walrus.topic('dead')))).toEqual(new Set([2]))
  })
})
