import fs from 'node:fs'
import path from 'node:path'
import { zstdCompressSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { type IngestOptions, ingest } from '#cluster/index.js'
import { detectLayout } from '#ingest/detect/detect.js'
import { INVALID_TEXT } from '#ingest/parse/chunk-text.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { valuesOf, walrus } from './support/walrus-command.js'

// Real-world input files, as spreadsheets, databases, loggers and scripts write them.

interface Accepted {
  name: string
  content: string | Uint8Array
  options?: IngestOptions
  /** The expected records: each row's fields for CSV, and otherwise the raw values. */
  values: (string | Record<string, string>)[]
  /** Text that the ingest plan must contain. */
  message?: string
  rejects?: { line: number; reason: string }[]
}

const tea = [
  { id: '1', name: 'Tea' },
  { id: '2', name: 'Coffee' },
]
const teaWith = (field: string, ...values: string[]) => tea.map((row, index) => ({ ...row, [field]: values[index] }))

const UTF_16 = Buffer.from('\ufeffid,name\r\n1,Zoë\r\n', 'utf16le')

const accepted: Accepted[] = [
  {
    name: 'semicolon.csv',
    content: 'id;name;city\n1;Zoë;Zürich\n2;John;London\n',
    values: [
      { id: '1', name: 'Zoë', city: 'Zürich' },
      { id: '2', name: 'John', city: 'London' },
    ],
    message: "csv, separated by ';', columns in line 1",
  },
  { name: 'tabs-named.csv', content: 'id\tname\n1\tTea\n2\tCoffee\n', values: tea, message: 'separated by tabs' },
  { name: 'pipes.csv', content: 'id|name\n1|Tea\n2|Coffee\n', values: tea },
  { name: 'commas-named.tsv', content: 'id,name\n1,Tea\n2,Coffee\n', values: tea },
  {
    name: 'semicolon-decimal-comma.csv',
    content: 'id;price;name\r\n1;2,50;Tea\r\n2;3,75;Coffee\r\n',
    values: [
      { id: '1', price: '2,50', name: 'Tea' },
      { id: '2', price: '3,75', name: 'Coffee' },
    ],
  },
  {
    name: 'sep-line-comma.csv',
    content: 'sep=,\r\nid,name\r\n1,Tea\r\n2,Coffee\r\n',
    values: tea,
    message: 'columns in line 2',
  },
  { name: 'sep-line-semicolon.csv', content: 'sep=;\r\nid;name\r\n1;Tea\r\n2;Coffee\r\n', values: tea },
  { name: 'old-mac-cr.csv', content: 'id,name\r1,Tea\r2,Coffee\r', values: tea },
  {
    name: 'old-mac-lf-in-cell.csv',
    content: 'id,name,note\r1,Tea,"hot,\n""black""\n"\r2,Coffee,5" cup\r',
    values: teaWith('note', 'hot,\n"black"\n', '5" cup'),
  },
  { name: 'old-mac-cr.txt', content: 'one\rtwo\r', values: ['one', 'two'] },
  { name: 'converted-twice.csv', content: '"id","name"\r\r\r\n1,Tea\r\r\r\r\n\r\r\r\n2,"Coffee"\r\r\r\n', values: tea },
  {
    name: 'tabs-between.json',
    content: '{"a":1}\t{"a":2}\n',
    options: { format: 'json' },
    values: ['{"a":1}', '{"a":2}'],
  },
  { name: 'python-on-windows.csv', content: 'id,name\r\r\n1,Tea\r\r\n2,"Coffee"\r\r\n', values: tea },
  {
    name: 'sentences.tsv',
    content: 'id\tsentence\n1\tHe sat down.\n2\t"I came home at ten,\n3\tand nobody was there."\n4\tThen he left.\n',
    values: ['He sat down.', '"I came home at ten,', 'and nobody was there."', 'Then he left.'].map(
      (sentence, index) => {
        return { id: String(index + 1), sentence }
      },
    ),
    message: 'quotes are ordinary characters',
  },
  {
    name: 'stray-quotes.tsv',
    content: 'id\ttitle\n1\t"Weird Al" Yankovic\n2\t"Heroes\n3\tLow\n',
    values: ['"Weird Al" Yankovic', '"Heroes', 'Low'].map((title, index) => ({ id: String(index + 1), title })),
  },
  {
    name: 'cells-of-two-lines.tsv',
    content: 'id\tname\tnote\n1\tTea\t"hot,\nblack"\n2\tCoffee\t"a ""b"""\n',
    values: teaWith('note', 'hot,\nblack', 'a "b"'),
  },
  {
    name: 'one-stray-quote.tsv',
    content: `id\ttitle\n${['Low', '"Heroes', ...'abcdef'].map((title, n) => `${n}\t${title}\n`).join('')}`,
    values: ['Low', '"Heroes', ...'abcdef'].map((title, n) => ({ id: String(n), title })),
  },
  {
    name: 'backslashes-at-ends.csv',
    content: 'id,name\n1,"C:\\dir\\"\n2,"{""a"":""\\""b""}"\n',
    values: [
      { id: '1', name: 'C:\\dir\\' },
      { id: '2', name: '{"a":"\\"b"}' },
    ],
  },
  {
    name: 'one-column.csv',
    content: 'name\nTea\n',
    values: [{ name: 'Tea' }],
    message: 'csv, one column, named in line 1',
  },
  { name: 'quotes-around.tsv', content: 'id\tname\n1\t"Tea"\n2\t"Coffee"\n', values: tea },
  {
    name: 'letters.csv',
    content: 'id,name\n1,"Tea\n2,"Coffee"\n',
    options: { quote: 'none' },
    values: [
      { id: '1', name: '"Tea' },
      { id: '2', name: '"Coffee"' },
    ],
  },
  {
    name: 'quote-not-closed.csv',
    content: 'id,name\n0,"big\n1,Tea\n2,"Coffee"\n',
    values: tea,
    rejects: [{ line: 2, reason: 'a quoted field is not closed' }],
  },
  {
    name: 'json-column.tsv',
    content: 'id\tproperties\n1\t{"plan":"pro"}\n2\t{}\n',
    values: [
      { id: '1', properties: '{"plan":"pro"}' },
      { id: '2', properties: '{}' },
    ],
  },
  { name: 'trailing-comma.csv', content: 'id,name,\n1,Tea,\n2,Coffee,\n', values: tea },
  { name: 'trailing-empty-columns-excel.csv', content: 'id,name,,\n1,Tea,,\n2,Coffee,,\n', values: tea },
  { name: 'excel-short-rows.csv', content: 'id,name,note\r\n1,Tea,\r\n2,Coffee\r\n', values: teaWith('note', '', '') },
  { name: 'blank-and-space-lines.csv', content: 'id,name\n\n1,Tea\n \n2,Coffee\n', values: tea },
  { name: 'dos-eof.csv', content: 'id,name\n1,Tea\n2,Coffee\n\x1a', values: tea },
  { name: 'dos-eof-in-line.csv', content: 'id,name\n1,Tea\n2,Coffee\x1a', values: tea },
  { name: 'empty-rows.csv', content: 'id,name\n1,Tea\n,\n2,Coffee\n,\n,\n', values: tea },
  { name: 'spaces.csv', content: 'id, name\n1, Tea\n2, "Coffee"\n', values: tea },
  { name: 'space-and-quote.csv', content: 'id, name\n1, "a, b\nc"\n', values: [{ id: '1', name: 'a, b\nc' }] },
  { name: 'old-mac-cr.ndjson', content: '{"a":1}\r{"a":2}\r', values: ['{"a":1}', '{"a":2}'] },
  {
    name: 'duplicate-header.csv',
    content: 'id,name,name\n1,Ada,Lovelace\n',
    values: [{ id: '1', name: 'Ada', name_2: 'Lovelace' }],
    message: 'name_2',
  },
  {
    name: 'spaces-around-names.csv',
    content: 'id ,name\n1,Tea\n',
    values: [{ 'id ': '1', name: 'Tea' }],
    message:
      'column "id " has spaces around its name, which records keep; to leave them out, name the columns with --skip-lines 1',
  },
  {
    name: 'spaces-left-out.csv',
    content: 'id ,name\n1,Tea\n2,Coffee\n',
    options: { skipLines: 1, columns: ['id', 'name'] },
    values: tea,
  },
  {
    name: 'title-row.csv',
    content: 'Sales report 2024\n\nid,name\n1,Tea\n2,Coffee\n',
    values: tea,
    message: 'columns in line 3) skipped lines 1 to 2 above the header ("Sales report 2024")',
  },
  {
    name: 'comment-first.csv',
    content: '# exported\nid;name\n1;Tea\n2;Coffee\n',
    values: tea,
    message: 'skipped line 1',
  },
  {
    name: 'two-comments.csv',
    content: '# a\n# b, c\nid,name\n1,Tea\n2,Coffee\n',
    values: tea,
    message: 'lines 1 to 2',
  },
  { name: 'no-header.csv', content: '1,Tea\n2,Coffee\n', options: { columns: ['id', 'name'] }, values: tea },
  {
    name: 'mac-lines-last-lf.csv',
    content: 'id,name,amount\r1,Tea,3.50\r2,Cake,2.00\r3,Pie,4.00\n',
    values: ['1,Tea,3.50', '2,Cake,2.00', '3,Pie,4.00'].map((row) => {
      const [id, name, amount] = row.split(',')
      return { id, name, amount }
    }),
  },
  { name: 'mac-lines-last-crlf.tsv', content: 'id\tname\r1\tTea\r2\tCoffee\r\n', values: tea },
  { name: 'mac-lines-last-lf.txt', content: 'one\rtwo\n', values: ['one', 'two'] },
  {
    name: 'blank-behind-quote.csv',
    content: 'id,amount,note\n1,"-1,099.14"\t,tea\n2,"3.50" ,cake\n3,"two\nlines" ,pie\n',
    values: [
      { id: '1', amount: '-1,099.14', note: 'tea' },
      { id: '2', amount: '3.50', note: 'cake' },
      { id: '3', amount: 'two\nlines', note: 'pie' },
    ],
  },
  {
    name: 'blanks-around-quotes.tsv',
    content: 'id\tname\n1\t"Tea" \n2\t"a ""b"" "\n',
    values: [
      { id: '1', name: 'Tea' },
      { id: '2', name: 'a "b" ' },
    ],
  },
  {
    name: 'years-below-title.csv',
    content:
      '\ufeff"Source","Figures",\n\n"Updated","2024-05-01",\n\n"Country","Code","2021","2022","2023",\n"Utopia","UTO","120","130","",\n',
    values: ['{"Country":"Utopia","Code":"UTO","2021":"120","2022":"130","2023":""}'],
    message: 'columns in line 5',
  },
  {
    name: 'chinese-gbk.csv',
    content: Buffer.from('id,name\n1,\xd6\xa7\n2,\xb8\xb6\n3,tea\n', 'latin1'),
    options: { encoding: 'gbk' },
    values: ['支', '付', 'tea'].map((name, index) => ({ id: String(index + 1), name })),
  },
  {
    name: 'kana-sjis.csv',
    content: Buffer.from('id,kana\n1,\xce\xaf\xb6\n2,\xbb\xc4\xb3\n', 'latin1'),
    options: { encoding: 'shift_jis' },
    values: ['ﾎｯｶ', 'ｻﾄｳ'].map((kana, index) => ({ id: String(index + 1), kana })),
  },
  {
    name: 'damaged-letter.csv',
    content: Buffer.concat([Buffer.from('id,name\n1,Zoë\n2,Jürg\n3,'), Buffer.from([0xc3]), Buffer.from('\n')]),
    options: { encoding: 'utf-8' },
    values: [
      { id: '1', name: 'Zoë' },
      { id: '2', name: 'Jürg' },
    ],
    rejects: [{ line: 4, reason: INVALID_TEXT }],
  },
  {
    name: 'damaged-sjis.txt',
    content: Buffer.from('\x93\x8c\x8b\x9e\n\x93\x8c\x8b\n\x8b\x9e\n\x93', 'latin1'),
    options: { encoding: 'shift_jis' },
    values: ['東京', '京'],
    rejects: [2, 4].map((line) => ({ line, reason: INVALID_TEXT })),
  },
  {
    name: 'korean-windows.txt',
    // The second line is 똠방, whose first syllable only code page 949 has.
    content: Buffer.from('bcadbfef0a8c63b9e60a', 'hex'),
    options: { encoding: 'euc-kr' },
    values: ['서울'],
    rejects: [{ line: 2, reason: INVALID_TEXT }],
  },
  {
    name: 'hong-kong.txt',
    content: Buffer.from('adbbb4e40a9def0a', 'hex'),
    options: { encoding: 'big5-hkscs' },
    values: ['香港'],
    rejects: [{ line: 2, reason: INVALID_TEXT }],
  },
  {
    name: 'lone-surrogate.csv',
    content: Buffer.from('\ufeffid,name\r\n1,Tea\r\n3,\ud83e\r\n2,Coffee\r\n', 'utf16le'),
    options: { encoding: 'utf-16le' },
    values: tea,
    rejects: [{ line: 3, reason: INVALID_TEXT }],
  },
  { name: 'replacement-character.txt', content: 'a \ufffd\n', values: ['a \ufffd'] },
  { name: 'hole-in-first-line.log', content: 'cut\0\0\0\0\0next\nlast\n', values: ['cut\0\0\0\0\0next', 'last'] },
  {
    name: 'stray-byte-first.ndjson',
    content: Buffer.from('{"a":"\xff"}\n{"a":2}\n', 'latin1'),
    values: ['{"a":2}'],
    rejects: [{ line: 1, reason: INVALID_TEXT }],
  },
  {
    name: 'unnamed-last-column.csv',
    content: 'id,name,amount,\n1,Tea,3.50,late\n2,Cake,2.00,\n3,Pie,4.00, \n',
    values: [
      { id: '1', name: 'Tea', amount: '3.50', '': 'late' },
      { id: '2', name: 'Cake', amount: '2.00' },
      { id: '3', name: 'Pie', amount: '4.00' },
    ],
  },
  {
    name: 'years-as-columns.csv',
    content: 'deaths,2001,2002\nUtopia,5,6\nErewhon,7,1950\n',
    values: ['{"deaths":"Utopia","2001":"5","2002":"6"}', '{"deaths":"Erewhon","2001":"7","2002":"1950"}'],
  },
  {
    name: 'stops.txt',
    content: 'stop_id,stop_name,stop_lat\nS1,"Main St, 1",12.5\n',
    values: ['stop_id,stop_name,stop_lat', 'S1,"Main St, 1",12.5'],
    message: '--format csv',
  },
  {
    name: 'no-rows.csv',
    content: 'id,name\n',
    options: { skipLines: 0 },
    values: [],
    message: 'no record below the header in line 1',
  },
  { name: 'years.csv', content: 'id,2023,2024\nTea,7,8\n', values: ['{"id":"Tea","2023":"7","2024":"8"}'] },
  {
    name: 'wrapped.json',
    content: '{"total":2,"items":[{"a":1},{"a":2}]}',
    options: { records: 'items' },
    values: ['{"a":1}', '{"a":2}'],
    message: 'the elements of items',
  },
  {
    name: 'deeper.json',
    content: '{"tags":[],"data":{"items":[{"a":1}]}}',
    options: { records: 'data.items' },
    values: ['{"a":1}'],
  },
  {
    name: 'one.json',
    content: '{"tags":["x"],"items":[{"a":1}]}',
    values: ['{"tags":["x"],"items":[{"a":1}]}'],
    message: '--records items',
  },
  {
    name: 'places.geojson',
    content: '{"type":"FeatureCollection","features":[{"type":"Feature","id":1},{"type":"Feature","id":2}]}',
    values: ['{"type":"Feature","id":1}', '{"type":"Feature","id":2}'],
    message: 'the elements of features',
  },
  {
    name: 'pages-appended.json',
    content: '[{"id":1},{"id":2}]\n[{"id":3}]\n',
    values: ['{"id":1}', '{"id":2}', '{"id":3}'],
  },
  { name: 'array.ndjson', content: '[\n{"a":1},\n{"a":2}\n]\n', values: ['{"a":1}', '{"a":2}'], message: '(json)' },
  { name: 'times-in-brackets', content: '[10:00:00]\n[10:00:01]\n', values: ['[10:00:00]', '[10:00:01]'] },
  { name: 'big-ids.ndjson', content: '{"id":9007199254740993}\n', values: ['{"id":9007199254740993}'] },
  {
    name: 'windows-1252.csv',
    content: Buffer.from('id,name\r\n1,Zoë\r\n', 'latin1'),
    options: { encoding: 'windows-1252' },
    values: [{ id: '1', name: 'Zoë' }],
  },
  {
    name: 'utf16le.csv',
    content: Buffer.from('\ufeffid\tname\r\n1\tTea\r\n2\tCoffee\r\n', 'utf16le'),
    options: { encoding: 'utf-16le' },
    values: tea,
  },
]

describe('ingest detects the layout of', () => {
  it.each(accepted)('$name', async ({ name, content, options, values, message = '', rejects = [] }) => {
    const directory = temporaryDirectory()
    const file = path.join(directory, name)
    fs.writeFileSync(file, content)
    const dir = path.join(directory, 'data')
    const notes: string[] = []
    const summary = await ingest(
      { files: [file], topic: 't', dir, partitions: 1, durability: 'none', ...options },
      { onPlan: ({ inputs }) => notes.push(...inputs.map(({ layout }) => `(${layout.text}) ${layout.notes}`)) },
    )
    expect(await valuesOf(dir, 't')).toEqual(
      values.map((value) => (typeof value === 'string' ? value : JSON.stringify(value))),
    )
    expect(summary.rejects).toMatchObject(rejects)
    expect(summary.verified).toBe(true)
    expect(notes.join()).toContain(message)
  })
})

interface Refused {
  name: string
  content: string | Uint8Array
  options?: IngestOptions
  /** Text that the error message must contain. */
  message: string[]
}

const refused: Refused[] = [
  { name: 'two-headers.csv', content: 'Item,,Values\nid,name,amount\n1,Tea,2\n', message: ['--skip-lines 1'] },
  {
    name: 'metadata-two-columns.csv',
    content: 'Account,1234\nFrom,2024-01-01\n\ndate,amount\n2024-01-05,3.50\n2024-01-06,4.00\n',
    message: ['line 4 (date,amount)', '--skip-lines 3'],
  },
  {
    name: 'metadata-of-words.csv',
    content: 'Account,Main\nCurrency,Euro\n\ndate,amount\n2024-01-05,3.50\n2024-01-06,4.00\n',
    message: ['--skip-lines 3'],
  },
  {
    name: 'no-header.csv',
    content: '1,Ada,30\n2,Bob,40\n',
    message: ['line 1 has values', '--columns name1,name2,name3'],
  },
  {
    name: 'backslashes.csv',
    content: 'id,name\n1,"C:\\dir\\"\n2,"{""a"":""\\""b""}"\n3,"the \\"best\\" tea"\n',
    message: [
      'line 4',
      String.raw`sed -E 's/\\(["\\])/\1\1/g' `,
      'backslashes.csv | walrus ingest - --format csv --topic backslashes, or',
      '--quote double',
    ],
  },
  { name: 'login.csv', content: '<!DOCTYPE html>\n<html><body>Log in</body></html>\n', message: ['web page'] },
  { name: 'login.json', content: '<?xml version="1.0"?>\n<error/>\n', message: ['XML, not json'] },
  { name: 'answer.csv', content: '{"error":"unauthorized"}', message: ['is JSON, not csv ({"error":"unauthorized"})'] },
  { name: 'answer-of-words.csv', content: 'Unauthorized\n', message: ['no record below', '--skip-lines 0'] },
  { name: 'answer.ndjson', content: 'Not Found', message: ['no JSON', '(Not Found)'] },
  {
    name: 'comment-first.json',
    content: '// exported today\n[\n{"a":1}\n]\n',
    message: ['not JSON (// exported today', 'sed 1d'],
  },
  { name: 'no-rows.csv', content: 'id,name\n', message: ['no record below', '--skip-lines 0'] },
  {
    name: 'too-short.csv',
    content: 'id,name\n1,Tea\n',
    options: { skipLines: 2 },
    message: ['skipLines', 'no lines after'],
  },
  {
    name: 'two-line-ends.csv',
    content: 'id,name\n1,Tea\r2,Cake\r3,Pie\n',
    message: ['carriage return', 'two-line-ends.csv | walrus ingest - --format csv'],
  },
  {
    name: 'comment-no-header.csv',
    content: '# made for this test\n1,Tea,3.50\n2,Cake,2.00\n3,Pie,4.00\n',
    message: ['--skip-lines 1 --columns name1,name2,name3'],
  },
  {
    name: 'influx-annotated.csv',
    content:
      '#group,false,false,true\n#datatype,string,long,string\n#default,_result,,\n,result,table,room\n,,0,hall\n,,0,hall\n',
    message: ['--skip-lines 3'],
  },
  { name: 'rows-of-years.csv', content: 'Utopia,2001,2002\nErewhon,2003,2004\n', message: ['line 1 has values'] },
  {
    name: 'chinese-gbk.csv',
    content: Buffer.from('id,name\n1,\xd6\xa7\n2,\xb8\xb6\n3,tea\n', 'latin1'),
    message: ['is not UTF-8 (line 3)', '--encoding'],
  },
  {
    name: 'kana-sjis-below-title.csv',
    content: Buffer.from('\xce\xaf\xb6\n\nid,kana\n1,\xbb\xc4\xb3\n', 'latin1'),
    message: ['is not UTF-8', '--encoding'],
  },
  {
    name: 'wide.csv',
    content: `${'1,'.repeat(984)}1\n`,
    message: ['--columns name1,name2,name3,name4,name5,…,name985,'],
  },
  { name: 'numbers.csv', content: '1\n2\n', message: ['--columns'] },
  { name: 'postgres-copy-noheader.tsv', content: '1\tTea\t\\N\n2\tCoffee\t3.5\n', message: ['--columns'] },
  {
    name: 'columns.csv',
    content: '1,2,3\n',
    options: { columns: ['a', 'b'] },
    message: ['2 columns are named', 'has 3'],
  },
  {
    name: 'windows-1252.csv',
    content: Buffer.from('id,name\r\n1,Zoë\r\n', 'latin1'),
    message: ['line 2', '--encoding windows-1252'],
  },
  {
    name: 'windows-1252.ndjson',
    content: Buffer.from('{"name":"Ada"}\n{"name":"Zoë"}\n{"name":"Jürg"}\n', 'latin1'),
    message: ['is not UTF-8 (line 2)', '--encoding windows-1252', 'the option encoding'],
  },
  { name: 'one-line', content: Buffer.from('["Ada","Zoë"]', 'latin1'), message: ['is not UTF-8 (line 1)'] },
  {
    name: 'damaged-header.csv',
    content: Buffer.from('id,\x93\x8c\x8b\n1,Tea\n', 'latin1'),
    options: { encoding: 'shift_jis' },
    message: ['invalid bytes in its header (line 1)', '--encoding', '--skip-lines 1 --columns'],
  },
  { name: 'utf16le.csv', content: UTF_16, message: ['is UTF-16LE', '--encoding utf-16le'] },
  { name: 'utf16be.csv', content: Buffer.from(UTF_16).swap16(), message: ['is UTF-16BE', '--encoding utf-16be'] },
  { name: 'as-utf16be.csv', content: UTF_16, options: { encoding: 'utf-16be' }, message: ['other byte order'] },
  {
    name: 'marked.csv',
    content: Buffer.from('\ufeffname\nRené\n'),
    options: { encoding: 'windows-1252' },
    message: ['is UTF-8', 'leave out --encoding'],
  },
  { name: 'as-latin1.csv', content: UTF_16, options: { encoding: 'latin1' }, message: ['--encoding utf-16le'] },
  {
    name: 'app.log.1.zst',
    content: zstdCompressSync('a line\n'),
    options: { resume: true },
    message: ['is compressed with zstd: unpack it into a file'],
  },
  { name: 'utf16le-nobom.csv', content: Buffer.from('id,name\n1,Ada\n', 'utf16le'), message: ['--encoding utf-16le'] },
  {
    name: 'export.csv.xz',
    content: Buffer.from('fd377a585a000004e6d6b446', 'hex'),
    message: ['xzcat ', 'export.csv.xz | walrus ingest - --format csv --topic export;'],
  },
  {
    name: 'orders.xlsx',
    content: fs.readFileSync(new URL('./files/orders.xlsx', import.meta.url)),
    message: ['is not text', 'spreadsheet', 'CSV'],
  },
  { name: 'json-keys.json', content: '{"id":1}\t{"kwh":2}\n{"id":2}\t{"kwh":3}\n', message: ['a key, a tab', '--key'] },
  { name: 'text-keys.ndjson', content: 'meter-1\t{"kwh":2}\nmeter-2\tnull\n', message: ['a key, a tab', 'jq -Rc'] },
  {
    name: 'app.sqlite',
    content: `SQLite format 3\0\x10${'\0\0\0\0\x01'.repeat(20)}`,
    message: ['is not text', 'database'],
  },
  {
    name: 'semicolon.csv',
    content: 'id;name\n1;Tea\n',
    options: { key: 'city' },
    message: ['no column "city"', 'id, name'],
  },
  {
    name: 'wrapped.json',
    content: '{"items":[1]}',
    options: { records: 'rows' },
    message: ['no list "rows"', 'items'],
  },
]

describe('ingest rejects an unreadable or ambiguous file with advice, and writes nothing:', () => {
  it.each(refused)('$name', async ({ name, content, options, message }) => {
    const directory = temporaryDirectory()
    const file = path.join(directory, name)
    fs.writeFileSync(file, content)
    const dir = path.join(directory, 'data')
    const error = await ingest({ files: [file], dir, ...options }).catch((cause) => cause)
    expect(error).toMatchObject({ code: 'INVALID_ARGUMENT', message: expect.stringContaining('nothing was written') })
    for (const words of message) expect(error.message).toContain(words)
    expect(fs.existsSync(dir)).toBe(false)
  })
})

it('layout detection on an open pipe either gives the same result as on a file or waits for more input', async () => {
  for (const { name, content, options = {} } of [...accepted, ...refused]) {
    if (options.encoding !== undefined) continue
    const hints = { name, path: name, topic: 't', ...options } as Parameters<typeof detectLayout>[1]
    const bytes = Buffer.from(content as Uint8Array)
    const decide = (isLast: boolean) =>
      Promise.try(detectLayout, { bytes, isEnd: isLast, isLast }, hints).catch(({ message }) => ({ text: message }))
    const whole = (await decide(true)) as { text: string }
    const first = await decide(false)
    expect(whole).toBeDefined()
    // The description can differ, because only the end of the input shows whether an object is the only value.
    if (first !== undefined) expect({ ...first, text: whole.text }, name).toEqual(whole)
  }
})

it('only the head of a file decides its encoding, even if it ends within a character', async () => {
  const directory = temporaryDirectory()
  const file = path.join(directory, 'far-behind.csv')
  const rows = 3000
  fs.writeFileSync(file, `id,name\n${`1,${'€'.repeat(32)}\n`.repeat(rows)}`)
  fs.appendFileSync(file, '2,Zoë\n', 'latin1')
  expect(await ingest({ files: [file], dir: path.join(directory, 'data'), durability: 'none' })).toMatchObject({
    records: rows,
    rejects: [{ line: rows + 2, reason: expect.stringContaining('--encoding') }],
  })
})

it('a pipe whose first line has a stray byte waits for its next line', () => {
  const hints = { name: '<stdin>', path: undefined, topic: 't' }
  const layoutOf = (text: string) =>
    detectLayout({ bytes: Buffer.from(text, 'latin1'), isEnd: false, isLast: false }, hints)
  expect(layoutOf('caf\xe9\n')).toBeUndefined()
  expect(layoutOf('caf\xe9\ntea\n')).toMatchObject({ format: 'lines' })
})

it('a line that is still being written is left to the next run', async () => {
  const directory = temporaryDirectory()
  const dir = path.join(directory, 'data')
  for (const name of ['app.ndjson', 'app.log']) {
    const file = path.join(directory, name)
    const run = (resume: boolean) =>
      ingest({ files: [file], topic: name, dir, partitions: 1, durability: 'none', resume })
    fs.writeFileSync(file, '{"n":1}\n{"n":2,"mess')
    expect(await run(false)).toMatchObject({ records: 1, rejected: 0 })
    fs.appendFileSync(file, 'age":"x"}\n{"n":3}\n')
    expect(await run(true)).toMatchObject({ records: 2, resumed: 1, verified: true })
    expect(await valuesOf(dir, name)).toEqual(['{"n":1}', '{"n":2,"message":"x"}', '{"n":3}'])
  }
})

it('a header of 100,000 columns is deduplicated in linear time', () => {
  const columns = Array.from({ length: 100_000 }, (_, n) => `c${n % 50_000}`)
  const bytes = Buffer.from(`${columns.join(',')}\n${columns.map(() => 'x').join(',')}\n`)
  const hints = { name: 'wide.csv', path: 'wide.csv', topic: 'wide' }
  const layout = detectLayout({ bytes, isEnd: true, isLast: true }, hints)
  expect(new Set(layout?.table?.columns).size).toBe(100_000)
})

it('the command detects the same layouts on standard input', async () => {
  const dir = path.join(temporaryDirectory(), 'data')
  const common = ['ingest', '-', '--format', 'csv', '--partitions', '1', '--durability', 'none', '--dir', dir]
  const { code, stderr } = await walrus([...common, '--columns', 'id, name'], '1;Tea\n2;Coffee\n')
  expect(stderr).toContain("<stdin> (csv, separated by ';', columns as named)")
  expect(code).toBe(0)
  expect(await valuesOf(dir, 'stdin')).toEqual(tea.map((row) => JSON.stringify(row)))
  const titled = await walrus([...common, '--topic', 'title', '--json'], 'Report\n\nid;name\n1;Tea\n2;Coffee\n')
  const note = expect.stringContaining('<stdin>: skipped lines 1 to 2 above the header ("Report")')
  expect(titled).toMatchObject({ code: 0, stderr: note })
  expect(JSON.parse(titled.stdout)).toMatchObject({ notes: [note] })
  expect(await valuesOf(dir, 'title')).toEqual(tea.map((row) => JSON.stringify(row)))
})
