// The handlers of `each` and `transform` use the log: they append, add jobs, await them and run transactions, and one runs for hours.
// Meanwhile the disk is full, or their process is killed. Every record starts within a bound, and only a bad one fails.

import assert from 'node:assert/strict'
import type { DeliveryContext, LogRecord, Walrus } from '@walrus-log/actors'
// The simulation does not wait for a module to load.
import '@walrus-log/actors/internal/log/host/services/host-queues.js'
import { sleep } from '@walrus-log/actors/internal/runtime/timers.js'
import { expect, test } from 'vitest'
import { runSeeds } from '../../../../core/test/simulation/run-seeds.js'
import { below } from '../../../../core/test/support/random.js'
import type { Sharer } from '../one-host.js'
import { Backlog, FAULT_MS, type Process } from './backlog.js'

const TASKS = ['append', 'add', 'await', 'transact'] as const
const ORDERS = 40
const EVENTS = 3000
const LONG_MS = 2 * 3_600_000
const RESTART_MS = 2000
/** The manual's bounds: for a restarted consumer, for a postponed record, and for the hold of suspects. */
const RESUME_MS = 3000
const ROOM_MS = 11_000
const HOLD_MS = 30_000
/** The orders, with commits of 40 ms. */
const ORDERS_MS = 10_000
/** Twice what the stage needs without a fault. */
const EVENTS_MS = 4000
const CRASHES_MAX = 5

type Task = (typeof TASKS)[number] | 'long' | 'fail' | 'crash'

interface Order {
  id: number
  task: Task
}

class Application {
  readonly backlog: Backlog
  readonly orders: Order[] = []
  /** The orders whose calls have started in the current process, and those that have ended in any. */
  readonly started = new Set<number>()
  readonly done = new Set<number>()
  readonly staged = new Set<number>()
  /** Called at the start of each call of the stage. */
  onStaged: (() => void) | undefined
  crashes = 0
  #sharer: Sharer | undefined
  #sender!: Process

  constructor(backlog: Backlog) {
    this.backlog = backlog
  }

  async prepare(): Promise<void> {
    this.#sender = await this.backlog.start()
    await this.backlog.in(this.#sender, async (walrus) => {
      for (const name of ['orders', 'events']) await walrus.topic(name, { codec: 'json', partitions: 2 })
      for (const name of ['results', 'staged', 'dead']) await walrus.topic(name, { codec: 'json' })
      await walrus.queue('parts')
    })
    this.backlog.slowSyncs()
  }

  /** Each order has its own key. */
  send(tasks: Task[]): Promise<unknown> {
    const orders = tasks.map((task, index) => ({ id: this.orders.length + index, task }))
    this.orders.push(...orders)
    return this.backlog.in(this.#sender, async (walrus) => {
      const topic = await walrus.topic<Order>('orders')
      return Promise.all(orders.map((order) => topic.append(order, { key: String(order.id) })))
    })
  }

  someTasks(): Task[] {
    return Array.from({ length: ORDERS }, () => TASKS[below(this.backlog.random, TASKS.length)])
  }

  sendEvents(): Promise<unknown> {
    const keys = [1, 3, 500][below(this.backlog.random, 3)]
    return this.backlog.in(this.#sender, async (walrus) => {
      const topic = await walrus.topic<number>('events')
      return Promise.all(Array.from({ length: EVENTS }, (_, id) => topic.append(id, { key: String(id % keys) })))
    })
  }

  start(): void {
    const { backlog } = this
    backlog.host
      .start((walrus, own) => this.#work(walrus, own))
      .catch((error) => {
        if (sharer === this.#sharer) backlog.failure ??= error
      })
    const sharer = backlog.host.sharers.at(-1)!
    this.#sharer = sharer
  }

  kill(): void {
    const { host } = this.backlog
    this.backlog.say('the process is killed')
    host.kill(this.#sharer!)
    this.#sharer = undefined
    this.started.clear()
    this.crashes++
    host.clock.after(RESTART_MS, () => this.start())
  }

  async #work(walrus: Walrus, sharer: Sharer): Promise<void> {
    const [events, results, staged] = await Promise.all(
      ['events', 'results', 'staged'].map((name) => walrus.topic<number>(name)),
    )
    const parts = await walrus.queue<number, number>('parts')
    parts.work((id: number) => id, { parallel: 4 })
    const handle = async ({ value: { id, task } }: LogRecord<Order>, { attempt }: DeliveryContext): Promise<void> => {
      if (sharer !== this.#sharer) return new Promise(() => {})
      if (attempt > 1) this.backlog.failure ??= new Error(`order ${id} has lost an attempt`)
      this.started.add(id)
      if (task === 'fail') throw new Error('a bad order')
      if (task === 'crash') this.kill()
      if (task === 'crash' || task === 'long') await sleep(LONG_MS)
      if (task === 'append') await results.append(id)
      if (task === 'add') await parts.add(id)
      if (task === 'await') await parts.result((await parts.add(id)).id)
      if (task === 'transact') await walrus.transaction((transaction) => transaction.append(results, id))
      this.done.add(id)
    }
    const orders = await walrus.topic<Order>('orders')
    await Promise.all([
      orders.consumer('orders').each(handle, { parallel: 8, deadLetters: 'dead' }),
      events.consumer('stage').transform(
        ({ value }, transaction) => {
          if (sharer === this.#sharer) this.onStaged?.()
          if (sharer === this.#sharer) this.staged.add(value)
          transaction.append(staged, value)
        },
        { deadLetters: 'dead' },
      ),
    ])
  }

  async until(what: string, boundMs: number, isSo: () => boolean): Promise<void> {
    const startMs = this.backlog.nowMs
    assert(await this.backlog.pass(boundMs, isSo), `after ${boundMs} ms, it is not so that ${what}`)
    this.backlog.say(`${what} after ${Math.round(this.backlog.nowMs - startMs)} ms`)
  }

  /** A long order only has to start. */
  untilOrders(boundMs: number): Promise<void> {
    const isServed = ({ id, task }: Order): boolean =>
      task === 'fail' || task === 'crash' || (task === 'long' ? this.started : this.done).has(id)
    return this.until('all orders are served', boundMs, () => this.orders.every(isServed))
  }

  untilEvents(boundMs: number): Promise<void> {
    return this.until('all events are staged', boundMs, () => this.staged.size === EVENTS)
  }

  /** The bad orders are the only dead letters, and the stage's output is exact. */
  async checkLog(): Promise<void> {
    await this.backlog.pass(ROOM_MS)
    const [dead, staged] = await this.backlog.in(this.#sender, (walrus) =>
      Promise.all(
        ['dead', 'staged'].map(async (name) => {
          const values: unknown[] = []
          for await (const batch of (await walrus.topic(name)).read()) for (const { value } of batch) values.push(value)
          return values
        }),
      ),
    )
    const bad = this.orders.filter(({ task }) => task === 'fail' || task === 'crash')
    assert.deepEqual(new Set((dead as Order[]).map(({ id }) => id)), new Set(bad.map(({ id }) => id)))
    assert.deepEqual([staged.length, new Set(staged)], [this.staged.size, this.staged])
  }
}

/** Kills the process early in the stage's backlog. */
async function killStage(application: Application, kills: number): Promise<void> {
  await application.sendEvents()
  let calls = 0
  application.onStaged = () => void (++calls % 50 === 0 && application.crashes < kills && application.kill())
  application.start()
  await application.until('it is killed', FAULT_MS, () => application.crashes === kills)
  await application.until('the stage resumes', RESTART_MS + RESUME_MS + EVENTS_MS, () => calls > 50 * kills)
  await application.untilEvents(EVENTS_MS)
}

/** Kills the process while a long call and short ones are running. */
async function killLongCall(application: Application, kills: number): Promise<void> {
  await application.send(['long'])
  application.start()
  for (let count = 0; count < kills; count++) {
    await application.until('the long call runs', RESTART_MS + RESUME_MS + HOLD_MS, () => application.started.has(0))
    await application.send(['await', 'transact'])
    application.kill()
  }
  await application.send(application.someTasks())
  await application.untilOrders(RESTART_MS + RESUME_MS + (kills > 1 ? HOLD_MS : 0) + ORDERS_MS)
}

const STORIES: Record<string, (application: Application, backlog: Backlog) => Promise<void>> = {
  async 'a full disk'(application, backlog) {
    await application.send(['long', ...application.someTasks(), 'fail'])
    await application.sendEvents()
    application.start()
    const count = 1 + below(backlog.random, ORDERS / 2)
    await application.until('some orders are done', RESUME_MS + ORDERS_MS, () => application.done.size >= count)
    // As on a copy-on-write file system, even the space that a file has reserved is of no use.
    backlog.host.disk.rates.set('disk full', 1)
    await backlog.pass(FAULT_MS)
    assert(application.done.size < ORDERS, 'the fault has lasted')
    backlog.host.disk.rates.clear()
    await application.untilOrders(ROOM_MS + ORDERS_MS)
    await application.untilEvents(ROOM_MS + EVENTS_MS)
  },

  'one kill of a stage': (application) => killStage(application, 1),
  'two kills of a stage': (application) => killStage(application, 2),
  'three kills of a stage': (application) => killStage(application, 3),
  'one kill of a long call': (application) => killLongCall(application, 1),
  'two kills of a long call': (application) => killLongCall(application, 2),
  'three kills of a long call': (application) => killLongCall(application, 3),

  async 'records that crash the process beside a long call'(application) {
    await application.send(['long', 'crash', ...application.someTasks(), 'crash'])
    application.start()
    const restartMs = RESTART_MS + RESUME_MS + HOLD_MS
    for (let crashes = -1; crashes !== application.crashes; await application.backlog.pass(restartMs + ORDERS_MS)) {
      crashes = application.crashes
      assert(crashes <= 2 * CRASHES_MAX, `two bad records have caused ${crashes} crashes`)
    }
    await application.untilOrders(0)
    // The last run of a bad record may wait for the long call.
    await application.until('the long call ends', LONG_MS, () => application.done.has(0))
    await application.backlog.pass(CRASHES_MAX * restartMs)
    assert(application.crashes <= 2 * CRASHES_MAX, `two bad records have caused ${application.crashes} crashes`)
  },
}

test.each(Object.keys(STORIES))('handlers that use the log get through %s', async (story) => {
  const { failed } = await runSeeds({ from: 1, seeds: 1, only: 'progress/handlers' }, (seed, _counts, trace) =>
    Backlog.tell(seed, {}, trace, async (backlog) => {
      const application = new Application(backlog)
      await application.prepare()
      await STORIES[story](application, backlog)
      await application.checkLog()
    }),
  )
  expect(failed).toEqual([])
})
