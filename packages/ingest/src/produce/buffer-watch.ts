import type { Topic } from '@walrus-log/actors'

/** A run that completes no chunk for this long may be waiting for room. */
const STALL_MS = 1000

export interface BufferWatchOptions {
  topic: Topic
  /** Whether chunks are being sent. */
  isSending(): boolean
  /** Called repeatedly while a run stalls on a buffer. `full` is set if the buffer is known to be full right now. */
  onStall(full: { slowestGroup: string | null } | undefined): void
}

/** Notices that a run waits for room in a topic with `bufferBytes`, which may last for ever. */
export class BufferWatch {
  readonly #options: BufferWatchOptions
  readonly #timer = setInterval(() => void this.#check(), STALL_MS).unref()
  #hasProgressed = false
  #isChecking = false
  #isOver = false

  constructor(options: BufferWatchOptions) {
    this.#options = options
  }

  noteProgress(): void {
    this.#hasProgressed = true
  }

  stop(): void {
    this.#isOver = true
    clearInterval(this.#timer)
  }

  async #check(): Promise<void> {
    const { topic, isSending, onStall } = this.#options
    const isStalled = !this.#hasProgressed && isSending()
    this.#hasProgressed = false
    if (!isStalled || this.#isChecking) return
    this.#isChecking = true
    // If the log itself has failed, the producers report that.
    const buffer = (await topic.stats().catch(() => undefined))?.buffer
    this.#isChecking = false
    if (this.#isOver || (buffer === undefined && !topic.config.bufferBytes)) return
    onStall(buffer && buffer.fill >= 1 ? { slowestGroup: buffer.slowestGroup } : undefined)
  }
}
