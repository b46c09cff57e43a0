// Names the waits of a long test, so that a failure says what was stuck. Vitest's own timeout reports only the test's title.

/** Longer than the timeouts of the clients and of `until`, whose errors say more. */
const STEP_MS = 180_000
/** How long before Vitest's timeout the test fails by itself. */
const MARGIN_MS = 10_000
const SLOWEST_SHOWN = 5
const EVENTS_SHOWN = 40

interface Step {
  what: string
  startMs: number
}

const secondsOf = (ms: number): string => `${(ms / 1000).toFixed(1)} s`

export class Steps {
  readonly #startMs = performance.now()
  readonly #open = new Set<Step>()
  readonly #ended: { what: string; ms: number }[] = []
  readonly #events: string[] = []
  #fail: (error: Error) => void = () => {}

  /** Runs a test's body. The first line of any error lists the open steps, and the rest includes the lines of `details`. */
  async watch(timeoutMs: number, details: () => string[], body: () => Promise<void>): Promise<void> {
    const timer = setTimeout(() => this.#fail(new Error('the test is out of time')), timeoutMs - MARGIN_MS)
    try {
      await new Promise((resolve, reject) => {
        this.#fail = reject
        body().then(resolve, reject)
      })
    } catch (cause) {
      throw new Error([this.#summary(cause as Error), ...details(), ...this.#events].join('\n'), { cause })
    } finally {
      clearTimeout(timer)
    }
  }

  /** Fails the test if `work` takes too long. */
  async step<Result>(what: string, work: PromiseLike<Result>): Promise<Result> {
    const step = { what, startMs: performance.now() }
    const timer = setTimeout(() => this.#fail(new Error(`stuck: ${what}`)), STEP_MS).unref()
    this.#open.add(step)
    try {
      const result = await work
      // A step that fails stays open, so that the error names it.
      this.#open.delete(step)
      this.#ended.push({ what, ms: performance.now() - step.startMs })
      return result
    } finally {
      clearTimeout(timer)
    }
  }

  /** Records an event. An error shows the latest ones. */
  note(event: string): void {
    this.#events.push(`at ${secondsOf(performance.now() - this.#startMs)}: ${event}`)
    if (this.#events.length > EVENTS_SHOWN) this.#events.shift()
  }

  #summary({ message }: Error): string {
    const nowMs = performance.now()
    const open = [...this.#open].map(({ what, startMs }) => `${what} (${secondsOf(nowMs - startMs)})`)
    const slowest = this.#ended.toSorted((left, right) => right.ms - left.ms).slice(0, SLOWEST_SHOWN)
    return [
      `after ${secondsOf(nowMs - this.#startMs)}, in ${open.join(', ') || 'no step'}: ${message}`,
      `slowest finished steps: ${slowest.map(({ what, ms }) => `${what} (${secondsOf(ms)})`).join('; ')}`,
    ].join('\n')
  }
}
