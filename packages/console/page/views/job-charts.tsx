// A queue's finished jobs and their durations, over the last hour or day.

import type { JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import { type OutputOf, useCall } from '../calls.js'
import { Plot, type PlotData, type Series, TIME_STEPS, WHOLE_STEPS } from '../chart.js'
import { compact, count, preciseDuration, timeText, zoneName } from '../format.js'
import { Await, Card, Note } from '../parts.js'
import { href, type Params } from '../route.js'

type History = NonNullable<OutputOf<'jobHistory'>>

const MINUTE_MS = 60_000
const POLL_MS = 5000
/** Each span, and the time that one of its bars covers. */
const SPANS = {
  hour: { spanMs: 60 * MINUTE_MS, stepMs: MINUTE_MS, step: 'minute' },
  day: { spanMs: 24 * 60 * MINUTE_MS, stepMs: 15 * MINUTE_MS, step: '15 minutes' },
}
type Span = keyof typeof SPANS

/** The bars of a chart overlap, so each includes those after it. */
const COUNTS: Series[] = [
  { label: 'done', tone: 'bar-good' },
  { label: 'retried', tone: 'bar-warning' },
  { label: 'failed', tone: 'bad' },
]
const DURATIONS: Series[] = [
  { label: 'longest', tone: 'bar-plain' },
  { label: 'mean', tone: 'accent' },
]

interface Sums {
  done: number
  failed: number
  retried: number
  ranMs: number
  longestMs: number
}

const sumOf = (minutes: History['minutes']): Sums =>
  minutes.reduce(
    (sum, minute) => ({
      done: sum.done + minute.done,
      failed: sum.failed + minute.failed,
      retried: sum.retried + minute.retried,
      ranMs: sum.ranMs + minute.ranMs,
      longestMs: Math.max(sum.longestMs, minute.longestMs),
    }),
    { done: 0, failed: 0, retried: 0, ranMs: 0, longestMs: 0 },
  )

const meanSeconds = ({ done, failed, ranMs }: Sums): number => ranMs / Math.max(done + failed, 1) / 1000

const countsOf = ({ done, retried, failed }: Sums): string[] => [done, retried, failed].map(count)

const durationsOf = (sums: Sums): string[] =>
  [sums.longestMs / 1000, meanSeconds(sums)].map((each) => (sums.done + sums.failed > 0 ? preciseDuration(each) : '–'))

const inWords = (series: Series[], figures: string[]): string =>
  series.map(({ label }, index) => `${figures[index]} ${label}`).join(', ')

function barsOf(
  { minutes, nowMs }: History,
  span: Span,
): { range: [number, number]; bars: Sums[]; counts: PlotData; durations: PlotData } {
  const { spanMs, stepMs } = SPANS[span]
  const firstMs = Math.floor((nowMs - spanMs) / stepMs) * stepMs
  const starts = Array.from({ length: spanMs / stepMs + 1 }, (_, index) => firstMs + index * stepMs)
  const bars = starts.map((fromMs) =>
    sumOf(minutes.filter(({ startMs }) => startMs >= fromMs && startMs < fromMs + stepMs)),
  )
  const seconds = starts.map((fromMs) => (fromMs + stepMs / 2) / 1000)
  const column = (of: (bar: Sums) => number): (number | null)[] => bars.map((bar) => of(bar) || null)
  return {
    range: [firstMs / 1000, (firstMs + spanMs + stepMs) / 1000],
    bars,
    counts: [
      seconds,
      column(({ done, retried, failed }) => done && done + retried + failed),
      column(({ retried, failed }) => retried && retried + failed),
      column(({ failed }) => failed),
    ],
    durations: [seconds, column(({ longestMs }) => longestMs / 1000), column(meanSeconds)],
  }
}

const Legend = ({ series, figures }: { series: Series[]; figures: string[] }): JSX.Element => (
  <ul class="legend">
    {series.map(({ label, tone }, index) => (
      <li key={label}>
        <span class={`dot ${tone}`} /> <strong>{figures[index]}</strong> {label}
      </li>
    ))}
  </ul>
)

function Charts({ history, span }: { history: History; span: Span }): JSX.Element {
  const { range, bars, counts, durations } = useMemo(() => barsOf(history, span), [history, span])
  const { sinceMs, nowMs, minutes } = history
  const all = sumOf(minutes)
  const { spanMs, step } = SPANS[span]
  const shared = { range, knownFrom: sinceMs / 1000, isBars: true }
  return (
    <>
      <div class="charts">
        <figure>
          <figcaption>
            Jobs per {step}, and in total
            <Legend series={COUNTS} figures={countsOf(all)} />
          </figcaption>
          <Plot
            {...shared}
            title="Finished jobs"
            series={COUNTS}
            data={counts}
            format={compact}
            steps={WHOLE_STEPS}
            describe={(at) => inWords(COUNTS, countsOf(bars[at]))}
          />
        </figure>
        <figure>
          <figcaption>
            Durations
            <Legend series={DURATIONS} figures={durationsOf(all)} />
          </figcaption>
          <Plot
            {...shared}
            title="Durations"
            series={DURATIONS}
            data={durations}
            format={preciseDuration}
            mostMin={0.01}
            steps={TIME_STEPS}
            describe={(at) => inWords(DURATIONS, durationsOf(bars[at]))}
          />
        </figure>
      </div>
      {sinceMs > nowMs - spanMs && (
        <Note>
          The counts begin at {timeText(sinceMs).slice(0, 16)} {zoneName()}, when the queue's service started. The
          shaded time before that has only the jobs that were still kept then, and no retries.
        </Note>
      )}
    </>
  )
}

export function JobCharts({ queue, params }: { queue: string; params: Params }): JSX.Element {
  const span: Span = params['span'] === 'day' ? 'day' : 'hour'
  const setSpan = (to: Span): void =>
    location.replace(href('queue', { ...params, span: to === 'day' ? to : undefined }))
  const loaded = useCall('jobHistory', { queue, spanMs: SPANS[span].spanMs }, POLL_MS)
  return (
    <Card
      title="History"
      aside={
        <span class="actions">
          {(['hour', 'day'] as const).map((each) => (
            <button
              key={each}
              type="button"
              class={each === span ? 'primary' : ''}
              aria-pressed={each === span}
              onClick={() => setSpan(each)}
            >
              Last {each}
            </button>
          ))}
        </span>
      }
    >
      <Await of={loaded}>
        {(history) =>
          history === null ? (
            <Note>There is no history while only the files are read.</Note>
          ) : (
            <Charts history={history} span={span} />
          )
        }
      </Await>
    </Card>
  )
}
