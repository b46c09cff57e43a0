// test/sinks has the kills, outages and races.

import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { expect, onTestFinished, test } from 'vitest'
import { type BatchContext, type LogRecord, NonRetryableError, sqliteSink } from '#actors/index.js'
import { temporaryDirectory } from '../../../cluster/test/support/temporary.js'

const RECORDS = [{ value: 1 }, { value: 2 }] as LogRecord<number>[]

const moving = (from: string | null, to: string): BatchContext => ({
  attempt: 1,
  signal: new AbortController().signal,
  previous: new Map([[0, from]]),
  positions: new Map([[0, to]]),
})

function database(options = {}) {
  const db = new DatabaseSync(':memory:', options)
  onTestFinished(() => db.close())
  db.exec('CREATE TABLE numbers (value INTEGER UNIQUE ON CONFLICT ROLLBACK)')
  const write = (records: LogRecord<number>[]): void => {
    for (const { value } of records) db.prepare('INSERT INTO numbers VALUES (?)').run(value)
  }
  return { db, write, count: () => db.prepare('SELECT * FROM numbers').all().length }
}

const refusal = (field: string) => expect.objectContaining({ code: 'INVALID_ARGUMENT', field })

test.each([{}, { readBigInts: true }, { returnArrays: true }])(
  'sinks with different names keep their own positions, in a database opened with %o',
  (options) => {
    const { db, write, count } = database(options)
    const [one, other] = [sqliteSink(db, 'one', write), sqliteSink(db, 'other', () => expect.unreachable())]
    expect(one.positions()).toEqual([])
    one(RECORDS, moving(null, 'a'))
    one([], moving('a', 'b'))
    other([], moving(null, 'c'))
    expect(() => one([], moving('a', 'd'))).toThrow(expect.objectContaining({ code: 'CONSUMER_FENCED' }))
    expect([one.positions(), other.positions(), count()]).toEqual([['b'], ['c'], 2])
  },
)

test('a failed write stores nothing, and keeps its error if SQLite has rolled back by itself', () => {
  const { db, write, count } = database()
  const sink = sqliteSink(db, 'one', write)
  sink.positions()
  expect(() => sink([...RECORDS, ...RECORDS], moving(null, 'a'))).toThrow('UNIQUE constraint failed')
  expect([sink.positions(), count()]).toEqual([[], 0])
})

test('a transaction that the application has left open is neither joined nor rolled back', () => {
  const { db, write, count } = database()
  const sink = sqliteSink(db, 'one', write)
  sink.positions()
  db.exec('BEGIN')
  expect(() => sink(RECORDS, moving(null, 'a'))).toThrow('within a transaction')
  expect([db.isTransaction, count()]).toEqual([true, 0])
})

test('a sink stores nothing if it gets no positions, or if its function returns a promise', () => {
  const { db, write, count } = database()
  const context = { ...moving(null, 'a'), positions: new Map() }
  expect(() => sqliteSink(db, 'one', write)(RECORDS, context)).toThrow(refusal('positions'))
  const late = sqliteSink<number>(db, 'one', (records) => Promise.resolve(write(records)))
  late.positions()
  expect(() => late(RECORDS, moving(null, 'a'))).toThrow(refusal('write'))
  expect([sqliteSink(db, 'one', write).positions(), count()]).toEqual([[], 0])
  // That ends the sink.
  expect(late.positions).toThrow(NonRetryableError)
})

test('a lock of another connection is an outage, so the next call without records fails too', () => {
  const file = join(temporaryDirectory(), 'db')
  using db = new DatabaseSync(file)
  using other = new DatabaseSync(file)
  const sink = sqliteSink<number>(db, 'one', () => {})
  sink.positions()
  other.exec('BEGIN IMMEDIATE')
  expect(() => sink(RECORDS, moving(null, 'a'))).toThrow('locked')
  other.exec('COMMIT')
  expect(() => sink([], moving(null, 'a'))).toThrow('locked')
})

test('after a failure that no row can cause, the next call without records fails too', () => {
  const { db } = database()
  db.exec('CREATE TABLE texts (value CHECK (value <> 0))')
  const insert = db.prepare('INSERT INTO texts VALUES (?)')
  const sink = sqliteSink<number>(db, 'one', ([{ value }]) => void insert.run(value && 'x'.repeat(value)))
  sink.positions()
  db.exec('PRAGMA max_page_count = 1')
  expect(() => sink([{ value: 0 }] as never, moving(null, 'b'))).toThrow('CHECK')
  sink([], moving(null, 'a'))
  expect(() => sink([{ value: 100_000 }] as never, moving('a', 'b'))).toThrow('full')
  expect(() => sink([], moving('a', 'a'))).toThrow('full')
  sink([], moving('a', 'b'))
  expect(sink.positions()).toEqual(['b'])
})

test('bad arguments are refused at once', () => {
  const { db, write } = database()
  expect(() => sqliteSink('shop.db' as never, 'one', write)).toThrow(refusal('database'))
  expect(() => sqliteSink(db, write as never, write)).toThrow(refusal('name'))
  expect(() => sqliteSink(db, '', write)).toThrow(refusal('name'))
  expect(() => sqliteSink(db, 'one', undefined as never)).toThrow(refusal('write'))
  expect(() => sqliteSink(db, 'one', async () => {})).toThrow(refusal('write'))
})
