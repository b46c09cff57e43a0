import { DONE, hashOfId, NUMBER } from './job-table.js'
import type { QueueState } from './queue-state.js'
import type { Call } from './queue-workers.js'

/** A wait lasts for at most this many checks. */
export const WAIT_TICKS = 5
/** How many checks its caller then has to ask again. */
const RENEWAL_TICKS = 2

/** The calls of `result` that wait for their jobs. Pure. Call it only within a turn. */
export class ResultWaits {
  /** By job. Under -1, the job may not be indexed yet. */
  readonly #calls = new Map<number, Call<'result'>[]>()
  /** By job: how many of its waits have timed out, and are yet to be renewed. */
  readonly #renewing = new Map<number, number>()
  #ticks = 0

  get isEmpty(): boolean {
    return this.#calls.size + this.#renewing.size === 0
  }

  /** Meanwhile no job may expire, or its callers could miss its result. */
  get isRenewing(): boolean {
    return this.#renewing.size > 0
  }

  add(job: number, call: Call<'result'>): void {
    this.#calls.get(job)?.push(call) ?? this.#calls.set(job, [call])
  }

  /** Call for each request of a result, even if it need not wait. */
  noteAsked(job: number): void {
    const count = this.#renewing.get(job) ?? 0
    if (count > 1) this.#renewing.set(job, count - 1)
    else this.#renewing.delete(job)
  }

  /** Removes and returns the waits for the jobs that this turn has finished or removed. A replaced job passes its waits on. */
  takeFinished(state: QueueState): [job: number, calls: Call<'result'>[]][] {
    const { table, changes } = state
    const finished: [number, Call<'result'>[]][] = []
    if (this.#calls.size === 0) return finished
    for (const job of [...changes.jobs.keys(), ...changes.removed]) {
      const calls = this.#calls.get(job)
      if (calls === undefined) continue
      let slot = table.slotOf(job)
      if (slot < 0 || table.hasLostId(slot)) slot = state.find(hashOfId(calls[0].request.id))
      const current = slot < 0 ? -1 : table.double(slot, NUMBER)
      const isOver = slot < 0 || table.stateOf(slot) >= DONE
      if (isOver || current !== job) this.#calls.delete(job)
      if (isOver) finished.push([current, calls])
      else if (current !== job) this.#calls.set(current, calls.concat(this.#calls.get(current) ?? []))
    }
    return finished
  }

  /** Ends the waits of one caller, or of all. */
  end(caller?: number): void {
    const isEnded = ({ request }: Call<'result'>): boolean => caller === undefined || request.caller === caller
    for (const [job, calls] of this.#calls) {
      const kept = calls.filter((call) => !isEnded(call))
      for (const call of calls) if (isEnded(call)) call.resolve('again')
      if (kept.length === 0) this.#calls.delete(job)
      else this.#calls.set(job, kept)
    }
  }

  tick(): void {
    this.#ticks = (this.#ticks + 1) % WAIT_TICKS
    if (this.#ticks === RENEWAL_TICKS) this.#renewing.clear()
    if (this.#ticks !== 0) return
    for (const [job, calls] of this.#calls) this.#renewing.set(job, calls.length)
    this.end()
  }
}
