// A server gets each request in a callback of its own. If a producer closed its batches after each callback, every request would cost a
// batch in the socket, the writer and each reader. So while its appends overlap, it keeps them open until the event loop's turn ends.
// Only a shared log and a cluster do so. A plain log's batches cost less than it would lose by not syncing while the turn lasts.

import { nextTick, performance } from '../../runtime/timers.js'
import type { JoiningProducer, TurnEnd } from '../client/turn-end.js'
import { JoinedRotation } from './joined-rotation.js'

/** A larger call of `appendBatch` already spreads the cost of a batch over enough records. */
export const JOINED_CALL_BYTES_MAX = 8 * 1024
/** A batch of this size waits for no further call. With one more, it still fits a shared log's direct connection. */
export const JOINED_BATCH_BYTES = 16 * 1024
/** A long turn publishes after this many callbacks, so that the log can work beside it. */
const CALLBACKS_MAX = 16
/** This soon after shared batches were acknowledged, even a lone call waits. Otherwise each wave of requests would begin with a sync for one. */
const WAVE_MS = 10

/** Shared by a thread's producers of one topic. Only one of them is joining, and the others publish its batches before they add a record. */
export interface TopicTurn {
  readonly end: TurnEnd
  joining: Joining | undefined
}

interface JoinedWriter {
  /** The partition of the next record without a key. */
  nextPartition: number
  readonly lanes: readonly unknown[]
  closeAll(): void
}

/** Decides when one producer joins its appends. Invariant: `isOn === (#topic.joining === this)`. */
export class Joining implements JoiningProducer {
  /** Whether the open batches wait for the end of the turn. */
  isOn = false
  /** Whether an append is waiting for its acknowledgement. */
  isAwaited = false
  /** Whether the next append must call `maybeBegin`. Stored, because each append reads it. */
  mayBegin = false
  readonly #writer: JoinedWriter
  readonly #topic: TopicTurn
  readonly #rotation = new JoinedRotation()
  #callbacks = 0
  #isTickDue = false
  /** Whether several callbacks have joined last time, and when no append was waiting any more. */
  #wasShared = false
  #idleSinceMs = 0

  constructor(writer: JoinedWriter, topic: TopicTurn) {
    this.#writer = writer
    this.#topic = topic
  }

  setAwaited(isAwaited: boolean): void {
    if (this.#wasShared && this.isAwaited && !isAwaited) this.#idleSinceMs = performance.now()
    this.isAwaited = isAwaited
    this.mayBegin = !this.isOn && (isAwaited || this.#wasShared)
  }

  maybeBegin(): void {
    this.mayBegin = false
    const nowMs = performance.now()
    if (!this.isAwaited && nowMs - this.#idleSinceMs > WAVE_MS) {
      this.#wasShared = false
      return
    }
    const topic = this.#topic
    if (topic.joining !== undefined) topic.end.publish()
    topic.joining = this
    topic.end.add(this)
    this.isOn = true
    this.#callbacks = 0
    const writer = this.#writer
    this.#rotation.begin(nowMs)
    if (this.#wasShared) writer.nextPartition = this.#rotation.enter(writer.nextPartition, writer.lanes.length)
  }

  /** Call in a microtask after an append. A tick that is queued there runs once all the callback's promises have settled. */
  endCallbackSoon(): void {
    if (!this.#isTickDue) nextTick(this.#endCallback)
    this.#isTickDue = true
  }

  readonly #endCallback = (): void => {
    const writer = this.#writer
    this.#isTickDue = false
    if (!this.isOn) return
    writer.nextPartition = this.#rotation.rewind(writer.nextPartition, writer.lanes.length)
    if (++this.#callbacks === CALLBACKS_MAX) this.#topic.end.publish()
  }

  endJoining(): void {
    this.isOn = false
    this.#topic.joining = undefined
    this.#wasShared = this.#callbacks > 1
    this.#writer.nextPartition = this.#rotation.leave(this.#writer.nextPartition, this.#writer.lanes.length)
    this.setAwaited(this.isAwaited)
    this.#writer.closeAll()
  }
}
