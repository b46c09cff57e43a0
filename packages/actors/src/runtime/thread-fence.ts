// The words by which a parent ends a thread that runs the application's code. `threads/fenced-thread.ts` is the thread's side, and
// `threads/thread-ending.ts` the parent's.
//
// `worker.terminate()` makes Node refuse an addon's calls, and most addons then abort the process. So only a thread without an addon is
// terminated. Any other is *fenced*: it can no longer use the log or reach actors, and it exits by itself once that is safe.
//
//   1. The parent sets `FENCED_AT`, and tries to move `ADDON_AT` from NONE to BARRED. If that succeeds, it terminates the thread.
//   2. Otherwise the thread drains, and advances `PULSE_AT` while its event loop turns.
//   3. While the pulse stands still, the parent sends interrupts, which run only between steps of JavaScript. The last of several holds the
//      thread in place, until the parent has asked V8 to unwind its stack. Unlike termination, that leaves an addon's calls working.

/** 1 once the parent has given the thread up. */
export const FENCED_AT = 0
/** Leaves NONE only once, by compare-and-exchange, so a thread never loads an addon while it is being terminated. */
export const ADDON_AT = 1
export const ADDON_NONE = 0
export const ADDON_LOADED = 1
export const ADDON_BARRED = 2
/** Written by the thread. */
export const PULSE_AT = 2
/** The parent moves it between IDLE and SENT, and from HOLDING through CLAIMED to UNWINDING. The thread makes all other moves. */
export const INTERRUPT_AT = 3
export const INTERRUPT_IDLE = 0
export const INTERRUPT_SENT = 1
export const INTERRUPT_HOLDING = 2
export const INTERRUPT_CLAIMED = 3
export const INTERRUPT_UNWINDING = 4
const FENCE_WORDS = 4

/** `Symbol.for` of this names the global function that an interrupt calls. */
export const INTERRUPT_KEY = 'walrus-log.interrupt'

export const newFenceWords = (): Int32Array => new Int32Array(new SharedArrayBuffer(4 * FENCE_WORDS))

let own: Int32Array = new Int32Array(FENCE_WORDS)

export function adoptFenceWords(words: Int32Array): void {
  own = words
}

/** Whether this thread has been given up. The load is plain, because hot paths call this, and others take over only a second after the store. */
export const isThreadFenced = (): boolean => own[FENCED_AT] !== 0

/** Returns whether threads with these words can be terminated. If so, they can no longer load an addon. */
export const barAddons = (words: Int32Array): boolean =>
  Atomics.compareExchange(words, ADDON_AT, ADDON_NONE, ADDON_BARRED) !== ADDON_LOADED
