// Lets the small fills of readers that follow their partitions share tasks. Only the thread that owns the pool may use it.
//
// Invariant: `#waiting` is empty unless `#isRunning && !#isClosed`.

import { assert, type ReadPosition } from '@walrus-log/core'
import { closedError } from '../common/errors.js'
import { type FillReply, type FillRequest, TAIL_BYTES_MAX, type Tail, type TailsReply } from './read-tasks.js'

/** The limits of a shared task, with which it runs for a few milliseconds at most. */
export const FILLS_MAX = 256
export const TASK_BYTES_MAX = 1024 * 1024

export interface FillTasks {
  fill(request: FillRequest): Promise<FillReply>
  /** All fills of a log have the same file system. */
  readTails(tails: Tail[], fileSystem: string | undefined): Promise<TailsReply>
}

interface Waiting {
  request: FillRequest & { from: ReadPosition }
  resolve(reply: FillReply | Promise<FillReply>): void
}

/** Whether the fill only continues in the open segment, for a few bytes. Any other may have to search, decompress or wait for the store. */
function isSmall(request: FillRequest): request is Waiting['request'] {
  const { from, written, memory, isCold, skip, ranges } = request
  if (isCold || skip || ranges !== undefined || !('position' in from)) return false
  const bytes = from.baseOffset === written.baseOffset ? written.position - from.position : 0
  return bytes > 0 && bytes <= Math.min(TAIL_BYTES_MAX, memory.length)
}

/**
 * One task of small fills runs at a time, and the next takes those that have arrived meanwhile, as one sync covers many appends. So a single
 * reader is not delayed. A shared task returns only batches. A fill that gets none is repeated alone, which reports its error or gap.
 */
export class TailFills {
  readonly #tasks: FillTasks
  /** Oldest first. A reader has at most one. */
  readonly #waiting: Waiting[] = []
  #isRunning = false
  #isClosed = false

  constructor(tasks: FillTasks) {
    this.#tasks = tasks
  }

  fill(request: FillRequest): Promise<FillReply> {
    if (this.#isClosed || !isSmall(request)) return this.#tasks.fill(request)
    if (this.#isRunning) return new Promise((resolve) => this.#waiting.push({ request, resolve }))
    this.#isRunning = true
    const reply = this.#tasks.fill(request)
    reply.then(this.#runWaiting, this.#runWaiting)
    return reply
  }

  /** Rejects the waiting fills with `CLOSED`, and repeats no more, because a task would start a new thread in the closed pool. */
  close(): void {
    this.#isClosed = true
    for (const { resolve } of this.#waiting.splice(0)) resolve(Promise.reject(closedError()))
  }

  readonly #runWaiting = async (): Promise<void> => {
    while (this.#waiting.length > 0) {
      const tails = this.#nextTails()
      const fills = this.#waiting.splice(0, tails.length)
      // If the task loses its thread, or finds none, each fill gets the outcome that it has alone.
      const reply = await this.#tasks.readTails(tails, fills[0].request.fileSystem).catch(() => undefined)
      let at = 0
      for (const [index, { request, resolve }] of fills.entries()) {
        const end = reply?.ends[index]
        if (end === undefined) {
          resolve(this.#isClosed ? Promise.reject(closedError()) : this.#tasks.fill(request))
          continue
        }
        const [bytes, baseOffset, position, offset, generation] = end
        request.memory.set(reply!.batches.subarray(at, at + bytes))
        at += bytes
        resolve({ ok: true, bytes, start: request.from, next: { baseOffset, position, offset, generation } })
      }
    }
    this.#isRunning = false
  }

  #nextTails(): Tail[] {
    const tails: Tail[] = []
    let taskBytes = 0
    for (const { request } of this.#waiting) {
      const { slot, losses, directory, createdMs, from, highWatermark, written } = request
      const { baseOffset, position, offset, generation } = from
      const bytes = written.position - position
      taskBytes += bytes
      if (tails.length === FILLS_MAX || taskBytes > TASK_BYTES_MAX) break
      tails.push([bytes, slot, losses, directory, createdMs, highWatermark, baseOffset, position, offset, generation])
    }
    assert(tails.length > 0, 'each small fill fits a task')
    return tails
  }
}
