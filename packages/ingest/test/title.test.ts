import { describe, expect, it } from 'vitest'
import { detectLayout } from '#ingest/detect/detect.js'

const layoutOf = (lines: string[], options: { skipLines?: number } = {}, isEnd = true) =>
  detectLayout(
    { bytes: Buffer.from(`${lines.join('\n')}\n`), isEnd, isLast: isEnd },
    { name: 'a.csv', path: 'a.csv', topic: 'a', ...options },
  )

const times = (count: number, line: (n: number) => string): string[] => Array.from({ length: count }, (_, n) => line(n))

const PAYMENTS = ['Booked,Card,Amount,Payee', ...times(12, (n) => `2026-03-${10 + n},0001,${n}.50,Shop ${n}`)]
const GERMAN = ['Tag;Zweck;Betrag', ...times(12, (n) => `${10 + n}.03.2026;Laden ${n};-${n},50`)]
const PEOPLE = ['Name,Town,County', 'Ann,Ely,Cambs', 'Bob,Hull,Yorks']
const RAIN = ['Month,Rain', '1,2.5', '2,3.5']

describe('the only table is read, and the lines above it are named', () => {
  it.each<[string, string[], string[]]>([
    ['a title', ['Statement'], PAYMENTS],
    ['a title and a blank line', ['Statement', ''], PAYMENTS],
    ['a title that a spreadsheet has padded', ['Statement,,,', ',,,'], PAYMENTS],
    ['a title and a date', ['Statement', '2026-03-31', ''], PAYMENTS],
    ['a quoted title of two lines', ['"Statement', 'for March"', ''], PAYMENTS],
    ['a sentence', ['Statement, March, in euros'], PAYMENTS],
    ['a sentence with as many commas as the table', ['Rain, in mm', ''], RAIN],
    ['a comma in the title, above semicolons and decimal commas', ['Konto 1, März', ''], GERMAN],
    ['details of an account', ['Account,1234', 'Holder,Ann', 'From,2026-03-01', ''], PAYMENTS],
    ['labels with colons', ['"Konto:";"Giro";', '"Von:";"01.03.2026";', '"Bis:";"31.03.2026";', ''], GERMAN],
    ['more text than rows', [...times(20, (n) => `Remark ${n}`), '-----,,,'], PAYMENTS.slice(0, 2)],
    ['comments', ['# Payments', '# by card, in euros'], PAYMENTS],
    ['more comments than detection examines', times(80, (n) => `# note ${n}`), PAYMENTS],
    ['comments above words', ['# Towns', '#'], ['Town;County', 'Ely;Cambs']],
    ['a title above words', ['Contacts'], PEOPLE],
    ['a title, with a total below the table', ['Statement', ''], [...PAYMENTS, '', 'Total,,72.00']],
  ])('%s', (_name, title, table) => {
    for (const end of ['', '\r']) {
      const lines = [...title, ...table].map((line) => line + end)
      const { notes, ...layout } = layoutOf(lines)!
      expect({ ...layout, notes: [] }).toEqual(layoutOf(lines, { skipLines: title.length }))
      expect(layout.table).toEqual(layoutOf(table)!.table)
      const which = title.length === 1 ? 'line 1' : `lines 1 to ${title.length}`
      expect(notes).toEqual([expect.stringContaining(`skipped ${which} above the header ("`)])
    }
  })

  it('by their first words', () => {
    const { notes } = layoutOf(['sep=,', 'Statement,,,', ',,,', 'Account,12', 'Ann', 'Ely', '', ...PAYMENTS])!
    expect(notes).toEqual([
      'skipped lines 2 to 7 above the header ("Statement", "Account,12", "Ann", and 1 more); to choose another header, use --skip-lines',
    ])
  })

  it('once a stream has delivered its first row', () => {
    expect(layoutOf(['Statement', '', PAYMENTS[0]], {}, false)).toBeUndefined()
    expect(layoutOf(['Statement', '', ...PAYMENTS.slice(0, 2)], {}, false)).toMatchObject({ headBytes: 36 })
  })
})

describe('lines that may be data are not skipped', () => {
  it.each<[string, string[]]>([
    ['a narrower table', [...RAIN, '', ...PAYMENTS]],
    ['a narrower table below a title', ['Report', '', ...RAIN, '', ...PAYMENTS]],
    ['a narrower table of words', [...PEOPLE, '', ...PAYMENTS]],
    ['a long table of two columns of words', ['Name,Town', ...times(11, (n) => `n${n},t${n}`), '', ...PAYMENTS]],
    ['a column of numbers', ['Id', '1', '2', '', ...PAYMENTS]],
    ['a row without a header', ['1,Tea', '', ...PAYMENTS]],
    ['a wider table below a title', ['Report', '', ...PAYMENTS.slice(0, 2), '', ...RAIN, ...RAIN.slice(1), '3,1']],
    ['pairs above a table of two columns', ['Station,Ely', '', ...RAIN]],
    ['a header that lacks a name', ['Name,Age', 'Ann,unknown,Ely', 'Bob,31,Hull', 'Cy,40,York']],
    ['a single column with commas', ['Address', 'High St, Ely, Cambs', 'Low St, Hull, Yorks']],
    ['a table in a Markdown fence', ['```csv', ...PAYMENTS, '```']],
    ['a title above rows without a header', ['Statement', '', ...PAYMENTS.slice(1)]],
  ])('%s is refused', (_name, lines) => {
    expect(() => layoutOf(lines)).toThrow(/--skip-lines \d.*nothing was written/)
  })

  it.each<[string, string[]]>([
    ['semicolons in a column', ['Id,Tags', '1,a;b', '2,c;3', '3', '4,d;4']],
    ['an unnamed last column', ['Name,Town,', '', 'Ann,Ely,late', 'Bob,Hull,late']],
    ['a header in a comment', ['#Name,Town', 'Ann,Ely', 'Bob,Hull']],
  ])('line 1 stays the header with %s', (_name, lines) => {
    expect(layoutOf(lines)).toMatchObject({ headBytes: lines[0].length + 1, notes: [] })
  })
})
