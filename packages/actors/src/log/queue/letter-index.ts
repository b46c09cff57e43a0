// Remembers where the pending dead letters of a queue's jobs are, so that a series of retries reads each letter once.

import type { AdministeredTopic } from '../groups/admin/administered-topic.js'
import {
  type LetterRange,
  letterOf,
  offsetCount,
  pendingSpans,
  planLetters,
  readSpans,
  spansWithin,
} from '../groups/admin/pending-letters.js'

/** The letters of one partition that were pending when they were read. `jobs` and `offsets` are parallel, and the offsets ascend. */
interface Indexed {
  jobs: number[]
  offsets: number[]
  /** The offset up to which the partition has been read. */
  next: number
  /** How many offsets below `next` were pending at the last call. */
  pending: number
}

/** The index of one topic of letters. It needs no clock and no partitioner, so it finds every letter of a job. Calls must not overlap. */
export class LetterIndex {
  readonly #queue: string
  #createdMs: number | undefined
  #partitions: (Indexed | undefined)[] = []

  constructor(queue: string) {
    this.#queue = queue
  }

  /** Reads the letters that are new since the last call. Returns ranges that contain all pending letters of the jobs with these numbers. */
  async rangesOf(topic: AdministeredTopic, jobs: ReadonlyMap<number, unknown>): Promise<LetterRange[]> {
    const { createdMs } = topic.place.config
    if (createdMs !== this.#createdMs) this.#partitions = []
    this.#createdMs = createdMs
    const { cursors, ranges } = await planLetters(topic, {})
    const found: LetterRange[] = []
    for (const { partition, to } of ranges) {
      const spans = pendingSpans(topic, partition, cursors.get(partition), to)
      const indexed = await this.#update(topic, partition, spans, to)
      const [first, last] = boundsOf(indexed.jobs, jobs)
      if (first >= 0) found.push({ partition, from: indexed.offsets[first], to: indexed.offsets[last] + 1 })
    }
    return found
  }

  async #update(topic: AdministeredTopic, partition: number, spans: number[], next: number): Promise<Indexed> {
    const known = this.#partitions[partition]
    const indexed = known && isUsable(known, spans, next) ? known : { jobs: [], offsets: [], next: 0, pending: 0 }
    // A read that fails leaves no half-updated entry.
    this.#partitions[partition] = undefined
    for await (const records of readSpans(topic, partition, spansWithin(spans, indexed.next, next), undefined)) {
      for (const record of records) {
        const letter = letterOf(record)
        if (letter?.topic !== this.#queue) continue
        indexed.jobs.push(letter.offset)
        indexed.offsets.push(record.offset)
      }
    }
    this.#partitions[partition] = Object.assign(indexed, { next, pending: offsetCount(spans) })
    return indexed
  }
}

/** False if the partition has shrunk, if letters have become pending again, or if most entries are stale, which bounds the memory. */
function isUsable({ jobs, next, pending }: Indexed, spans: readonly number[], end: number): boolean {
  const left = offsetCount(spansWithin(spans, 0, next))
  return next <= end && left <= pending && jobs.length <= 2 * left
}

/** The first and the last index of a wanted job, or -1. */
function boundsOf(jobs: readonly number[], wanted: ReadonlyMap<number, unknown>): [first: number, last: number] {
  if (wanted.size > 1) return [jobs.findIndex((job) => wanted.has(job)), jobs.findLastIndex((job) => wanted.has(job))]
  const [job] = wanted.keys()
  return [jobs.indexOf(job), jobs.lastIndexOf(job)]
}
