import type { Machine } from '../../machine.js'

/** A connection counts as slow once a frame has been arriving for this long. Its progress is then reported at this interval. */
export const REPORT_MS = 250

/** Counts the bytes that a connection receives, and detects when the network is delaying its frames. */
export class Inflow {
  /** Bytes received so far, including the greeting. */
  bytes = 0
  readonly #machine: Pick<Machine, 'nowMs'>
  /** Undefined if the last chunk ended at a frame boundary. */
  #reportAtMs: number | undefined

  constructor(machine: Pick<Machine, 'nowMs'>) {
    this.#machine = machine
  }

  /** Counts a chunk, and returns whether a progress report is due. */
  add(bytes: number, endsInsideFrame: boolean): boolean {
    this.bytes += bytes
    if (!endsInsideFrame) {
      this.#reportAtMs = undefined
      return false
    }
    const nowMs = this.#machine.nowMs()
    const isDue = nowMs >= (this.#reportAtMs ?? Number.POSITIVE_INFINITY)
    if (isDue || this.#reportAtMs === undefined) this.#reportAtMs = nowMs + REPORT_MS
    return isDue
  }
}
