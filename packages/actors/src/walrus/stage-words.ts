// The words in which a stage's thread shows its running call. They outlast the thread, until its client slot is used again.

import { closedError } from '../log/common/errors.js'
import {
  CLIENT_LIFE_AT,
  clientAt,
  jobThreadAt,
  STAGE_ATTEMPT_AT,
  STAGE_DOUBTS_AT,
  STAGE_OFFSET_AT,
  STAGE_PARTITION_AT,
  STAGE_PULSE_AT,
  STAGE_RUNNING_AT,
} from '../runtime/memory/layout.js'
import type { SharedMemory } from '../runtime/memory/shared-memory.js'
import { isThreadFenced } from '../runtime/thread-fence.js'
import type { RunningCall } from './stage-blame.js'

export const NO_PARTITION = -1
const HAS_AWAITED = 1
const FOLLOWS_OTHERS = 2

export class StageWords {
  readonly life: number
  readonly #words: Int32Array
  readonly #doubles: Float64Array
  readonly #at: number
  readonly #lifeAt: number

  /** Omit `life` in the client's own thread. */
  constructor({ words, doubles }: SharedMemory, client: number, life?: number) {
    this.#words = words
    this.#doubles = doubles
    this.#at = jobThreadAt(client)
    this.#lifeAt = clientAt(client) + CLIENT_LIFE_AT
    this.life = life ?? Atomics.load(words, this.#lifeAt)
    if (life !== undefined) return
    words[this.#at + STAGE_RUNNING_AT] = 0
    words[this.#at + STAGE_PARTITION_AT] = NO_PARTITION
  }

  // The stage's thread writes without fences. Its parent acts on the words only once they have stood still for a second, or the thread has ended.

  /** Throws in a fenced thread, whose remaining records another thread is handling. */
  begin(partition: number, offset: number, attempt: number, isFirst: boolean): void {
    if (isThreadFenced()) throw closedError()
    const words = this.#words
    const at = this.#at
    this.#doubles[(at + STAGE_OFFSET_AT) >> 1] = offset
    words[at + STAGE_ATTEMPT_AT] = attempt
    words[at + STAGE_DOUBTS_AT] = isFirst ? 0 : FOLLOWS_OTHERS
    words[at + STAGE_PARTITION_AT] = partition
    words[at + STAGE_RUNNING_AT]++
    words[at + STAGE_PULSE_AT]++
  }

  /** From its first `await` on, a call is shown only if no other is running, or if the others have the same record. */
  awaits(isSameRecord: boolean): void {
    this.#words[this.#at + STAGE_DOUBTS_AT] |= HAS_AWAITED
    if (!isSameRecord && this.#words[this.#at + STAGE_RUNNING_AT] > 1)
      this.#words[this.#at + STAGE_PARTITION_AT] = NO_PARTITION
  }

  end(): void {
    this.#words[this.#at + STAGE_PARTITION_AT] = NO_PARTITION
    this.#words[this.#at + STAGE_RUNNING_AT]--
  }

  ping(): void {
    this.#words[this.#at + STAGE_PULSE_AT]++
  }

  get pulse(): number {
    return Atomics.load(this.#words, this.#at + STAGE_PULSE_AT)
  }

  get isInCall(): boolean {
    return Atomics.load(this.#words, this.#at + STAGE_RUNNING_AT) > 0
  }

  /** Undefined if no call, or several, may be to blame. */
  get call(): RunningCall | undefined {
    const partition = Atomics.load(this.#words, this.#at + STAGE_PARTITION_AT)
    const attempt = Atomics.load(this.#words, this.#at + STAGE_ATTEMPT_AT)
    const offset = this.#doubles[(this.#at + STAGE_OFFSET_AT) >> 1]
    const isKnown = partition !== NO_PARTITION && Atomics.load(this.#words, this.#lifeAt) === this.life
    if (!isKnown) return undefined
    const doubts = Atomics.load(this.#words, this.#at + STAGE_DOUBTS_AT)
    return {
      partition,
      offset,
      attempt,
      hasAwaited: (doubts & HAS_AWAITED) > 0,
      isFirst: (doubts & FOLLOWS_OTHERS) === 0,
    }
  }
}
