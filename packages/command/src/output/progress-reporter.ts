// Shows the progress of a long subcommand on standard error.

import { createRequire } from 'node:module'
import type { IngestProgress } from '@walrus-log/ingest/internal/report/progress.js'
import { BYTES_PER_MB, perSecond } from '@walrus-log/ingest/internal/report/summary.js'
import type { SingleBar } from 'cli-progress'
import { counted, decimal, timeLeft } from './numbers.js'
import type { Output } from './output.js'

const LINE_EVERY_MS = 1000
const BAR_EVERY_MS = 100
const FRACTION_TO_TELL = 0.01
const BAR_LENGTH_MAX = 24
/** Of a run of millions of records. The bar has what the text leaves of the line. */
const TEXT_LENGTH_MAX = 74

/** How far a run is. `text` is asked for when it is shown. */
export interface Shown {
  phase: string
  /** Of the whole, 0 to 1; undefined if unknown. */
  fraction: number | undefined
  text: () => string
}

/** Shows how far a run is: a bar on a terminal, a line a second elsewhere. */
export class ProgressReporter {
  readonly #output: Output
  readonly #isBlocking: boolean
  readonly #everyMs: number
  #shownMs = performance.now()
  #bar: SingleBar | undefined
  readonly #timer: NodeJS.Timeout
  #progress: Shown | undefined
  /** In the last line, where there is no bar. */
  #told: Shown | undefined
  #isBarShown = false
  readonly #onExit = () => this.end()

  /** `isBlocking`: the run blocks this thread, so no timer fires, and Ctrl-C ends the process without a handler. */
  constructor(output: Output, { isBlocking = false } = {}) {
    this.#output = output
    this.#isBlocking = isBlocking
    this.#everyMs = output.isTerminal ? BAR_EVERY_MS : LINE_EVERY_MS
    this.#timer = setInterval(() => this.#show(), this.#everyMs)
    // The run keeps the process alive, not what tells of it.
    this.#timer.unref()
    // A process that ends at once, on the second Ctrl-C, gives the terminal its cursor back all the same.
    process.once('exit', this.#onExit)
  }

  update(progress: Shown): void {
    const isNewPhase = this.#progress?.phase !== progress.phase
    this.#progress = progress
    const isDue = this.#isBlocking && performance.now() - this.#shownMs >= this.#everyMs
    if (isDue || (this.#output.isTerminal && isNewPhase)) this.#show()
  }

  /** Writes a line that stays, above the bar. */
  line(text: string): void {
    if (this.#isBarShown) this.#output.stream.write('\r\x1b[K')
    this.#output.line(text)
  }

  end(): void {
    process.off('exit', this.#onExit)
    clearInterval(this.#timer)
    this.clear()
  }

  /** Shows nothing until the next update, so that standard output can use the terminal. */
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
      // Where nothing has moved there is nothing to say.
      if (progress !== this.#told) this.#output.line(progress.text())
      this.#told = progress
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
  // Loaded here, because only a terminal has a bar.
  const cliProgress: typeof import('cli-progress') = createRequire(import.meta.url)('cli-progress')
  return new cliProgress.SingleBar(
    {
      stream: output.stream,
      format: '{bar} {text}',
      barsize: Math.min(Math.max((output.columns ?? 0) - TEXT_LENGTH_MAX - 1, 0), BAR_LENGTH_MAX),
      clearOnComplete: true,
      hideCursor,
      // A line that was written above has taken the bar away.
      forceRedraw: true,
      // The process ends by its own rules on Ctrl-C.
      gracefulExit: false,
    },
    cliProgress.Presets.shades_classic,
  )
}

/** For example `backup: 61 %, 610 MB, 45.2 MB/s`. `beganMs` is of `performance.now()`; without it there is no rate. */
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

/** For example `ingest: 61 %, 1,234,567 records, 512,000 records/s, 45.2 MB/s, 12 s left`. */
export function progressText(progress: IngestProgress): string {
  const { phase, records, bytes, bytesTotal, seconds } = progress
  const fraction = fractionOf(progress)
  const bytesPerSecond = perSecond(bytes, seconds)
  const parts = [
    counted(records, 'record'),
    `${decimal(perSecond(records, seconds))} records/s`,
    `${decimal(bytesPerSecond / BYTES_PER_MB)} MB/s`,
  ]
  if (fraction !== undefined) parts.unshift(`${Math.floor(fraction * 100)} %`)
  // The first moments say little about the rest.
  if (bytesTotal && bytes / bytesTotal >= FRACTION_TO_TELL)
    parts.push(`${timeLeft((bytesTotal - bytes) / bytesPerSecond)} left`)
  return `${phase}: ${parts.join(', ')}`
}
