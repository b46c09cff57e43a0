import { expect, test } from 'vitest'
import { chooseCuts, type Entry } from './journal.js'
import { spansOf } from './work.js'

const SEGMENT = `/data/t/0/${'0'.repeat(20)}`

/** Each line is `flush`, or the words of a mark. */
const journalOf = (...lines: string[]): Entry[] =>
  lines.map((line) => {
    const [kind, ...rest] = line.split(' ')
    return kind === 'flush' ? { type: 'flush', disk: 0 } : { type: 'mark', mark: [kind, ...rest] }
  })

test('compressions, compactions and checkpoints are told apart by their files', () => {
  const entries = journalOf(
    ...[`created ${SEGMENT}.log.tmp`, `renamed ${SEGMENT}.log.tmp`],
    ...[`created ${SEGMENT}.log.tmp`, `created ${SEGMENT}.next-index.tmp`, `renamed ${SEGMENT}.next-index.tmp`],
    ...[`renamed ${SEGMENT}.log.tmp`, `renamed ${SEGMENT}.next-index`],
    ...['created /data/.wal/0-1', 'created /data/.wal/1-1', 'created /data/.wal/0-2', 'removed /data/.wal/0-1'],
  )
  expect(spansOf(entries)).toEqual([
    { work: 'compression', from: 0, to: 1 },
    { work: 'compaction', from: 2, to: 6 },
    { work: 'checkpoint', from: 9, to: 10 },
  ])
})

test("a queue's trim has the flushes around the removal of a segment", () => {
  const flushes = Array<string>(10).fill('flush')
  const entries = journalOf(...flushes, `removed ${SEGMENT.replace('/t/', '/queue/')}.log`, ...flushes)
  expect(spansOf(entries)).toEqual([{ work: 'trim', from: 3, to: 17 }])
})

test('abandoned work, and the replay after a kill, are no evidence', () => {
  const entries = journalOf(
    ...[`created ${SEGMENT}.log.tmp`, `removed ${SEGMENT}.log.tmp`],
    ...['created /data/.wal/0-1', 'created /data/.wal/0-2', 'killed', 'removed /data/.wal/0-1'],
  )
  expect(spansOf(entries)).toEqual([])
})

test('a cut falls into each kind of work that has a flush', () => {
  const entries = journalOf(
    'flush',
    `created ${SEGMENT}.log.tmp`,
    'flush',
    `renamed ${SEGMENT}.log.tmp`,
    'flush',
    'end',
  )
  expect(chooseCuts(entries, spansOf(entries), 1)).toEqual([2])
})
