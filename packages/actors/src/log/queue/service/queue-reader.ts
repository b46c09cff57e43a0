import { inOrder } from '@walrus-log/core'
import { readOnlyError } from '../../common/errors.js'
import type { QueueRequest } from '../protocol/messages.js'
import { groupFailures } from './failed-jobs.js'
import { JobLookup } from './job-lookup.js'
import { DELAYED, DONE, FREE, hashOfId, ID_HASH, NUMBER, RUNNING, TIME_MS, WAITING } from './job-table.js'
import { headersOf, JOB_HEADERS, newJobOf } from './queue-format.js'
import type { ReadableLog } from './queue-records.js'
import { QueueReplay } from './queue-replay.js'
import { checkQueueRequest } from './queue-requests.js'
import { SETTINGS_DEFAULT, yieldsId } from './queue-state.js'
import { QueueViews } from './queue-views.js'
import { SlotIndex } from './slot-index.js'

/**
 * Answers the requests that only look, for a read-only log. It follows the log, and has no index but the table. Progress and the workers' names are
 * not in the log.
 */
export class QueueReader {
  readonly #log: ReadableLog
  readonly #inOrder = inOrder()
  readonly #onDamage: (from: number, to: number) => void
  #replay: QueueReplay | undefined
  /** Of that replay's table. */
  #lookup!: JobLookup
  /** The records whose ids were taken, and about which no entry has decided yet. */
  #guesses: [job: number, isDuplicate: boolean][] = []

  constructor(log: ReadableLog, onDamage: (from: number, to: number) => void = () => {}) {
    this.#log = log
    this.#onDamage = onDamage
  }

  handle(request: QueueRequest, nowMs: number): Promise<unknown> {
    return this.#inOrder(async () => {
      checkQueueRequest(request)
      try {
        return await this.#answer(request, await this.#follow(nowMs), nowMs)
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
    const [from, entryAt] = [known?.next, known?.entryAt]
    if (canFollow) await known.follow(end)
    // The service may have removed or revived the earlier job first.
    const isRight =
      canFollow &&
      this.#guesses.every(([job, isDuplicate]) =>
        job < known.head.seen ? known.duplicates.has(job) === isDuplicate : known.entryAt === entryAt,
      )
    const replay = isRight ? known : await QueueReplay.run(this.#log, true)
    if (!isRight) this.#lookup = new JobLookup(this.#log, replay.records)
    this.#guesses = isRight ? this.#guesses.filter(([job]) => job >= replay.head.seen) : []
    for (const [from, to] of replay.damage.splice(0)) this.#onDamage(from, to)
    if (!isRight || from !== end) await this.#dropDuplicates(replay, nowMs)
    const { table } = replay
    for (let slot = 0; slot < table.slotsEnd; slot++)
      if (table.stateOf(slot) === DELAYED && table.double(slot, TIME_MS) <= nowMs)
        table.setState(slot, WAITING, table.crashesOf(slot), table.double(slot, TIME_MS))
    this.#replay = replay
    return replay
  }

  /** Decides about the records that no entry covers, as `QueueState.admit` will. Without a service, they stay undecided for any time. */
  async #dropDuplicates({ table, head, replacing }: QueueReplay, nowMs: number): Promise<void> {
    const settings = { ...SETTINGS_DEFAULT, ...head.settings }
    const isUndecided = (slot: number): boolean =>
      table.stateOf(slot) !== FREE && table.double(slot, NUMBER) >= head.seen
    const undecided: number[] = []
    for (let slot = 0; slot < table.slotsEnd; slot++) if (isUndecided(slot)) undecided.push(slot)
    if (undecided.length === 0) return
    const ids = new SlotIndex((slot) => table.int(slot, ID_HASH))
    ids.reserve(table.size)
    for (let slot = 0; slot < table.slotsEnd; slot++)
      if (table.stateOf(slot) !== FREE && !isUndecided(slot) && !table.hasLostId(slot)) ids.add(slot)
    const occurring = new Set<string>()
    for (const [job, schedule] of table.schedules)
      if (job < head.seen && table.slotOf(job) >= 0 && table.stateOf(table.slotOf(job)) < DONE) occurring.add(schedule)
    const yields = async (known: number, slot: number): Promise<boolean> => {
      const [record] = await this.#lookup.recordsOf(table, [slot])
      if (record === null) return false
      const job = newJobOf(table.double(slot, NUMBER), record, headersOf(record[JOB_HEADERS]))
      return (
        yieldsId(table, settings, known, job, nowMs) || replacing?.(job.number, table.double(known, NUMBER)) === true
      )
    }
    for (const slot of undecided.sort((one, other) => table.double(one, NUMBER) - table.double(other, NUMBER))) {
      const job = table.double(slot, NUMBER)
      const [idHash, schedule] = [table.idHashOf(slot), table.schedules.get(job)]
      const known = ids.find(idHash[0], idHash, table.hasId)
      if ((schedule !== undefined && occurring.has(schedule)) || (known >= 0 && !(await yields(known, slot)))) {
        table.remove(slot)
        this.#guesses.push([job, true])
        continue
      }
      if (known >= 0) {
        ids.delete(known)
        // An unfinished job may start before the service sees its replacement, so the reader starts over once that is decided.
        this.#guesses.push([job, table.stateOf(known) < DONE])
        if (table.stateOf(known) === RUNNING) table.leases.get(table.double(known, NUMBER))!.isSuperseded = true
        else table.remove(known)
      }
      if (schedule !== undefined) occurring.add(schedule)
      ids.add(slot)
    }
  }

  async #answer(request: QueueRequest, replay: QueueReplay, nowMs: number): Promise<unknown> {
    const { table, head, next, isFull } = replay
    const settings = { ...SETTINGS_DEFAULT, ...head.settings }
    const views = new QueueViews(table, this.#lookup, () => null)
    if (request.op === 'list') return views.list(request)
    if (request.op === 'failures') return groupFailures(table, this.#lookup, request)
    if (request.op === 'settings') return settings
    if (request.op === 'counts' || request.op === 'status')
      return views.status({ settings, seen: next, isFull, attempts: head.attempts }, nowMs)
    if (request.op !== 'get') throw readOnlyError('this call of a queue')
    const idHash = hashOfId(request.id)
    const jobs: number[] = []
    for (let slot = 0; slot < table.slotsEnd; slot++)
      if (table.hasId(slot, idHash) && table.stateOf(slot) !== FREE && !table.hasLostId(slot))
        jobs.push(table.double(slot, NUMBER))
    if (jobs.length === 0) return null
    // Only damage leaves several.
    jobs.sort((one, other) => one - other)
    return views.job(table.slotOf(jobs.reduce((holder, job) => (replay.replacing?.(job, holder) ? job : holder))))
  }
}
