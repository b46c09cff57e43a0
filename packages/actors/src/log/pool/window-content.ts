/**
 * Detects whether a window still holds the data that was read into it. The data may be overwritten once both counters have reached their
 * limits (`until` and `otherUntil`). The counters wrap at 2^32.
 */
export class WindowContent {
  // No private fields: the check runs for each record, and must compile to short code.
  words: Int32Array
  at: number
  until: number
  readonly otherAt: number
  readonly otherUntil: number

  constructor(words: Int32Array, at: number, until: number, otherAt = at, otherUntil = until) {
    this.words = words
    this.at = at
    this.until = until
    this.otherAt = otherAt
    this.otherUntil = otherUntil
  }

  /** Call once the data has been copied to memory that is never overwritten. */
  keep(): void {
    this.words = KEPT_CONTENT.words
    this.at = KEPT_CONTENT.at
    this.until = KEPT_CONTENT.until
  }

  get isOverwritten(): boolean {
    return ((this.words[this.at] - this.until) | 0) >= 0 && this.isOtherOver
  }

  get isOtherOver(): boolean {
    return ((this.words[this.otherAt] - this.otherUntil) | 0) >= 0
  }
}

/** For memory that is never overwritten. */
export const KEPT_CONTENT = new WindowContent(new Int32Array(1), 0, 1)
