export type Theme = 'light' | 'dark'

export interface Chart {
  /** The base name of the chart's files, without the theme and the extension. */
  name: string
  title: string
  /** The image's alt text. */
  alternative: string
  specification: Record<string, unknown>
}

export const COLOURS = {
  light: { peer: '#a3acb9', text: '#1f2328', grid: '#d8dee4', background: '#ffffff' },
  dark: { peer: '#586069', text: '#e6edf3', grid: '#30363d', background: '#0d1117' },
}
/** Only the log and four representative peers (each in its fastest mode) have a colour. The rest are grey, to keep the plots legible. */
const IN_COLOUR: Record<string, Record<Theme, string>> = {
  'Walrus for Node': { light: '#b42318', dark: '#ff7b72' },
  'Walrus (Rust), batch append, mmap': { light: '#1f6feb', dark: '#58a6ff' },
  'Kafka, tuned': { light: '#1a7f37', dark: '#3fb950' },
  'RocksDB, WriteBatch': { light: '#8250df', dark: '#bc8cff' },
  'Redis Streams': { light: '#bf8700', dark: '#e3b341' },
}
/** Colours for any other peers that are the best at some point in a plot. */
const WINNERS: Record<Theme, readonly string[]> = {
  light: ['#0a7d8c', '#bf3989', '#1f2328', '#953800', '#4d2d00'],
  dark: ['#39c5cf', '#f778ba', '#e6edf3', '#ffa657', '#a5d6ff'],
}
const OTHERS = 'others'

export const isInColour = (peer: string): boolean => Object.hasOwn(IN_COLOUR, peer)

/** A colour encoding based on each datum's `peer`. */
export function colourByPeer(theme: Theme): object {
  const test = (peer: string): string => `datum.peer === ${JSON.stringify(peer)}`
  const conditions = Object.entries(IN_COLOUR).map(([peer, colours]) => ({ test: test(peer), value: colours[theme] }))
  return { condition: conditions, value: COLOURS[theme].peer }
}

const WIDTH = 640
/** Height of line charts. */
const HEIGHT = 320
export const BAR_STEP = 22
const SCHEMA = 'https://vega.github.io/schema/vega-lite/v6.json'

export function frame(theme: Theme, title: string): Record<string, unknown> {
  const { text, grid, background } = COLOURS[theme]
  const axis = { labelColor: text, titleColor: text, gridColor: grid, domainColor: grid, tickColor: grid }
  return {
    $schema: SCHEMA,
    title,
    width: WIDTH,
    background,
    config: {
      font: 'sans-serif',
      title: { color: text },
      axis: { ...axis, labelLimit: 0 },
      legend: { labelColor: text, titleColor: text, labelLimit: 0 },
      view: { stroke: null },
    },
  }
}

interface Axis {
  field: string
  [property: string]: unknown
}

/** A point on a peer's line. */
type Point = { peer: string } & Record<string, string | number>

/** Draws one line per `peer`. The legend lists the peers in `IN_COLOUR`, and any peer that is the best at some point. */
export function linesByPeer(
  theme: Theme,
  title: string,
  values: readonly Point[],
  { x, y, mark, isLessBetter = false }: { x: Axis; y: Axis; mark?: object; isLessBetter?: boolean },
): Record<string, unknown> {
  const winners = winnersOf(values, x.field, y.field, isLessBetter).filter((peer) => !isInColour(peer))
  const isNamed = (peer: string): boolean => isInColour(peer) || winners.includes(peer)
  const named = values.map((value) => ({ ...value, name: isNamed(value.peer) ? value.peer : OTHERS }))
  const colours = [
    ...Object.entries(IN_COLOUR).map(([peer, of]) => [peer, of[theme]]),
    ...winners.map((peer, index) => [peer, WINNERS[theme][index % WINNERS[theme].length]]),
    [OTHERS, COLOURS[theme].peer],
  ].filter(([peer]) => named.some(({ name }) => name === peer))
  const scale = { domain: colours.map(([peer]) => peer), range: colours.map(([, colour]) => colour) }
  return {
    ...frame(theme, title),
    height: HEIGHT,
    data: { values: named },
    mark: { type: 'line', ...mark },
    encoding: { x, y, detail: { field: 'peer' }, color: { field: 'name', type: 'nominal', scale, title: null } },
  }
}

/** The peers that are the best at one or more x values. */
function winnersOf(values: readonly Point[], x: string, y: string, isLessBetter: boolean): string[] {
  const best = new Map<string | number, Point>()
  for (const value of values) {
    const other = best.get(value[x])
    const isBetter = other === undefined || (isLessBetter ? value[y] < other[y] : value[y] > other[y])
    if (isBetter) best.set(value[x], value)
  }
  return [...new Set([...best.values()].map(({ peer }) => peer))]
}
