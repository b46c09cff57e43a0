// The diagnostic log of `walrus serve` and `walrus kafka`, written to standard error or to a file.

import fs from 'node:fs'
import { printableLines } from '@walrus-log/core'
import { isFile } from './output.js'

/** The system calls that `LineLog` uses. Simulations replace them. */
export interface LogSystem {
  /** The maximum number of lines to queue for a slow reader or disk. */
  linesMax: number
  write(file: number, bytes: Buffer, done: (error: NodeJS.ErrnoException | null, written: number) => void): void
  after(ms: number, action: () => void): unknown
}

const THIS_SYSTEM: LogSystem = { linesMax: 1000, write: fs.write, after: (ms, action) => setTimeout(action, ms) }
/** Delay before a write is retried after `EAGAIN`. */
const RETRY_MS = 100
/** How long `end` waits for a slow reader. */
const END_WAIT_MS = 500
const NON_BLOCKING = fs.constants.O_WRONLY | fs.constants.O_NONBLOCK

/**
 * A log that never blocks or fails its process. Lines that cannot be written yet are queued. If the queue is full or the write fails,
 * they are dropped and counted.
 */
export class LineLog {
  readonly #file: number
  readonly #lostOf: (count: number) => string
  readonly #onFailed: (error: Error) => void
  readonly #system: LogSystem
  readonly #waiting: string[] = []
  #dropped = 0
  #isWriting = false
  #hasFailed = false
  #wake: () => void = () => {}

  /** `lostOf` formats the line that reports dropped lines. `onFailed` is called only for the first failure in a run of failed writes. */
  constructor(
    file: number,
    lostOf: (count: number) => string,
    onFailed: (error: Error) => void = () => {},
    system = THIS_SYSTEM,
  ) {
    this.#file = file
    this.#lostOf = lostOf
    this.#onFailed = onFailed
    this.#system = system
  }

  /**
   * A log on standard error. It reopens the stream as non-blocking, because a stopped terminal (Ctrl-S) or a full pipe would otherwise
   * block the whole process.
   */
  static ofStandardError(lostOf: (count: number) => string): LineLog {
    try {
      if (!isFile(2)) return new LineLog(fs.openSync('/dev/fd/2', NON_BLOCKING), lostOf)
    } catch {
      // Reopening fails if the stream belongs to another user or the system has no /dev/fd. Use the stream as it is.
    }
    return new LineLog(2, lostOf)
  }

  line(text: string): void {
    if (this.#waiting.length < this.#system.linesMax) this.#waiting.push(`${printableLines(text)}\n`)
    else this.#dropped++
    this.#write()
  }

  #write(): void {
    if (this.#isWriting) return
    const count = this.#waiting.length
    if (count === 0) return this.#wake()
    this.#isWriting = true
    const writeNext = (): void => {
      this.#isWriting = false
      this.#write()
    }
    const dropped = this.#dropped
    const lost = dropped === 0 ? '' : `${this.#lostOf(dropped)}\n`
    const bytes = Buffer.from(lost + this.#waiting.join(''))
    this.#system.write(this.#file, bytes, (error, written) => {
      if (error?.code === 'EAGAIN') return void this.#system.after(RETRY_MS, writeNext)
      this.#waiting.splice(0, count)
      if (error) {
        this.#dropped += count
        if (!this.#hasFailed) this.#onFailed(error)
      } else {
        this.#dropped -= dropped
        if (written < bytes.length) this.#waiting.unshift(bytes.toString('utf8', written))
      }
      this.#hasFailed = error !== null
      writeNext()
    })
  }

  /** Resolves once the queue is empty, or after `END_WAIT_MS`. */
  async end(): Promise<void> {
    const late = setTimeout(() => this.#wake(), END_WAIT_MS)
    await new Promise<void>((resolve) => {
      this.#wake = resolve
      this.#write()
    })
    clearTimeout(late)
  }
}
