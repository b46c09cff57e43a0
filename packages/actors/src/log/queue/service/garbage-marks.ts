import type { JobTable } from './job-table.js'

/** Lets cleaning pass over records that no job needs without reading them, by remembering the log's size at some offsets. Pure. */
export class GarbageMarks {
  readonly #intervalBytes: number
  /** `counted` is the value of `#countedBytes` at the offset. */
  readonly #marks: { offset: number; counted: number }[] = []
  #countedBytes = 0
  /** No job has its record below this offset. */
  #liveFrom = 0

  constructor(intervalBytes: number) {
    this.#intervalBytes = intervalBytes
  }

  /** Call for each record that the service sees, in order. */
  count(offset: number, bytes: number): void {
    const last = this.#marks.at(-1)
    if (last === undefined || this.#countedBytes - last.counted >= this.#intervalBytes)
      this.#marks.push({ offset, counted: this.#countedBytes })
    this.#countedBytes += bytes
  }

  /**
   * Returns the next mark after `from`, and the size of the log from there on, if only garbage lies between them. With `mayLook`, it may look at all
   * jobs to find that out.
   */
  maybeSkip(table: JobTable, from: number, mayLook: boolean): [offset: number, bytesLeft: number] | undefined {
    const marks = this.#marks
    while (marks.length > 0 && marks[0].offset <= from) marks.shift()
    if (marks.length === 0) return undefined
    const [{ offset, counted }] = marks
    if (mayLook && from >= this.#liveFrom) this.#liveFrom = Math.min(table.firstRecordAt, marks.at(-1)!.offset)
    return offset <= this.#liveFrom ? [offset, this.#countedBytes - counted] : undefined
  }
}
