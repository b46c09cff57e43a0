// Shows the progress of a long subcommand on standard error.

import { createRequire } from 'node:module'
import { printable } from '@walrus-log/core'
import type { IngestProgress } from '@walrus-log/ingest/internal/report/progress.js'
import { BYTES_PER_MB, perSecond } from '@walrus-log/ingest/internal/report/summary.js'
import type { SingleBar } from 'cli-progress'
import { counted, decimal, timeLeft } from './numbers.js'
import type { Output } from './output.js'

const LINE_EVERY_MS = 1000
const BAR_EVERY_MS = 100
const ESTIMATE_FRACTION_MIN = 0.01
const BAR_LENGTH_MAX = 24
/** The length of the progress text for millions of records. The bar gets the rest of the line. */
const TEXT_LENGTH_MAX = 74

/** The progress of a run. `text` is called only when the progress is displayed. */
export interface Shown {
  phase: string
  /** From 0 to 1, or undefined if unknown. */
  fraction: number | undefined
  text: () => string
}

/** Shows a progress bar on a terminal, and otherwise prints one line per second. */
export class ProgressReporter {
  readonly #output: Output
  readonly #isBlocking: boolean
  readonly #everyMs: number
  #shownMs = performance.now()
  #bar: SingleBar | undefined
  readonly #timer: NodeJS.Timeout
  #progress: Shown | undefined
  /** The progress in the last printed line. Not used on a terminal. */
  #printed: Shown | undefined
  #isBarShown = false
  readonly #onExit = () => this.end()

  /** Set `isBlocking` if the work blocks this thread. In that case no timer fires, and Ctrl-C ends the process without running a handler. */
  constructor(output: Output, { isBlocking = false } = {}) {
    this.#output = output
    this.#isBlocking = isBlocking
    this.#everyMs = output.isTerminal ? BAR_EVERY_MS : LINE_EVERY_MS
    this.#timer = setInterval(() => this.#show(), this.#everyMs)
    // The reporter must not keep the process alive.
    this.#timer.unref()
    // Restore the terminal's cursor even if a second Ctrl-C exits immediately.
    process.once('exit', this.#onExit)
  }

  update(progress: Shown): void {
    const isNewPhase = this.#progress?.phase !== progress.phase
    this.#progress = progress
    const isDue = this.#isBlocking && performance.now() - this.#shownMs >= this.#everyMs
    if (isDue || (this.#output.isTerminal && isNewPhase)) this.#show()
  }

  /** Writes a permanent line above the bar. */
  line(text: string): void {
    if (this.#isBarShown) this.#output.stream.write('\r\x1b[K')
    this.#output.line(text)
  }

  end(): void {
    process.off('exit', this.#onExit)
    clearInterval(this.#timer)
    this.clear()
  }

  /** Hides the progress until the next update, so that standard output can use the terminal. */
  clear(): void {
    this.#progress = undefined
    if (this.#isBarShown) this.#bar?.stop()
    this.#isBarShown = false
  }

  #show(): void {
    const progress = this.#progress
    if (!progress) return
    this.#shownMs = performance.now()
    if (!this.#output.isTerminal) {
      // Print nothing if there was no update.
      if (progress !== this.#printed) this.#output.line(progress.text())
      this.#printed = progress
      return
    }
    const { fraction = 0, text } = progress
    this.#bar ??= createBar(this.#output, !this.#isBlocking)
    if (!this.#isBarShown) this.#bar.start(1, 0, { text: '' })
    this.#isBarShown = true
    this.#bar.update(fraction, { text: text() })
  }
}

function createBar(output: Output, hideCursor: boolean): SingleBar {
  // Loaded on demand, because the bar is shown only on a terminal.
  const cliProgress: typeof import('cli-progress') = createRequire(import.meta.url)('cli-progress')
  return new cliProgress.SingleBar(
    {
      stream: output.stream,
      format: '{bar} {text}',
      barsize: Math.min(Math.max((output.columns ?? 0) - TEXT_LENGTH_MAX - 1, 0), BAR_LENGTH_MAX),
      clearOnComplete: true,
      hideCursor,
      // Always redraw, because writing a line erases the bar.
      forceRedraw: true,
      // The command handles Ctrl-C itself.
      gracefulExit: false,
    },
    cliProgress.Presets.shades_classic,
  )
}

/** For example `backup: 61 %, 610 MB, 45.2 MB/s`. `beganMs` comes from `performance.now()`. Without it, no rate is shown. */
export function transferShown(
  phase: string,
  { bytes, bytesTotal }: { bytes: number; bytesTotal: number },
  beganMs?: number,
): Shown {
  const fraction = bytesTotal > 0 ? Math.min(bytes / bytesTotal, 1) : 1
  const mb = bytes / BYTES_PER_MB
  const parts = [`${Math.floor(fraction * 100)} %`, `${decimal(mb)} MB`]
  if (beganMs !== undefined) parts.push(`${decimal(perSecond(mb, (performance.now() - beganMs) / 1000))} MB/s`)
  return { phase, fraction, text: () => `${phase}: ${parts.join(', ')}` }
}

export function ingestShown(progress: IngestProgress): Shown {
  return { phase: progress.phase, fraction: fractionOf(progress), text: () => progressText(progress) }
}

function fractionOf({ bytes, bytesTotal }: IngestProgress): number | undefined {
  return bytesTotal ? Math.min(bytes / bytesTotal, 1) : undefined
}

function fullBufferText(slowestGroup: string | null): string {
  return slowestGroup === null
    ? 'the buffer is full, and has no group; waiting for a consumer'
    : `the buffer is full; waiting for its slowest group, ${printable(slowestGroup)}`
}

/** For example `ingest: 61 %, 1,234,567 records, 512,000 records/s, 45.2 MB/s, 12 s left`. */
export function progressText(progress: IngestProgress): string {
  const { phase, records, bytes, bytesTotal, seconds, fullBuffer } = progress
  if (fullBuffer) return `${phase}: ${fullBufferText(fullBuffer.slowestGroup)}`
  const fraction = fractionOf(progress)
  const bytesPerSecond = perSecond(bytes, seconds)
  const parts = [
    counted(records, 'record'),
    `${decimal(perSecond(records, seconds))} records/s`,
    `${decimal(bytesPerSecond / BYTES_PER_MB)} MB/s`,
  ]
  if (fraction !== undefined) parts.unshift(`${Math.floor(fraction * 100)} %`)
  // An estimate from the very start of a run is unreliable.
  if (bytesTotal && bytes / bytesTotal >= ESTIMATE_FRACTION_MIN)
    parts.push(`${timeLeft((bytesTotal - bytes) / bytesPerSecond)} left`)
  return `${phase}: ${parts.join(', ')}`
}
