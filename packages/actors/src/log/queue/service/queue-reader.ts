import { inOrder } from '@walrus-log/core'
import { readOnlyError } from '../../shared/errors.js'
import type { QueueRequest, SentStatus } from '../../shared/queue.js'
import { DELAYED, FREE, hashOfId, NUMBER, TIME_MS, WAITING } from './job-table.js'
import type { ReadableLog } from './queue-records.js'
import { QueueReplay } from './queue-replay.js'
import { checkQueueRequest } from './queue-requests.js'
import { SETTINGS_DEFAULT } from './queue-state.js'
import { QueueViews } from './queue-views.js'

/**
 * Answers the requests that only look, for a read-only log. It follows the log, and has no index but the table. Progress and the workers' names are
 * not in the log. The last few jobs may be duplicates that no entry has removed yet.
 */
export class QueueReader {
  readonly #log: ReadableLog
  readonly #inOrder = inOrder()
  #replay: QueueReplay | undefined

  constructor(log: ReadableLog) {
    this.#log = log
  }

  handle(request: QueueRequest, nowMs: number): Promise<unknown> {
    return this.#inOrder(async () => {
      checkQueueRequest(request)
      try {
        return await this.#answer(request, await this.#follow(nowMs))
      } catch (error) {
        this.#replay = undefined
        throw error
      }
    })
  }

  async #follow(nowMs: number): Promise<QueueReplay> {
    const end = await this.#log.end()
    const known = this.#replay
    const canFollow = known !== undefined && known.next >= this.#log.first && known.next <= end && !known.table.isSparse
    if (canFollow) await known.follow(end)
    const replay = canFollow ? known : await QueueReplay.run(this.#log, true)
    const { table } = replay
    for (let slot = 0; slot < table.slotsEnd; slot++)
      if (table.stateOf(slot) === DELAYED && table.double(slot, TIME_MS) <= nowMs)
        table.setState(slot, WAITING, table.crashesOf(slot), table.double(slot, TIME_MS))
    this.#replay = replay
    return replay
  }

  async #answer(request: QueueRequest, replay: QueueReplay): Promise<unknown> {
    const { table, records } = replay
    const views = new QueueViews(table, records, () => null)
    if (request.op === 'list') return views.list(request)
    if (request.op === 'settings') return { ...SETTINGS_DEFAULT, ...replay.head.settings }
    if (request.op === 'counts' || request.op === 'status') return statusOf(replay, views)
    if (request.op !== 'get') throw readOnlyError('this call of a queue')
    const idHash = hashOfId(request.id)
    let found = -1
    for (let slot = 0; slot < table.slotsEnd; slot++) {
      if (!table.hasId(slot, idHash) || table.stateOf(slot) === FREE) continue
      if (found < 0 || table.double(slot, NUMBER) < table.double(found, NUMBER)) found = slot
    }
    return views.job(found)
  }
}

async function statusOf({ table, head, next, isFull }: QueueReplay, views: QueueViews): Promise<SentStatus> {
  const settings = { ...SETTINGS_DEFAULT, ...head.settings }
  const counts = [0, 0, 0, 0, 0, 0]
  let waitingSinceMs: number | null = null
  for (let slot = 0; slot < table.slotsEnd; slot++) {
    const state = table.stateOf(slot)
    if (state !== FREE) counts[state]++
    if (state === WAITING)
      waitingSinceMs = Math.min(waitingSinceMs ?? Number.POSITIVE_INFINITY, table.double(slot, TIME_MS))
  }
  const running = new Map<number, number>()
  for (const [worker] of table.leases.values()) running.set(worker, (running.get(worker) ?? 0) + 1)
  const workers = [...running].map(([id, jobs]) => ({ id, host: null, pid: null, parallel: jobs, running: jobs }))
  const oldestRunning = await views.oldestRunning()
  return { counts, isPaused: settings.isPaused, seen: next, settings, isFull, waitingSinceMs, oldestRunning, workers }
}
