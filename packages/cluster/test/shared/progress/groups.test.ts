// Two workers handle a backlog twice, with `each` and with a loop, through one lasting fault. On an error a worker closes the log, and is restarted.
// After the manual's remedy, each group must resume within `RESUME_MS`, never stall for that long, and handle every healthy record in order.

import assert from 'node:assert/strict'
import type { Walrus } from '@walrus-log/actors'
import { sleep } from '@walrus-log/actors/internal/runtime/timers.js'
import { systemErrorCode, verifyLog } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { runSeeds } from '../../../../core/test/simulation/run-seeds.js'
import { below } from '../../../../core/test/support/random.js'
import { DIRECTORY, type Sharer } from '../one-host.js'
import { STORE } from '../simulation/scene.js'
import { Backlog, FAULT_MS, idOf, keyOf, NO_SPACE, PARTITIONS, SEGMENT_RECORDS, SLOW_SYNC_MS } from './backlog.js'

const RECORDS = 192
const WORKERS = 2
const CALL_MS = 20
const RESTART_MS = 2000
const BLOCKED_TIMEOUT_MS = 5000
/** The manual's bound, from the remedy or a consumer's restart. */
const RESUME_MS = 3000
/** The manual's number of crashes after which a record without retries is a dead letter. */
const CRASHES_MAX = 5
const GROUPS = ['each', 'loop'] as const

type Group = (typeof GROUPS)[number]

class Workers {
  readonly backlog: Backlog
  /** When each record was first handled. */
  readonly handledMs = { each: new Map<number, number>(), loop: new Map<number, number>() }
  readonly crashing = new Set<number>()
  /** The records that a repair has discarded. */
  lost: number[] = []
  /** The codes with which the fault may end a worker. */
  expected: string[] = []
  readonly living = new Set<Sharer>()
  readonly #reported = new Set<string>()
  #isSupervised = true
  readonly #checkpoint: 'each' | { every: number }
  readonly #ratePerSecond: number | undefined

  constructor(backlog: Backlog) {
    this.backlog = backlog
    this.#checkpoint = backlog.random() < 0.5 ? 'each' : { every: 8 }
    this.#ratePerSecond = backlog.random() < 0.5 ? 100 : undefined
  }

  async start(): Promise<void> {
    this.#isSupervised = true
    while (this.living.size < WORKERS) this.#startOne()
    await this.backlog.pass(1)
  }

  /** Starts the workers, and lets them handle a part of the backlog. */
  async begin(): Promise<void> {
    await this.start()
    const count = 1 + below(this.backlog.random, RECORDS / 4)
    assert(await this.backlog.pass(FAULT_MS, () => this.handledMs.each.size >= count), 'the workers begin')
  }

  /** Stops them for a repair. */
  async stop(): Promise<void> {
    this.#isSupervised = false
    this.backlog.killAll()
    this.living.clear()
    await this.backlog.pass(RESTART_MS)
  }

  /** Lets a fault last that makes the workers fail with this code. */
  async failFor(code: string): Promise<void> {
    this.expected = [code, 'UNKNOWN_OUTCOME']
    await this.start()
    await this.backlog.pass(FAULT_MS)
    assert(this.#reported.has(code), `no worker has reported ${code}`)
    assert(this.handledMs.each.size < RECORDS, 'the fault has lasted')
  }

  kill(sharer: Sharer, why: unknown): void {
    const { host } = this.backlog
    if (!this.living.delete(sharer)) return
    this.backlog.say(`${sharer.pid} ends: ${why}`)
    host.kill(sharer)
    host.clock.after(RESTART_MS, () => this.#isSupervised && this.living.size < WORKERS && this.#startOne())
  }

  #startOne(): void {
    const { backlog } = this
    let opened: Walrus | undefined
    const onError = async (error: unknown): Promise<void> => {
      if (!this.living.has(sharer)) return
      if (!this.expected.includes(systemErrorCode(error))) backlog.failure ??= error
      this.#reported.add(systemErrorCode(error))
      // An exit would count as a crash of the records that are running.
      await opened?.close().catch(() => {})
      this.kill(sharer, error)
    }
    const run = (walrus: Walrus): Promise<void> => {
      opened = walrus
      return this.#work(walrus, sharer)
    }
    backlog.host.start(run).catch(onError)
    const sharer = backlog.host.sharers.at(-1)!
    this.living.add(sharer)
  }

  async #work(walrus: Walrus, sharer: Sharer): Promise<void> {
    const orders = await walrus.topic<string>('orders')
    const options = { checkpoint: this.#checkpoint, blockedTimeoutMs: BLOCKED_TIMEOUT_MS }
    const loop = async (): Promise<void> => {
      for await (const { value } of orders.consumer('loop', options)) await this.#handle('loop', idOf(value), sharer)
    }
    const rules = { parallel: 4, ratePerSecond: this.#ratePerSecond, retryMs: [], deadLetters: 'dead' }
    const each = orders.consumer('each', options).each(({ value }) => this.#handle('each', idOf(value), sharer), rules)
    await Promise.all([each, loop()])
  }

  async #handle(group: Group, id: number, sharer: Sharer): Promise<void> {
    const { backlog } = this
    const handled = this.handledMs[group]
    if (!this.living.has(sharer)) return sleep(CALL_MS)
    const skipped = this.healthy(group).find((other) => other < id && keyOf(other) === keyOf(id) && !handled.has(other))
    if (skipped !== undefined) backlog.failure ??= new Error(`${group} starts record ${id} before ${skipped}`)
    if (group === 'each' && this.crashing.has(id)) this.kill(sharer, `record ${id} crashes`)
    await sleep(CALL_MS)
    if (!handled.has(id)) handled.set(id, backlog.nowMs)
  }

  healthy(group: Group): number[] {
    const isHealthy = (id: number): boolean => !this.lost.includes(id) && !(group === 'each' && this.crashing.has(id))
    return [...this.backlog.offsets.keys()].filter(isHealthy)
  }

  /** Call this at the remedy. No group may stall for `stallMs`. */
  async requireProgress(stallMs: number): Promise<void> {
    const { backlog, handledMs } = this
    const remedyMs = backlog.nowMs
    backlog.say('the remedy has been applied')
    const totals = { each: this.healthy('each').length, loop: this.healthy('loop').length }
    const isDone = (group: Group): boolean => handledMs[group].size >= totals[group]
    const boundMs = stallMs * (1 + this.crashing.size) + RECORDS * (CALL_MS + 2 * SLOW_SYNC_MS)
    await backlog.pass(boundMs, () => GROUPS.every(isDone))
    for (const group of GROUPS) {
      const waiting = this.healthy(group).filter((id) => !handledMs[group].has(id))
      assert.deepEqual(waiting, [], `${group} has not handled ${waiting}`)
      const timesMs = [remedyMs, ...[...handledMs[group].values()].filter((ms) => ms > remedyMs)]
      const longestMs = Math.max(...timesMs.map((ms, index) => ms - (timesMs[index - 1] ?? ms)))
      backlog.say(`${group} took ${timesMs.at(-1)! - remedyMs} ms, and stalled for ${longestMs} ms`)
      assert(longestMs <= stallMs, `${group} has stalled for ${Math.round(longestMs)} ms`)
    }
    await backlog.pass(this.crashing.size > 0 ? stallMs : RESUME_MS)
    await backlog.command(async (walrus) => {
      const [orders, dead] = await Promise.all(['orders', 'dead'].map((name) => walrus.topic<string>(name)))
      for (const group of GROUPS) assert.equal((await orders.describeGroup(group)).lag, 0, `${group} has a lag`)
      const letters = new Set<number>()
      for await (const batch of dead.read()) for (const { value } of batch) letters.add(idOf(value))
      assert.deepEqual(letters, this.crashing, `records ${[...letters]} are dead letters`)
    })
  }
}

const RESTARTED_MS = RESTART_MS + RESUME_MS

/** If an owner keeps the topic open, the consumers find its damage. Otherwise recovery may. */
async function maybeKeepOpen(backlog: Backlog): Promise<void> {
  if (backlog.random() < 0.6) await backlog.in(await backlog.start(), (walrus) => walrus.topic('orders'))
}

/** Each applies a fault and its remedy, and resolves to the longest stall that the manual allows afterwards. */
const FAULTS: Record<string, (workers: Workers, backlog: Backlog) => Promise<number>> = {
  async 'a disk that another program has filled'(workers, { host, random }) {
    if (random() < 0.7) await workers.begin()
    // As on a copy-on-write file system, even the space that a file has reserved is of no use.
    host.disk.rates.set('disk full', 1)
    await workers.failFor('DISK_FULL')
    host.disk.rates.clear()
    return RESTARTED_MS
  },

  async 'a disk that the log has filled'(workers, backlog) {
    await workers.begin()
    await workers.stop()
    await backlog.command(async (walrus) => {
      const filler = (await walrus.topic('orders')).consumer('f'.repeat(200), { checkpoint: 'manual' })
      await filler.read()
      await backlog.fillDisk(walrus)
      // Producers take any space that is freed, even that of the cursors' reserve.
      Object.defineProperty(backlog.host.disk, 'bytesFree', { get: () => 0, set() {} })
      // Use up the space that the cursor log has preallocated.
      await assert.rejects(async () => {
        for (let offset = 0; ; offset ^= 1) await filler.seek(offset).then(() => filler.commit())
      }, NO_SPACE)
      await filler.close().catch(() => {})
    })
    await workers.failFor('DISK_FULL')
    await workers.stop()
    Object.defineProperty(backlog.host.disk, 'bytesFree', { value: 0, writable: true })
    await backlog.command(async (walrus) => (await walrus.topic('ballast')).trim({ before: 'end' }))
    workers.expected = []
    await workers.start()
    return RESUME_MS
  },

  async 'a damaged batch'(workers, backlog) {
    await maybeKeepOpen(backlog)
    const damaged = backlog.damageBatch()
    await workers.failFor('SEGMENT_CORRUPT')
    await workers.stop()
    const options = { fs: backlog.host.disk, directory: DIRECTORY, nowMs: Math.floor(backlog.host.clock.dateMs()) }
    for (const { remaining } of verifyLog({ ...options, repair: 'skip' })) assert.deepEqual(remaining, [])
    workers.lost = damaged
    workers.expected = []
    await workers.start()
    return RESUME_MS
  },

  async 'a missing segment'(workers, backlog) {
    await maybeKeepOpen(backlog)
    const putBack = backlog.removeSegment()
    await workers.failFor('SEGMENT_CORRUPT')
    putBack()
    return RESTARTED_MS
  },

  async 'a missing object'(workers, backlog) {
    await backlog.command(async (walrus) => {
      await (await walrus.topic('orders')).alter({ localRetention: { bytes: 1 } })
      await sleep(FAULT_MS)
    })
    const putBack = backlog.removeObjects()
    await workers.failFor('SEGMENT_CORRUPT')
    putBack()
    return RESTARTED_MS
  },

  async 'commits of 40 ms'(workers, backlog) {
    backlog.slowSyncs()
    await workers.start()
    return RESUME_MS
  },

  async 'a thread that stays blocked'(workers, { host, random }) {
    await workers.begin()
    // Half of the time, it has opened the log in the owner's process.
    host.suspend([[...workers.living][below(random, WORKERS)].main])
    return BLOCKED_TIMEOUT_MS + RESUME_MS
  },

  async 'a frozen owner'(workers, backlog) {
    await workers.begin()
    const owner = backlog.host.owner!
    const resume = backlog.host.suspend([owner.main, owner.forwarder])
    workers.expected = ['NO_QUORUM', 'UNKNOWN_OUTCOME']
    await backlog.pass(FAULT_MS)
    if (backlog.random() < 0.5) resume()
    else workers.kill(owner, 'the operator')
    return RESTARTED_MS
  },

  async 'several records that crash their workers'(workers, { random }) {
    while (workers.crashing.size < 3) workers.crashing.add(below(random, RECORDS))
    await workers.start()
    return workers.crashing.size * CRASHES_MAX * RESTART_MS + RESUME_MS
  },

  async 'a restart in the middle of the backlog'(workers) {
    await workers.begin()
    for (const sharer of [...workers.living]) workers.kill(sharer, 'a restart')
    return RESTARTED_MS
  },
}

test.each(Object.keys(FAULTS))('groups handle their backlog after %s', async (fault) => {
  const options = fault.includes('object') ? { store: STORE } : {}
  const { failed } = await runSeeds({ from: 1, seeds: 1, only: 'progress/groups' }, (seed, _counts, trace) =>
    Backlog.tell(seed, options, trace, async (backlog) => {
      await backlog.command(async (walrus) => {
        await walrus.topic('orders', { codec: 'utf8', partitions: PARTITIONS, segmentEntries: SEGMENT_RECORDS })
        await walrus.topic('dead', { codec: 'utf8' })
        await backlog.append(walrus, RECORDS)
      })
      const workers = new Workers(backlog)
      await workers.requireProgress(await FAULTS[fault](workers, backlog))
    }),
  )
  expect(failed).toEqual([])
})
