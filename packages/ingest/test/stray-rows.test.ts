import { NESTING_MAX } from '@walrus-log/core'
import { describe, expect, it } from 'vitest'
import { tooDeepIn } from '#ingest/parse/nesting.js'
import { cutAndParse } from './cutting.js'

const NUMBERS = 'id,cents,currency\n1,1200,EUR\n2,3400,EUR\n'
const WORDS = 'name,city,job\nAda,London,poet\nGrace,Arlington,admiral\n'

/** The second form has more rows than are examined one by one. */
const formsOf = (table: string): string[] => [table, table + table.slice(table.indexOf('\n') + 1).repeat(40)]

/** Checks the lines of `rest` that are rejected, counted from 1, and how many of its rows are stored. */
function expectOutcome(table: string, rest: string, rejected: Record<number, string>, stored: number): void {
  for (const above of formsOf(table)) {
    const lines = above.split('\n').length - 1
    for (const chunkBytes of [16, 50, 1 << 16]) {
      const { values, rejects } = cutAndParse(above + rest, { format: 'csv', chunkBytes })
      expect(rejects).toEqual(
        Object.entries(rejected).map(([line, text]) => ({
          line: lines + +line,
          reason: expect.stringContaining(text),
        })),
      )
      expect(values).toHaveLength(lines - 1 + stored)
    }
  }
}

describe('a row outside the table is rejected:', () => {
  it.each<[string, string, Record<number, string>, number?]>([
    [NUMBERS, '3,56', { 1: 'ends within this row' }],
    [NUMBERS, '3', { 1: 'ends within this row' }],
    [WORDS, 'Alan,"Wilms\nlow\nChes', { 1: 'not closed', 2: 'ends within this row', 3: 'ends within this row' }],
    [NUMBERS, '\nSource: the statistics office\n', { 2: 'a note' }],
    [NUMBERS, 'Figures are provisional\n', { 1: 'a note' }],
    [NUMBERS, '1) Without tax, fees, or tips\n', { 1: 'a note' }],
    [NUMBERS, ',,\n"Prices in cents, rounded",,\n', { 2: 'a note' }],
    [NUMBERS, '\nExported on,2027-01-05\n', { 2: 'a note' }],
    [NUMBERS, 'Total,4600,\n', { 1: 'a total' }],
    [NUMBERS, '# a,b,c\n3,1,EUR\n', { 1: 'a note' }, 1],
    [WORDS, 'Source: a census, 1990\n', { 1: 'a note' }],
    [WORDS, '(2 rows)\n', { 1: 'a note' }],
    [WORDS, '\nAll rights reserved\nConfidential\n', { 2: 'a note', 3: 'a note' }],
    [WORDS, ',,\nCompiled by: the office,,\n', { 2: 'a note' }],
    [NUMBERS, 'id,cents,currency\n3,1,EUR\n', { 1: 'header is repeated' }, 1],
    [WORDS, '\ufeff"name","city","job"\r\nAlan,Wilmslow,runner\n', { 1: 'header is repeated' }, 1],
    [WORDS, '\nname,city,job\nAlan,Wilmslow,runner\n', { 2: 'header is repeated' }, 1],
    ['a,a\nx,y\nx,z\n', 'a,a\n', { 1: 'header is repeated' }],
    ['id\n1\n2\n', 'id\n3\n\nSource: us\n', { 1: 'header is repeated', 4: 'a note' }, 1],
    [NUMBERS, '\nChannel,Visits,Share\nSearch,412,3\n4,5,6\n', { 2: 'another table begins here' }],
    [NUMBERS, '\n# Visits\nChannel,Visits\nSearch,412\n', { 2: 'a note', 3: 'Its columns: Channel, Visits' }],
    [NUMBERS, '\nid,2026,2027\n1,5,6\n', { 2: 'another table' }],
  ])('%j, then %j', (table, rest, rejected, stored = 0) => expectOutcome(table, rest, rejected, stored))

  it.each([',$,', '[s],(m/s),%'])('the units %j, only below the header', (units) => {
    const { values, rejects } = cutAndParse(`a,b,c\n${units}\n1,2,3\n${units}\n`, { format: 'csv' })
    expect(values).toHaveLength(2)
    expect(rejects).toEqual([{ line: 2, reason: expect.stringContaining('units') }])
  })

  it.each(['product,price,unit\nTea,3.50,kg\n', 'product,shop\nTea,Harrods\n'])('words, then %j', (other) => {
    const { values, rejects } = cutAndParse(`${WORDS}\n${other}`, { format: 'csv', chunkBytes: 1000 })
    expect(values).toHaveLength(2)
    expect(rejects).toEqual([{ line: 5, reason: expect.stringContaining('another table') }])
  })
})

describe('a row of the table is stored:', () => {
  it.each<[string, string, number]>([
    [NUMBERS, '3,56\n4\n', 2],
    [NUMBERS, '3,56\r', 1],
    [NUMBERS, '3,56,', 1],
    [NUMBERS, '3,56,EUR\n ', 1],
    [NUMBERS, '\n3,56\n\n4\n', 2],
    [NUMBERS, 'A17\nTotally,4600\n', 2],
    [WORDS, 'Total,Paris,oil\n', 1],
    [NUMBERS, '\nunknown,n/a,EUR\n3,1,EUR\n', 2],
    [WORDS, 'Alan Turing\nStar Wars: A New Hope\n#1 fan\n', 3],
    [WORDS, '\nAlan,Wilmslow,runner\nKurt,Princeton,logician\n', 2],
    [WORDS, '\nAlan,Wilmslow\nKurt,Princeton,logician\n', 2],
    [WORDS, 'name,Paris,clerk\nNote: the band,Leeds,music\n', 2],
    ['name,age\nAda,36\nAlan\n', '\nKurt\n', 1],
    ['word\nword\nother\n', 'word\n\nA whole sentence.\n', 2],
    ['name,zip\nBob,10001\nCy,10002\n', '\nAda,K1A 0B1\nDee,10003\n', 2],
    ['name,zip\nBob,10001\nCy,10002\n', '\nAda,pending\nDee,10003\n', 2],
    ['title,author\nEmma,Austen\nUlysses,Joyce\n', '\nAnimal Farm,Orwell\n1984,Orwell\nKim,Kipling\n', 3],
    ['title,author\nEmma,Austen\nUlysses,Joyce\n', '\nKim,Kipling\n1984,Orwell\n', 2],
    ['name,version\nzlib,1.3\nxz,latest\n', '\ncurl,stable\ngit,2.5\n', 2],
    ['text,label\nhello,a\nbye,b\n', '"Note: buy milk",\n# 1 fan,\n*sighs* ok,\n', 3],
    [WORDS, '\n*sighs* ok,Leeds,actor\n\nname,Paris,clerk\n', 2],
    [NUMBERS, 'new york, 5, USD\npending,,\n', 2],
  ])('%j, then %j', (table, rest, stored) => expectOutcome(table, rest, {}, stored))

  it.each(['(direct),(none)', '[deleted],[removed]', '$,€'])('if it is the first, and has %j', (row) => {
    const { values, rejects } = cutAndParse(`a,b\n${row}\nx,y\n`, { format: 'csv' })
    expect([values.length, rejects]).toEqual([2, []])
  })

  it('in a file with an empty line after each row', () => {
    const { values, rejects } = cutAndParse('name,age\n\nAda,36\n\nAlan,old\n\nKurt\n\n', { format: 'csv' })
    expect([values.length, rejects]).toEqual([3, []])
  })
})

it('only JSON beyond the limit on nesting is too deep', () => {
  const nested = (depth: number): string => `${'[{"a":'.repeat(depth / 2)}1${'}]'.repeat(depth / 2)}`
  const lines = [
    nested(NESTING_MAX),
    JSON.stringify(`\\"${'['.repeat(2 * NESTING_MAX)}`),
    `[${nested(NESTING_MAX)}]`,
    JSON.stringify(Array(2 * NESTING_MAX).fill([{}])),
    '['.repeat(NESTING_MAX + 1),
  ]
  const text = lines.join('\n')
  expect(tooDeepIn(Buffer.from(text), undefined)).toEqual([text.indexOf(lines[2]), text.lastIndexOf('\n') + 1])
})
