// Chooses the boundary finder for an input's format.

import type { Layout, Quoting } from '../layout.js'
import { type Boundaries, NEWLINE } from './boundaries.js'
import { CsvBoundaries } from './csv-boundaries.js'
import { JsonBoundaries } from './json-boundaries.js'

export function boundariesOf({
  format,
  table,
  list,
  isReformatted,
}: Pick<Layout, 'format' | 'table' | 'list' | 'isReformatted'>): Boundaries {
  if (format === 'json' || isReformatted) return new JsonBoundaries(list !== undefined)
  return table ? boundariesOfTable(table) : new NewlineBoundaries()
}

export function boundariesOfTable({ separator, quote, isSpaced, rules }: Quoting): Boundaries {
  return quote === 'around' ? new CsvBoundaries(separator, { isSpaced, rules }) : new NewlineBoundaries()
}

/** One record per line, for NDJSON and plain text. */
class NewlineBoundaries implements Boundaries {
  readonly problem = undefined

  next(bytes: Uint8Array, from: number, to: number): number {
    const position = bytes.indexOf(NEWLINE, from)
    return position === -1 || position >= to ? -1 : position + 1
  }

  last(bytes: Uint8Array, from: number, to: number): number {
    if (to === from) return -1
    const position = bytes.lastIndexOf(NEWLINE, to - 1)
    return position < from ? -1 : position + 1
  }

  giveUp(): undefined {
    return undefined
  }

  rebase(): void {}

  finish(_bytes: Uint8Array, to: number): boolean {
    return to > 0
  }

  takeSpans(): undefined {
    return undefined
  }
}
