import { describe, expect, it } from 'vitest'
import { detectLayout } from '#ingest/detect/detect.js'

const layoutOf = (lines: string[], options: { skipLines?: number } = {}, isEnd = true) =>
  detectLayout(
    { bytes: Buffer.from(`${lines.join('\n')}\n`), isEnd, isLast: isEnd },
    { name: 'a.csv', path: 'a.csv', topic: 'a', ...options },
  )

const times = (count: number, line: (n: number) => string): string[] => Array.from({ length: count }, (_, n) => line(n))

const STATION = ['Station,Owner,North,East,Metres', 'Hilltop,county,51.2,7.1,310']
const RAIN = times(8, (n) => `2025,${n + 1},${n * 3}.5`)
const NOTES = ['# Rain by month', '# Source: the county', '#']

describe('a table below text that may be data or a header is refused, and read with the option that the error names', () => {
  it.each<[string, string[], number, string]>([
    ['a wider table', [...STATION, 'Year,Month,Rain', ...RAIN], 2, 'Year'],
    [
      'a wider table, padded by a spreadsheet',
      [...STATION, ...['Year,Month,Rain', ...RAIN].map((row) => `${row},,`)],
      2,
      'Year',
    ],
    ['a wider table and a blank line', [...STATION, '', 'Town,Rain', ...times(8, (n) => `t${n},${n}`)], 3, 'Town'],
    [
      'a wider table, with one column of numbers',
      [...STATION, 'Town,Rain', ...times(8, (n) => `t${n},${n}`)],
      2,
      'Town',
    ],
    ['comments that end in the header', [...NOTES, '#Month;Rain', '1;2.5', '2;3.5'], 3, '#Month'],
    [
      'more comments than detection examines',
      [...times(80, (n) => `# note ${n}`), '#Month\tRain', '1\t2'],
      80,
      '#Month',
    ],
    ['a comment with commas', ['# Rain, in mm, by month', '#Month;Rain', '1;2,5', '2;3,5'], 1, '#Month'],
    ['comments, with a single column', [...NOTES, '# Rain', '2.5', '3.5'], 3, '# Rain'],
    ['comments with another mark', ['% Rain', '% by month', '% in mm', '%Month|Rain', '1|2.5'], 3, '%Month'],
  ])('%s', (_name, lines, skipLines, column) => {
    for (const given of [lines, lines.map((line) => `${line}\r`)]) {
      expect(() => layoutOf(given)).toThrow(`use it as the header with --skip-lines ${skipLines},`)
      expect(layoutOf(given, { skipLines })!.table!.columns[0]).toBe(column)
    }
  })

  it('comments, without any header', () => {
    expect(() => layoutOf([...NOTES, '1;2.5', '2;3.5'])).toThrow('--skip-lines 3 --columns name1,name2;')
  })

  it('and detection waits while it has seen only comments', () => {
    expect(layoutOf(NOTES, {}, false)).toBeUndefined()
  })
})

describe('the first line is still the header', () => {
  it.each<[string, string[]]>([
    ['if it is a comment', ['#Year,Month,Rain', ...RAIN]],
    ['above a remark', ['#Year,Month,Rain', '# provisional', ...RAIN]],
    ['above a row that is commented out', ['#Year,Month,Rain', '#2024,12,1.5', ...RAIN]],
    ['above a row of units', ['Year,Month,Rain,Remark', 'a,mon,mm', ...RAIN]],
    ['above values that begin with #', ['#tag', '#rain', '#snow', 'hail']],
    [
      'if a short row has a word for a number',
      ['Name,Age,Remark', 'Ann,31,new', 'Bob,unknown', ...times(8, (n) => `n${n},${n}`)],
    ],
    ['if a short row lacks its numbers', ['Year,Month,Rain,Remark', '2024,1,2.5,new', 'n/a,n/a,n/a', ...RAIN]],
    ['above a narrower summary', ['Year,Month,Rain', ...RAIN, '', 'Sum,Mean', '88,11']],
  ])('%s', (_name, lines) => {
    expect(layoutOf(lines)!.table!.columns).toEqual(lines[0].split(','))
  })
})
