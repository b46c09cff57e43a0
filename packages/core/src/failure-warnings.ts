// A background task has no caller to report to. If the application has no listener either, a failure becomes a process warning.

import { isError } from './is-error.js'
import { processWarning } from './process-warning.js'

const WINDOW_MS = 60_000
/** The maximum number of warnings of each kind per time window. A full disk makes every partition fail, but a few warnings are enough. */
const WARNINGS_MAX = 5
/** The maximum number of causes in a warning. A limit is needed because the chain may be cyclic. */
const CAUSES_MAX = 5

export interface FailureWarning {
  readonly words: string
  readonly code: string
}

export interface FailureWarningsOptions {
  /** Default: `WALRUS_FAILURE`. */
  code?: string
  emit?: (warning: FailureWarning) => void
  now?: () => number
}

interface Window {
  readonly startMs: number
  readonly emitted: Set<string>
  omitted: number
}

/**
 * Emits at most `WARNINGS_MAX` different warnings of each kind per minute. The next warning of that kind reports how many were omitted.
 * This class has no timer, so it needs no closing.
 */
export class FailureWarnings {
  readonly #options: Required<FailureWarningsOptions>
  readonly #windows = new Map<string, Window>()

  constructor({ code = 'WALRUS_FAILURE', emit = emitHere, now = () => Date.now() }: FailureWarningsOptions = {}) {
    this.#options = { code, emit, now }
  }

  /** `kind` is one of a fixed set of names, such as an event's type. The message consists of `what`, followed by the chain of causes. */
  warn(kind: string, what: string, cause?: unknown): void {
    const { code, emit, now } = this.#options
    const nowMs = now()
    let window = this.#windows.get(kind)
    if (window === undefined || Math.abs(nowMs - window.startMs) >= WINDOW_MS) {
      window = { startMs: nowMs, emitted: new Set(), omitted: window?.omitted ?? 0 }
      this.#windows.set(kind, window)
    }
    const words = withCauses(what, cause)
    if (window.emitted.size === WARNINGS_MAX || window.emitted.has(words)) {
      window.omitted++
      return
    }
    window.emitted.add(words)
    const { omitted } = window
    window.omitted = 0
    emit({ words: omitted === 0 ? words : `${words} (similar warnings omitted: ${omitted})`, code })
  }
}

function emitHere({ words, code }: FailureWarning): void {
  processWarning(words, code)
}

function withCauses(what: string, first: unknown): string {
  let words = what
  let cause = first
  for (let depth = 0; cause !== undefined && depth < CAUSES_MAX; depth++) {
    const message = isError(cause) ? cause.message : typeof cause === 'string' ? cause : ''
    // Avoid repetition, since an error's message often quotes its cause.
    if (!words.includes(message)) words += `: ${message}`
    cause = isError(cause) ? cause.cause : undefined
  }
  return words
}
