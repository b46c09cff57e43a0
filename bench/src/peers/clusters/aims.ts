import type { Figures } from './running-cluster.js'

/** Of a contender's figure, or of its ratio to that of another one: the least that is wanted, or the most. */
export interface Aim {
  name: string
  figure: keyof Figures
  against?: string
  least?: number
  most?: number
}

export const AIMS: readonly Aim[] = [
  { name: 'walrus', figure: '1', against: 'bare', least: 0.45 },
  { name: 'walrus', figure: '16', against: 'bare', least: 0.5 },
  { name: 'walrus', figure: '100', against: 'bare', least: 0.7 },
  { name: 'walrus', figure: 'pipelined', against: 'bare', least: 0.7 },
  { name: 'walrus', figure: 'pipelined', against: 'kafka', least: 1.5 },
  { name: 'walrus', figure: 'read', least: 400_000 },
  { name: 'walrus', figure: 'read', against: 'kafka', least: 0.7 },
  { name: 'walrus', figure: 'memory', against: 'kafka', most: 1 / 3 },
  { name: 'walrus', figure: 'pause', most: 1 },
  { name: 'walrus-text', figure: '1', against: 'bare', least: 0.4 },
  { name: 'walrus-text', figure: '16', against: 'bare', least: 0.4 },
  { name: 'walrus-text', figure: '100', against: 'bare', least: 0.4 },
]

/** Where the time goes, as profiles of the nodes show it. */
export const REASONS = ''
