/**
 * An id, its answer, its time in seconds and its method. Trailing members are omitted if equal to the previous entry's. Earlier releases
 * store neither. An empty method is unknown.
 */
export type StoredAnswer = [id: string, answer: Uint8Array, seconds?: number, method?: string]

/** How long ids are remembered. */
export interface IdLimits {
  readonly idsMax: number
  readonly idsMs: number
}

/**
 * `idsMs` keeps ids beyond `idsMax` only while an entity's ids and answers are within this size, because every state record contains them
 * all. That is about 20,000 UUIDs with small answers.
 */
export const IDS_BYTES_MAX = 1024 * 1024
/** The overhead of an entry, excluding its id and answer. */
const ENTRY_BYTES = 8

/**
 * The answers of one entity's messages with ids, oldest first. An id is kept while it is among the last `idsMax`, or younger than `idsMs`
 * within `IDS_BYTES_MAX`. Pure.
 *
 * Invariants: `#bytes` sums `bytesOf` over `#entries`; `#oldest`, if set, is the first entry, and `#rest` yields those after it.
 */
export class RememberedAnswers {
  readonly #entries = new Map<string, StoredAnswer>()
  #bytes = 0
  #oldest: StoredAnswer | undefined
  /** The iterator is reused, because a new one would have to skip all deleted entries again. */
  #rest: Iterator<StoredAnswer> | undefined

  constructor(stored: readonly StoredAnswer[] = []) {
    let seconds = 0
    let method = ''
    for (const [id, answer, ownSeconds, ownMethod] of stored) {
      seconds = ownSeconds ?? seconds
      method = ownMethod ?? method
      this.#put([id, answer, seconds, method])
    }
  }

  get size(): number {
    return this.#entries.size
  }

  get(id: string): Uint8Array | undefined {
    return this.#entries.get(id)?.[1]
  }

  methodOf(id: string): string | undefined {
    return this.#entries.get(id)?.[3] || undefined
  }

  add(id: string, answer: Uint8Array, limits: IdLimits, timeMs: number, method = ''): void {
    this.delete(id)
    // Round the time up, so that no id is forgotten early.
    this.#put([id, answer, limits.idsMs === 0 ? 0 : Math.ceil(timeMs / 1000), method])
    this.forgetOld(limits, timeMs)
  }

  delete(id: string): void {
    const entry = this.#entries.get(id)
    if (entry === undefined) return
    this.#entries.delete(id)
    this.#bytes -= bytesOf(entry)
    if (entry === this.#oldest) this.#oldest = undefined
  }

  forgetOld({ idsMax, idsMs }: IdLimits, nowMs: number): void {
    while (this.#entries.size > idsMax) {
      this.#rest ??= this.#entries.values()
      this.#oldest ??= this.#rest.next().value as StoredAnswer
      const [id, , seconds] = this.#oldest
      if (idsMs > 0 && nowMs - seconds! * 1000 < idsMs && this.#bytes <= IDS_BYTES_MAX) return
      this.delete(id)
    }
  }

  store(): StoredAnswer[] {
    let before: StoredAnswer = ['', new Uint8Array(0), 0, '']
    return Array.from(this.#entries.values(), (entry): StoredAnswer => {
      const length = entry[3] !== before[3] ? 4 : entry[2] !== before[2] ? 3 : 2
      before = entry
      return entry.slice(0, length) as StoredAnswer
    })
  }

  #put(entry: StoredAnswer): void {
    this.#entries.set(entry[0], entry)
    this.#bytes += bytesOf(entry)
  }
}

function bytesOf([id, answer]: StoredAnswer): number {
  return id.length + answer.length + ENTRY_BYTES
}
