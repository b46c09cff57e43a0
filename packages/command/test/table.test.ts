import { stripVTControlCharacters } from 'node:util'
import { describe, expect, it } from 'vitest'
import { createColours } from '#command/output/output.js'
import { renderTable } from '#command/output/table.js'

const colours = createColours(true)
const HEAD = ['topic', 'partition', 'first offset', 'next offset', 'records', 'bytes', 'stored', 'segments']
const rowOf = (topic: string): string[] => [
  topic,
  '0',
  '1,000,000',
  '2,150,000',
  '1,150,000',
  '43,565,536',
  '8,036,736',
  '2',
]
const linesOf = (topics: string[], columns: number | undefined): string[] =>
  stripVTControlCharacters(renderTable(HEAD, topics.map(rowOf), { colours, columns }, 2)).split('\n')

/** Maps each heading to the text below it, across all tables. */
function columnsOf(lines: string[]): Map<string, string> {
  const found = new Map<string, string>()
  let headings: string[] = []
  for (const line of lines) {
    if (line.startsWith('┌')) headings = []
    if (!line.startsWith('│')) continue
    const cells = line
      .split('│')
      .slice(1, -1)
      .map((cell) => cell.trim())
    if (headings.length === 0) {
      headings = cells
      for (const heading of headings) found.set(heading, '')
    } else for (const [index, cell] of cells.entries()) found.set(headings[index], found.get(headings[index]) + cell)
  }
  return found
}

describe('a table', () => {
  it('that is too wide for the terminal continues in a second table, which repeats the key columns', () => {
    const lines = linesOf(['flights'], 80)
    expect(Math.max(...lines.map((line) => line.length))).toBeLessThanOrEqual(80)
    expect(lines.filter((line) => line.includes('flights')).length).toBeGreaterThan(1)
    expect([...columnsOf(lines)]).toEqual(HEAD.map((heading, column) => [heading, rowOf('flights')[column]]))
  })

  it('wraps long names instead of truncating them', () => {
    const name = 'a-long-name-'.repeat(16)
    for (const columns of [60, 80, 120]) {
      const lines = linesOf([name], columns)
      expect(Math.max(...lines.map((line) => line.length))).toBeLessThanOrEqual(columns)
      expect(columnsOf(lines).get('topic')).toBe(name)
    }
  })

  it('is not split or wrapped if it fits, or if there is no terminal', () => {
    for (const columns of [undefined, 0, 200]) expect(linesOf(['flights', 'trips'], columns)).toHaveLength(6)
  })
})
