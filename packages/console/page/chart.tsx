// Charts over time.

import type { JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import UPlot from 'uplot'
import { compact, timeText, zone, zoneName } from './format.js'
import { type TopicSummary, useLive } from './live.js'
import { Card } from './parts.js'

const HEIGHT = 150
/** The distances between the ticks of an axis of whole numbers. */
export const WHOLE_STEPS = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9].flatMap((power) =>
  [1, 2, 5].map((step) => step * 10 ** power),
)

/** The same for an axis of seconds, whose ticks are then whole milliseconds, seconds, minutes or hours. */
export const TIME_STEPS = [
  ...[1, 2, 5, 10, 20, 50, 100, 200, 500].map((ms) => ms / 1000),
  ...[1, 60].flatMap((unit) => [1, 2, 5, 10, 15, 30].map((step) => step * unit)),
  ...WHOLE_STEPS.map((hours) => hours * 3600),
]

export interface Series {
  label: string
  /** The name of a colour in the style sheet. */
  tone: string
}

/** The times in seconds, and each series' values. */
export type PlotData = [seconds: number[], ...values: (number | null)[][]]

interface PlotProps {
  title: string
  series: Series[]
  data: PlotData
  format(value: number): string
  /** In seconds. Default: that of the data, and at least a minute. */
  range?: [number, number]
  /** The time before this is shaded. */
  knownFrom?: number
  /** The vertical axis reaches at least this. Default: 1. */
  mostMin?: number
  /** The distances that the ticks of the vertical axis may have. Default: any round number. */
  steps?: number[]
  /** The values at an index of `data`, in words. Default: the first series' value. */
  describe?(index: number): string
  /** Default: lines. */
  isBars?: boolean
}

/** Only `data`, `range`, `knownFrom` and `describe` may change. */
export function Plot(props: PlotProps): JSX.Element {
  const { title, series, data, format, mostMin = 1, steps, isBars } = props
  const element = useRef<HTMLDivElement>(null)
  const plot = useRef<UPlot | undefined>(undefined)
  const [hovered, setHovered] = useState('')
  const latest = useRef(props)
  latest.current = props
  useEffect(() => {
    const container = element.current!
    // A canvas cannot use CSS variables, so each colour is resolved on every draw, in case the theme changes.
    const colour = (name: string) => (): string => {
      container.style.color = `var(--${name})`
      return getComputedStyle(container).color
    }
    const axis = {
      stroke: colour('faint'),
      grid: { stroke: colour('line'), width: 1 },
      ticks: { show: false },
      font: '11px system-ui',
    }
    const clock = (seconds: number): string => timeText(seconds * 1000).slice(11, isBars ? 16 : 19)
    const shadeUnknown = (drawn: UPlot): void => {
      const { left, top, width, height } = drawn.bbox
      const known = drawn.valToPos(latest.current.knownFrom ?? 0, 'x', true) - left
      drawn.ctx.fillStyle = colour('shade')()
      if (known > 0) drawn.ctx.fillRect(left, top, Math.min(known, width), height)
    }
    const showHovered = ({ cursor: { idx: index } }: UPlot): void => {
      const { data, describe = (at: number) => format(data[1][at] ?? 0) } = latest.current
      const seconds = index == null ? undefined : data[0][index]
      setHovered(seconds === undefined ? '' : `${clock(seconds)}: ${describe(index!)}`)
    }
    const options: UPlot.Options = {
      ...{
        width: container.clientWidth,
        height: HEIGHT,
        legend: { show: false },
        cursor: { y: false, points: { show: false }, drag: { x: false } },
      },
      ...(zone.isUtc && { tzDate: (seconds: number) => UPlot.tzDate(new Date(seconds * 1000), 'Etc/UTC') }),
      scales: {
        x: { range: (_plot, least, most) => latest.current.range ?? [Math.min(least, most - 60), most] },
        y: { range: (_plot, _least, most) => [0, Math.max((most ?? 0) * 1.15, mostMin)] },
      },
      axes: [
        { ...axis, space: isBars ? 70 : 100, size: 28, values: (_plot, ticks) => ticks.map(clock) },
        {
          ...axis,
          size: steps === TIME_STEPS ? 76 : 56,
          values: (_plot, values) => values.map(format),
          ...(steps && { incrs: steps }),
        },
      ],
      series: [
        {},
        ...series.map(({ tone }) => ({
          points: { show: false },
          ...(isBars
            ? { fill: colour(tone), width: 0, paths: UPlot.paths.bars!({ size: [0.8] }) }
            : { stroke: colour(tone), fill: colour(`${tone}-soft`), width: 2 }),
        })),
      ],
      hooks: { drawClear: [shadeUnknown], setCursor: [showHovered] },
    }
    const made = new UPlot(options, latest.current.data, container)
    plot.current = made
    const observer = new ResizeObserver(() => made.setSize({ width: container.clientWidth, height: HEIGHT }))
    observer.observe(container)
    return () => {
      observer.disconnect()
      made.destroy()
    }
  }, [zone.isUtc])
  // Also at each other render, in which the theme may have changed.
  useEffect(() => plot.current!.setData(data))
  return (
    <div class="chart" role="img" aria-label={`Chart: ${title}`}>
      <div ref={element} />
      {hovered && <span class="hovered">{hovered}</span>}
    </div>
  )
}

const ONE_LINE: Series[] = [{ label: '', tone: 'accent' }]

/** One metric over the last few minutes, recorded while the page is open. */
export function Chart({
  title,
  topic,
  read,
}: {
  title: string
  topic: string
  read(summary: TopicSummary): number | undefined
}): JSX.Element {
  const { history } = useLive()
  const data: PlotData = [
    history.map(({ seconds }) => seconds),
    history.map(({ topics }) => (topics.has(topic) ? (read(topics.get(topic)!) ?? 0) : 0)),
  ]
  return (
    <Card title={title} aside={`since this page was opened, ${zoneName()}`}>
      <Plot title={title} series={ONE_LINE} data={data} format={compact} />
    </Card>
  )
}
