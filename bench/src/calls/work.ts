// The functions that every contender runs in its threads.

export const add = (left: number, right: number): number => left + right

/** Counts a visit in the first byte. */
export function stamp(bytes: Uint8Array<ArrayBuffer>): Uint8Array<ArrayBuffer> {
  bytes[0]++
  return bytes
}

/** Blocks the thread without using a core. */
export function pause(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
}

/** Keeps a core busy until the time is over or the signal aborts. */
export function burn(ms: number, signal?: AbortSignal): void {
  const endMs = performance.now() + ms
  while (performance.now() < endMs && !signal?.aborted);
}
