// What the crash guards of this thread's consumers tell its supervisor. They must do so in advance, because a crash runs no code.

/** 1 while a call runs whose crash a guard would count. */
export const NOTE_COUNTING_AT = 0
/** How many records have been blamed for crashes. It outlasts the thread, and never falls. */
export const NOTE_VERDICTS_AT = 1
export const NOTE_WORDS = 2

/** Undefined unless this thread is supervised. */
let words: Int32Array | undefined
const counting = new Set<object>()

/** Call this when a supervised thread starts. */
export function shareCrashNotes(shared: Int32Array): void {
  words = shared
  Atomics.store(words, NOTE_COUNTING_AT, 0)
}

export function noteCounting(guard: object, isCounting: boolean): void {
  if (words === undefined || counting.has(guard) === isCounting) return
  if (isCounting) counting.add(guard)
  else counting.delete(guard)
  Atomics.store(words, NOTE_COUNTING_AT, Number(counting.size > 0))
}

export function noteVerdict(): void {
  if (words !== undefined) Atomics.add(words, NOTE_VERDICTS_AT, 1)
}

export interface CrashNotes {
  isCounting: boolean
  verdicts: number
}

export const readCrashNotes = (shared: Int32Array): CrashNotes => ({
  isCounting: Atomics.load(shared, NOTE_COUNTING_AT) === 1,
  verdicts: Atomics.load(shared, NOTE_VERDICTS_AT),
})
