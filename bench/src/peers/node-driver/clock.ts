/** A monotonic clock that is the same on all threads. */
export const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6

const sleepWord = new Int32Array(new SharedArrayBuffer(4))

/** Blocks the thread until `ms`. The thread wakes about 60 µs late, whereas a timer can be a millisecond late. */
export function sleepUntil(ms: number): void {
  Atomics.wait(sleepWord, 0, 0, Math.max(0, ms - nowMs()))
}
