import { describe, expect, it } from 'vitest'
import { HOLD_MS_MAX, TURN_MS_MAX } from '#core/cursor/crash-guard.js'
import { decodeCursor, encodeCursor } from '#core/cursor/cursor.js'
import {
  type Cursor,
  type CursorMarks,
  cursorWithin,
  RAN_ALONE,
  RAN_WITH_OTHERS,
  SUSPICION_CODES,
} from '#core/cursor/marks.js'
import type { Delivery } from '#core/cursor/open-records.js'
import { RateLimit } from '#core/cursor/rate-limit.js'
import { type DeliveryRules, RetryScheduler } from '#core/cursor/retry-scheduler.js'
import { refusal } from '../support/partition.js'

const KEY = { group: 'g', topic: 't', createdMs: 1, partition: 0, generation: 1 }
const WITH_OTHERS = SUSPICION_CODES[RAN_WITH_OTHERS]
const ALONE = SUSPICION_CODES[RAN_ALONE]

const SHAPES: { rules: Partial<DeliveryRules>; keyOf?: (offset: number) => string }[] = [
  { rules: { parallel: 1 } },
  { rules: { parallel: 8, order: 'partition' } },
  { rules: { parallel: 1, order: 'key' }, keyOf: (offset) => `${(offset >> 6) % 3}` },
  { rules: { parallel: 8, order: 'key' }, keyOf: (offset) => (offset % 20 === 0 ? 'cold' : 'hot') },
  { rules: { parallel: 8, order: 'key' }, keyOf: (offset) => `${offset % 500}` },
  { rules: { parallel: 8, parallelPerKey: 1 }, keyOf: (offset) => `${offset % 3}` },
]

/** Simulates one partition and the processes that own it, one after another. */
class Owners {
  cursor: Cursor = { offset: 0 }
  commits = 0
  nowMs = 0
  deliveries!: RetryScheduler<number>
  readonly #records: number
  readonly #rules: Partial<DeliveryRules>
  readonly #keyOf: (offset: number) => string | undefined

  constructor(records: number, rules: Partial<DeliveryRules> = {}, keyOf?: (offset: number) => string) {
    this.#keyOf = keyOf ?? (() => undefined)
    this.#records = records
    this.#rules = rules
    this.restart()
  }

  restart(): void {
    const rules = { parallel: 4, order: 'none', checkpoint: 'each', countsCrashes: true } as const
    this.deliveries = new RetryScheduler<number>({ ...rules, ...this.#rules })
    this.assign()
  }

  assign(): void {
    const { deliveries, cursor } = this
    deliveries.assign(0, 1, cursor)
    for (let at = cursor.offset; at < this.#records; at++)
      deliveries.offer(deliveries.of(0), at, this.#keyOf(at), at, 1)
  }

  commit(): void {
    const commit = this.deliveries.maybeBegin()
    if (commit === undefined) return
    this.cursor = decodeCursor(encodeCursor({ ...KEY, ...commit.cursors[0] }), 0)
    this.commits++
    this.deliveries.end(commit)
  }

  /** Starts as many calls as may run together. */
  start(): Delivery<number>[] {
    const { deliveries } = this
    const calls: Delivery<number>[] = []
    deliveries.wake(this.nowMs)
    for (let round = 0; round < 4 && calls.length === 0; round++) {
      if (deliveries.suspect !== undefined) deliveries.admitSuspect(deliveries.suspect)
      if (deliveries.isCommitDue) this.commit()
      for (let call = deliveries.start(); call !== undefined; call = deliveries.start()) calls.push(call)
    }
    return calls
  }

  /** Handles all records. A bad record crashes the process while the calls that started with it are still running. */
  run(bad: number[], tries: number): { crashes: number; deadLettered: number[] } {
    const result = { crashes: 0, deadLettered: [] as number[] }
    for (let calls = this.start(); calls.length > 0; calls = this.start()) {
      if (calls.some(({ offset, isInterrupted }) => bad.includes(offset) && !isInterrupted)) {
        expect(++result.crashes).toBeLessThan(100)
        this.restart()
        continue
      }
      for (const call of calls) {
        if (!call.isInterrupted) this.deliveries.handled(call)
        else if (call.tries + 1 < tries) this.deliveries.failed(call, 0)
        else {
          result.deadLettered.push(call.offset)
          this.deliveries.deadLettered(call)
        }
      }
    }
    expect(this.cursor.offset).toBe(this.#records)
    return result
  }

  /** Handles records until `isOver`, and commits only when no call can start. Returns the calls that are running then. */
  work(isOver: (call: Delivery<number>) => boolean = () => false): Delivery<number>[] {
    for (;;) {
      const first = this.deliveries.start()
      const calls = first === undefined ? this.start() : [first]
      if (calls.length === 0 || calls.some(isOver)) return calls
      for (const call of calls) this.deliveries.handled(call)
    }
  }

  /** Kills three owners, so that the fourth runs record 0 alone after all others, in the attempt that decides whether that record is to blame. */
  suspect(): Delivery<number> {
    for (const running of [4, 4, 1]) {
      expect(this.start()).toHaveLength(running)
      this.restart()
    }
    const calls = this.work(({ offset }) => offset === 0)
    expect(calls).toMatchObject([{ offset: 0, tries: 0, level: RAN_ALONE, isInterrupted: false }])
    return calls[0]
  }
}

describe('a record that crashes its process', () => {
  it.each([
    [1, 5],
    [2, 6],
    [5, 9],
  ])('is the only record that is dead-lettered (tries allowed: %i, crashes: %i)', (tries, crashes) => {
    expect(new Owners(100).run([50], tries)).toEqual({ crashes, deadLettered: [50] })
  })

  it.each([1, 4, 64])('is identified even if other records also crash the process (parallel: %i)', (parallel) => {
    const bad = [0, 1, 70, 199]
    const { deadLettered } = new Owners(200, { parallel, checkpoint: { every: 100 } }).run(bad, 3)
    expect(deadLettered.sort((one, other) => one - other)).toEqual(bad)
  })

  it('is identified even if later calls complete while it runs', () => {
    const owners = new Owners(100)
    const [slow, ...others] = owners.start()
    for (let calls = others; calls.length > 0; calls = owners.start()) {
      for (const call of calls) owners.deliveries.handled(call)
    }
    owners.restart()
    expect(owners.start()).toMatchObject([{ offset: slow.offset, isMarked: true }])
  })

  it('runs only when the calls before it have ended', () => {
    const marks = { end: 3, open: [0, 3], retries: [], failed: 0, dead: 0, suspects: [2, WITH_OTHERS] }
    const owners = new Owners(10)
    owners.cursor = { offset: 0, marks }
    owners.restart()
    const [first, second, ...others] = owners.start()
    owners.deliveries.handled(first)
    expect([others, owners.start()]).toEqual([[], []])
    owners.deliveries.handled(second)
    expect(owners.start()).toMatchObject([{ offset: 2 }])
  })

  it('is not retried as the prime suspect until the caller admits it', () => {
    const owners = new Owners(10)
    owners.suspect()
    owners.deliveries.stop()
    owners.commit()
    owners.restart()
    owners.deliveries.wake(0)
    for (let round = 0; round < 3; round++) {
      expect(owners.deliveries.start()).toBeUndefined()
      owners.commit()
    }
    expect(owners.deliveries.suspect?.offset).toBe(0)
    expect(owners.cursor.marks?.suspects).toEqual([0, ALONE])
  })

  it.each([
    [10, 5],
    [100, 6],
    [1000, 7],
    [9000, 7],
  ])('is found among %i records of a commit after at most %i crashes', (every, crashesMax) => {
    for (const shape of SHAPES)
      for (const bad of [0, every - 1, every + 7]) {
        const owners = new Owners(every + 50, { ...shape.rules, checkpoint: { every } }, shape.keyOf)
        let crashes = 0
        const isBad = ({ offset, isInterrupted }: Delivery<number>): boolean => offset === bad || isInterrupted
        let call: Delivery<number>
        for (; ; owners.restart()) {
          call = owners.work(isBad).find(isBad)!
          if (call.isInterrupted) break
          expect(++crashes).toBeLessThanOrEqual(crashesMax)
        }
        expect(call.offset).toBe(bad)
      }
  })

  it('is found among many calls that all outlast the hold', () => {
    const owners = new Owners(400, { parallel: 32 })
    let crashes = 0
    let running: Delivery<number>[] = []
    const isBad = ({ offset }: Delivery<number>): boolean => offset === 5
    while (!running.some((call) => call.isInterrupted)) {
      if (running.some(isBad)) {
        expect(++crashes).toBeLessThanOrEqual(6)
        owners.restart()
      } else for (const call of running) owners.deliveries.handled(call)
      running = []
      for (let holds = 0; holds < 2; holds++, owners.nowMs += HOLD_MS_MAX)
        for (let calls = owners.start(); calls.length > 0; calls = owners.start()) running.push(...calls)
    }
    expect(running.filter((call) => call.isInterrupted)).toMatchObject([{ offset: 5 }])
  })
})

describe('healthy records', () => {
  it('cost one extra commit per assignment, and leave no marks in the cursor', () => {
    const [guarded, plain] = [true, false].map((countsCrashes) => new Owners(1000, { countsCrashes }))
    for (const owners of [guarded, plain]) owners.run([], 1)
    expect(guarded.commits).toBe(plain.commits + 1)
    expect(guarded.cursor.marks).toBeUndefined()
  })

  it('run at full speed after the process is killed once under steady load', () => {
    const owners = new Owners(100)
    for (let round = 0; round < 2; round++) for (const call of owners.start()) owners.deliveries.handled(call)
    owners.start()
    owners.restart()
    expect(owners.start()).toHaveLength(4)
  })

  it('run at full speed after the process is killed once during its first calls', () => {
    const owners = new Owners(100)
    owners.start()
    owners.restart()
    for (let round = 0; round < 25; round++) {
      const calls = owners.start()
      expect(calls).toHaveLength(4)
      for (const call of calls) owners.deliveries.handled(call)
    }
  })

  it.each([
    [1, 4],
    [2, 12],
    [3, 12],
  ])('cost, after %i kills without progress, at most %i more commits, whatever their keys', (kills, extraMax) => {
    for (const { rules, keyOf } of SHAPES) {
      const [calm, killed] = [0, kills].map((count) => {
        const owners = new Owners(5000, { ...rules, checkpoint: { every: 2000 } }, keyOf)
        for (; count > 0; count--, owners.restart()) owners.work(({ number }) => number >= 50)
        owners.commits = 0
        expect(owners.work(({ runsAlone }) => runsAlone)).toEqual([])
        owners.commit()
        expect([owners.cursor.offset, owners.cursor.marks]).toEqual([5000, undefined])
        return owners.commits
      })
      expect(killed - calm).toBeLessThanOrEqual(extraMax)
    }
  })

  it('wait for 30 s in all, however many suspects run for longer', () => {
    const owners = new Owners(100, { parallel: 8 })
    owners.cursor = { offset: 0, marks: { end: 3, open: [0, 3], retries: [], failed: 0, dead: 0 } }
    owners.cursor.marks!.suspects = [0, 1, 2].flatMap((offset) => [offset, WITH_OTHERS])
    owners.restart()
    const [first] = owners.start()
    owners.nowMs = HOLD_MS_MAX - 1
    owners.deliveries.wake(owners.nowMs)
    owners.deliveries.handled(first)
    expect([owners.start(), owners.start(), owners.deliveries.wakeMs]).toMatchObject([[{ offset: 1 }], [], HOLD_MS_MAX])
    owners.nowMs++
    expect(owners.start().map(({ offset }) => offset)).toEqual([2, 3, 4, 5, 6, 7, 8])
  })

  /** An owner of records whose first `codes.length` are suspects. */
  function ownersOf(records: number, codes: number[], rules: Partial<DeliveryRules>): Owners {
    const owners = new Owners(records, rules, (offset) => `${offset % codes.length}`)
    const suspects = codes.flatMap((code, offset) => [offset, code])
    const marks = { end: codes.length, open: [0, codes.length], retries: [], failed: 0, dead: 0, suspects }
    owners.cursor = { offset: 0, marks }
    owners.restart()
    return owners
  }

  /** Starts calls that never end, and wakes only when asked to. Returns when each record has started. */
  function startsOf(owners: Owners): number[] {
    const startsMs: number[] = []
    for (; Number.isFinite(owners.nowMs); owners.nowMs = owners.deliveries.wakeMs)
      for (let calls = owners.start(); calls.length > 0; calls = owners.start())
        for (const { offset } of calls) startsMs[offset] = owners.nowMs
    return startsMs
  }

  it('wait for at most 30 s for each tenth of the suspects, if those run for hours', () => {
    const owners = ownersOf(40, Array(40).fill(WITH_OTHERS), { parallel: 40 })
    expect(startsOf(owners)).toEqual(Array.from({ length: 40 }, (_none, offset) => (offset >> 2) * HOLD_MS_MAX))
  })

  it('wait, as prime suspects, for a bounded turn of a suspect that runs for hours, which is then not blamed', () => {
    expect(startsOf(ownersOf(4, [ALONE, WITH_OTHERS], { order: 'key' }))).toEqual([HOLD_MS_MAX, 0])
    // No record is behind this one.
    expect(startsOf(ownersOf(2, [ALONE, ALONE], { order: 'key' }))).toEqual([undefined, 0])
    const owners = ownersOf(4, [ALONE, ALONE], { order: 'key' })
    expect(startsOf(owners)).toEqual([TURN_MS_MAX + HOLD_MS_MAX, 0])
    expect(owners.cursor.marks?.suspects).toEqual([0, SUSPICION_CODES[RAN_ALONE + 1], 1, ALONE])
  })

  it("are marked no more than a crash can repeat, even if the previous owner's groups were larger", () => {
    const owners = ownersOf(40, Array(40).fill(WITH_OTHERS), { parallel: 1 })
    owners.start()
    expect(owners.cursor.marks?.suspects).toEqual([0, WITH_OTHERS])
  })

  it('run alone after two kills only if they were running at the second', () => {
    const owners = new Owners(100)
    for (let kills = 0; kills < 2; kills++) {
      owners.start()
      owners.restart()
    }
    const rounds = Array.from({ length: 5 }, () => {
      const calls = owners.start()
      for (const call of calls) owners.deliveries.handled(call)
      return calls.map(({ offset }) => offset)
    })
    expect(rounds).toEqual([[0], [1], [2], [3], [4, 5, 6, 7]])
  })

  it('do not become suspects by an outage after one kill', () => {
    const owners = new Owners(100)
    owners.start()
    owners.restart()
    const calls = owners.start()
    owners.deliveries.revoke(0)
    for (const call of calls) owners.deliveries.handled(call)
    owners.assign()
    expect(owners.start()).toHaveLength(4)
  })

  it('run at full speed no matter how often the consumer is stopped', () => {
    const owners = new Owners(100)
    for (let stops = 0; stops < 5; stops++) {
      expect(owners.start().map(({ tries }) => tries)).toEqual([0, 0, 0, 0])
      owners.deliveries.stop()
      owners.commit()
      owners.restart()
    }
  })

  it('are not dead-lettered if the process is killed three times in a row, even if only one try is allowed', () => {
    const owners = new Owners(100)
    const call = owners.suspect()
    owners.deliveries.handled(call)
    expect(owners.run([], 1)).toEqual({ crashes: 0, deadLettered: [] })
  })

  it('are not blamed for a stop or an outage while they run alone', () => {
    const owners = new Owners(100)
    let call = owners.suspect()
    for (let outages = 0; outages < 3; outages++) {
      owners.deliveries.revoke(0)
      owners.deliveries.handled(call)
      owners.commit()
      owners.assign()
      ;[call] = owners.start()
      expect(call).toMatchObject({ offset: 0, tries: 0, isInterrupted: false })
    }
    owners.deliveries.stop()
    owners.commit()
    owners.restart()
    expect(owners.run([], 1)).toEqual({ crashes: 0, deadLettered: [] })
  })

  it('are no longer marked as suspects if the consumer pauses before they start', () => {
    const owners = new Owners(100)
    owners.start()
    owners.restart()
    expect(owners.deliveries.start()).toBeUndefined()
    owners.commit()
    expect(owners.cursor.marks?.suspects).toEqual([0, 1, 2, 3].flatMap((offset) => [offset, WITH_OTHERS]))
    owners.deliveries.isPaused = true
    expect(owners.start()).toEqual([])
    expect(owners.cursor.marks?.suspects).toBeUndefined()
  })
})

describe('the crash suspects of a cursor', () => {
  const plain: CursorMarks = { end: 15, open: [10, 14], retries: [], failed: 0, dead: 0 }
  const marks: CursorMarks = { ...plain, suspects: [10, ALONE, 12, WITH_OTHERS], isWatched: true }
  const withMarks = (hex: string): Buffer => {
    const bytes = Buffer.from(hex.replaceAll(' ', ''), 'hex')
    const head = Buffer.from(encodeCursor({ ...KEY, offset: 10, marks: plain }).subarray(0, 32))
    head.writeUInt32LE(bytes.length, 4)
    return Buffer.concat([head, bytes, Buffer.from('g/t/1/0')])
  }

  it('are written as empty spans', () => {
    const bytes = withMarks('05 00 00 06 00  0000 0002 0000 0000 0002 0100')
    expect(Buffer.from(encodeCursor({ ...KEY, offset: 10, marks }))).toEqual(bytes)
    expect(decodeCursor(bytes, 0).marks).toStrictEqual(marks)
  })

  it.each([
    ['refer to a handled record', '05 00 00 03 00  0001 0100 0101'],
    ['have unknown flags', '05 00 00 05 00  0000 0000 0000 0000 0001'],
  ])('are refused if they %s', (_why, hex) => {
    expect(refusal('SEGMENT_CORRUPT', () => decodeCursor(withMarks(hex), 7)).offset).toBe(7)
  })

  it('are dropped for trimmed records', () => {
    expect(cursorWithin({ offset: 10, marks }, 11, 20).marks?.suspects).toEqual([12, WITH_OTHERS])
  })
})

describe('a rate limit', () => {
  /** Returns the times at which calls start if the scheduler is woken at `timesMs`. */
  function startsAt(ratePerSecond: number, timesMs: number[]): number[] {
    const { deliveries } = new Owners(5000, { ratePerSecond, checkpoint: 'manual' })
    return timesMs.flatMap((nowMs) => {
      const starts: number[] = []
      deliveries.wake(nowMs)
      for (let call = deliveries.start(); call !== undefined; call = deliveries.start()) {
        starts.push(nowMs)
        deliveries.failed(call, 0)
        deliveries.wake(nowMs)
      }
      return starts
    })
  }

  it('may be fractional, applies to retries, and accumulates no credit while idle', () => {
    expect(startsAt(0.5, [0, 1999, 2000, 60_000, 60_001, 62_000])).toEqual([0, 2000, 60_000, 62_000])
  })

  it('reaches its rate even if calls are due more often than the timer fires', () => {
    expect(
      startsAt(
        4000,
        Array.from({ length: 251 }, (_none, tick) => 4 * tick),
      ),
    ).toHaveLength(4001)
  })

  /** Returns the times at which the calls of one key's backlog start, if they can start only once in `roundMs`. */
  function startsInRounds(rules: Partial<DeliveryRules>, roundMs: number): number[] {
    const deliveries = new RetryScheduler<number>({ parallel: 4, order: 'none', checkpoint: 'manual', ...rules })
    deliveries.assign(0, 1, { offset: 0 })
    for (let offset = 0; offset < 2000; offset++) deliveries.offer(deliveries.of(0), offset, 'key', offset, 1)
    const starts: number[] = []
    for (let nowMs = 0; nowMs <= 4000; nowMs += roundMs) {
      deliveries.wake(nowMs)
      for (let call = deliveries.start(); call !== undefined; call = deliveries.start()) {
        starts.push(nowMs)
        deliveries.handled(call)
      }
    }
    return starts
  }

  it.each<Partial<DeliveryRules>>([
    { ratePerSecond: 200 },
    { ratePerSecond: 200, order: 'key' },
    { ratePerSecond: 200, parallelPerKey: 1 },
    { ratePerSecondPerKey: 200 },
    { ratePerSecondPerKey: 200, order: 'key' },
  ])('is reached by a backlog with commits of 40 ms and more: %o', (rules) => {
    for (const roundMs of [40, 80, 250]) expect(startsInRounds(rules, roundMs)).toHaveLength(801)
    // Longer waits are made up for only in part.
    expect(startsInRounds(rules, 1000)).toHaveLength(1 + 4 * 51)
  })

  it('allows no burst after a time in which nothing waited', () => {
    const rate = new RateLimit(200)
    rate.started(0, true)
    rate.started(5, false)
    rate.started(100, true)
    expect(rate.nextMs).toBe(105)
  })
})
