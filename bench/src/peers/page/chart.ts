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
/** Only the log and three representative peers (each in its fastest mode) have a colour. The rest are grey, to keep the plots legible. */
const IN_COLOUR: Record<string, Record<Theme, string>> = {
  'Walrus for Node': { light: '#b42318', dark: '#ff7b72' },
  'Walrus (Rust), batch append, mmap': { light: '#1f6feb', dark: '#58a6ff' },
  'Kafka, tuned': { light: '#1a7f37', dark: '#3fb950' },
  'RocksDB, WriteBatch': { light: '#8250df', dark: '#bc8cff' },
}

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

/** Draws each peer's rate over time. All peers must be in colour. */
export function linesByPeer(
  theme: Theme,
  title: string,
  values: readonly { peer: string; seconds: number; rate: number }[],
): Record<string, unknown> {
  const domain = Object.keys(IN_COLOUR).filter((name) => values.some(({ peer }) => peer === name))
  const scale = { domain, range: domain.map((peer) => IN_COLOUR[peer][theme]) }
  return {
    ...frame(theme, title),
    height: HEIGHT,
    data: { values },
    mark: { type: 'line', interpolate: 'monotone' },
    encoding: {
      x: { field: 'seconds', type: 'quantitative', title: 'seconds' },
      y: { field: 'rate', type: 'quantitative', title: 'records/s' },
      color: { field: 'peer', type: 'nominal', scale, title: null },
    },
  }
}
