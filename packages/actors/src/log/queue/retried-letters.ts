// Discards the dead letters of retried jobs, because a later redrive would run those jobs again.

import { systemErrorCode, WalrusError } from '@walrus-log/core'
import { planLetters } from '../groups/admin/pending-letters.js'
import { LetterRun } from '../groups/admin/redrive.js'
import type { DeadLetter } from '../groups/dead-letters.js'
import type { LogRecord } from '../read/batch.js'
import type { Topic } from '../topic.js'
import { LetterIndex } from './letter-index.js'
import { hashOfId } from './service/job-table.js'

type Parts = Topic['parts']

/** A job's number, and the first word of its id's hash, which tells it from a job of an earlier queue with the same name. */
export type MarkedJob = [job: number, mark: number]
/** The topics of a queue's letters, with their ends before a retry. A later letter is that of another failure. */
export type LetterEnds = Map<string, { topic: Parts; ends: number[] }>

interface Retry {
  ends: LetterEnds
  jobs: readonly MarkedJob[]
}

/** One thread's retries of one queue. Those that arrive during a search of the letters share the next one. */
export class RetriedLetters {
  readonly #queue: Parts
  readonly #indexes = new Map<string, LetterIndex>()
  #waiting: Retry[] = []
  /** The last search that was requested, and the one that has not begun yet. */
  #last: Promise<unknown> = Promise.resolve()
  #next: Promise<void> | undefined

  constructor(queue: Parts) {
    this.#queue = queue
  }

  /** Call before the retry. It leaves out the topics that do not exist. */
  async endsOf(names: readonly string[]): Promise<LetterEnds> {
    const { client, access } = this.#queue
    const found: LetterEnds = new Map()
    for (const name of names) {
      const place = await client.control.openTopic(name, {}, false).catch((error) => {
        if (systemErrorCode(error) !== 'UNKNOWN_TOPIC') throw error
      })
      if (place === undefined) continue
      const topic = { client, place, access }
      found.set(name, { topic, ends: (await planLetters(topic, {})).nexts })
    }
    return found
  }

  /** Call once the jobs have been retried. */
  discard(ends: LetterEnds, jobs: readonly MarkedJob[]): Promise<void> {
    if (jobs.length === 0) return Promise.resolve()
    this.#waiting.push({ ends, jobs })
    this.#next ??= this.#last.then(() => {
      this.#next = undefined
      return this.#discardAll(this.#waiting.splice(0))
    })
    this.#last = this.#next.catch(() => {})
    return this.#next
  }

  async #discardAll(retries: readonly Retry[]): Promise<void> {
    const queue = this.#queue.place.config.name
    const byJob = new Map<number, [mark: number, ends: LetterEnds]>()
    for (const { ends, jobs } of retries) for (const [job, mark] of jobs) byJob.set(job, [mark, ends])
    for (const [name, { topic }] of new Map(retries.flatMap(({ ends }) => [...ends]))) {
      const isChosen = ({ partition, offset, keyText }: LogRecord<unknown>, letter: DeadLetter): boolean => {
        const [mark, ends] = byJob.get(letter.offset) ?? []
        return offset < (ends?.get(name)?.ends[partition] ?? 0) && hashOfId(keyText ?? '')[0] === mark
      }
      const discard = async (): Promise<void> => {
        const index = this.#indexes.get(name) ?? new LetterIndex(queue)
        this.#indexes.set(name, index)
        const ranges = await index.rangesOf(topic, byJob)
        if (ranges.length > 0) await new LetterRun(topic, 'discard', { topic: queue, isChosen }).run(ranges)
      }
      await discard().catch((cause) => {
        if (systemErrorCode(cause) === 'UNKNOWN_TOPIC') return
        const message = `the jobs of queue ${queue} were retried, but their dead letters may still be pending in ${name} (${cause.message}); discard them, or a redrive may run the jobs again`
        throw new WalrusError('UNKNOWN_OUTCOME', message, { cause })
      })
    }
  }
}
