// What the applications of a queue's story have seen, and the rules that it must keep.

import assert from 'node:assert/strict'
import type { JobInfo } from '@walrus-log/actors'

/** A job's input, which is also its result. */
export interface Input {
  /** Numbers the calls of `add`. */
  add: number
  /** What the handler does in its first call. */
  fate?: 'throws' | 'postpones' | 'lingers' | undefined
  padding: string
}

export interface Add {
  id: string
  input: Input
  isAcknowledged: boolean
  isNew?: boolean | undefined
  /** Whether it was rejected with `DISK_FULL`, which promises that nothing was stored. */
  isRefused?: boolean
}

/** One call of the handler. */
export interface Run {
  id: string
  /** The host of the worker's process. */
  host: number
  state: 'running' | 'returned' | 'threw'
}

export class JobBook {
  readonly adds: Add[] = []
  /** The adds that have resolved, in order. */
  readonly acknowledged: Add[] = []
  readonly runs: Run[] = []
  /** The hosts of the workers that have died or stopped, or may have been silent. */
  readonly disturbed = new Set<number>()
  hasFilledDisk = false
  readonly #concurrency: number

  constructor(concurrency: number) {
    this.#concurrency = concurrency
  }

  /** No id is new twice. */
  acknowledge(add: Add, isNew: boolean | undefined): void {
    const earlier = this.adds.find((other) => other.id === add.id && other.isNew)
    assert(!(isNew && earlier), `the id ${add.id} was new for adds ${earlier?.input.add} and ${add.input.add}`)
    Object.assign(add, { isAcknowledged: true, isNew })
    this.acknowledged.push(add)
  }

  refuse(add: Add): void {
    assert(this.hasFilledDisk, `add ${add.input.add} was refused, but no disk has been full`)
    add.isRefused = true
  }

  /** A job repeats only if its handler has thrown, or its worker was disturbed. The limit holds across all other workers. */
  start(id: string, host: number): Run {
    // A disturbed worker may start a job that it has lost, if its reply was delayed.
    const sound = this.disturbed.has(host) ? [] : this.runs.filter((run) => !this.disturbed.has(run.host))
    const earlier = sound.find((run) => run.id === id && run.state !== 'threw')
    assert(!earlier, `job ${id} starts at ${host}, but it is ${earlier?.state} at ${earlier?.host}`)
    const running = sound.filter((run) => run.state === 'running').length
    assert(running < this.#concurrency, `job ${id} starts beside ${running} others`)
    const run: Run = { id, host, state: 'running' }
    this.runs.push(run)
    return run
  }

  /** Call at the end, with the finished jobs. Each of `acknowledged` has a job, which is that of the add that was told so. */
  requireFinished(jobs: readonly JobInfo<Input, Input>[], acknowledged = this.acknowledged): void {
    const byId = new Map(jobs.map((job) => [job.id, job]))
    assert.equal(byId.size, jobs.length, 'an id has several jobs')
    for (const { id, input, isNew } of acknowledged) {
      const job = byId.get(id)
      assert(job, `the acknowledged job ${id} is lost`)
      if (isNew !== undefined) assert.equal(job.input.add === input.add, isNew, `add ${input.add} was told ${isNew}`)
    }
    for (const { id, state, input, result, error } of jobs) {
      assert.equal(this.adds[input.add].id, id, `job ${id} has the input of another`)
      assert(!this.adds[input.add].isRefused, `job ${id} exists, but its add ${input.add} was refused`)
      if (state === 'done') assert.deepEqual(result, input, `job ${id} has the wrong result`)
      else assert(/crash|died/.test(error!) && this.disturbed.size > 0, `job ${id} has failed: ${error}`)
    }
  }
}
