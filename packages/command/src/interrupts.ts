// Decides whether a signal requests a graceful stop, is an echo of the first signal, or demands an immediate exit. Pure.
//
// One Ctrl-C can reach a process several times: the terminal signals the whole process group, and npm and scripts/run-command.mjs each
// forward the signals that they receive. The sender is unknown, so a signal that closely follows the first counts as an echo. A user who
// wants an immediate exit presses Ctrl-C again only after waiting a moment.

/** How long a repeated signal counts as an echo. It is long enough for a busy host, but shorter than a user's pause between Ctrl-Cs. */
export const ECHO_MS = 1000

/** `stop`: shut down gracefully. `echo`: ignore the signal. `now`: exit immediately. */
export type InterruptMeaning = 'stop' | 'echo' | 'now'

export class Interrupts {
  #firstMs: number | undefined

  /** Classifies a signal that arrived at `nowMs` on a monotonic clock. */
  take(nowMs: number): InterruptMeaning {
    if (this.#firstMs === undefined) {
      this.#firstMs = nowMs
      return 'stop'
    }
    return nowMs - this.#firstMs < ECHO_MS ? 'echo' : 'now'
  }
}
