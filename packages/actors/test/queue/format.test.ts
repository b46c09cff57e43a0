// Pins the bytes of "Queues" in docs/internals/format.md. A change needs a new version of the entry.

import { batchProducerId, decodeRecords, Region } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { JOB_STATES } from '#actors/log/queue/protocol/messages.js'
import {
  DELAYED,
  DONE,
  FAILED,
  JobTable,
  NOTE_AT,
  RECORD_AT,
  RUNNING,
  TRIES,
} from '#actors/log/queue/service/job-table.js'
import { decodeEntry, type Entry, encodeEntry, idOf, newJobOf } from '#actors/log/queue/service/queue-format.js'
import { partsOf } from './memory-log.js'

const hex = (bytes: Uint8Array | null): string | null => bytes && Buffer.from(bytes).toString('hex')
const TIME_MS = Date.UTC(2030, 0)

const ROW = [
  '0000000000001c40', // number 7
  '0000000000002240', // record at 9
  '0000000000002440', // note at 10
  '0000405bac8d7b42', // time
  'ca978112ca1bbdcafac231b3', // the SHA-256 of "a" begins so
  '1c000000', // record bytes
  '05000000', // note bytes
  '01000000', // tenant
  '03000000', // tries
  '0102fdff', // delayed, 2 crashes, priority -3
].join('')

const ENTRY = [
  '9601', // version 1
  '980c03cd01900504cb427b8dac5b400000', // seen, cleanedTo, logBytes, replayFrom, jobs, startedMs
  'de0002ab636f6e63757272656e637902a86973506175736564c3', // settings
  '93151617', // offer
  `92c440${ROW}919201a461636d65`, // part
  '939604020001cb427b8dac5b40000094151614c2', // three rows: one with a lease,
  '9706030100cb427b8dac5b400000c0c4023432', // one with a result,
  '9802040200cb427b8dac5b400000c092a26e6fc0', // and one with an error
  '94a162cb427b8dac5b400000c0c4027b7d', // and a copy
  '9101910b', // removed, duplicates
].join('')

const entry: Entry = {
  seen: 12,
  cleanedTo: 3,
  logBytes: 400,
  replayFrom: 5,
  jobs: 4,
  startedMs: TIME_MS,
  settings: { concurrency: 2, isPaused: true },
  offer: [21, 22, 23],
  part: [Buffer.from(ROW, 'hex'), [[1, 'acme']]],
  rows: [
    [4, RUNNING, 0, 1, TIME_MS, [21, 22, 20, false]],
    [6, DONE, 1, 0, TIME_MS, null, Buffer.from('42')],
    [2, FAILED, 2, 0, TIME_MS, null, ['no', null], ['b', TIME_MS, null, Buffer.from('{}')]],
  ],
  removed: [1],
  duplicates: [11],
}

test("a checkpoint's row has the specified bytes", () => {
  const table = new JobTable()
  const headers = { 'walrus-queue': { tenant: 'acme', priority: -3 } }
  const slot = table.add(newJobOf(7, ['a', 0, null, Buffer.from('123')], headers))
  table.setState(slot, DELAYED, 2, TIME_MS)
  table.setDouble(slot, RECORD_AT, 9)
  table.setDouble(slot, NOTE_AT, 10)
  table.setNote(slot, 5, false)
  table.setInt(slot, TRIES, 3)
  const [rows, tenants] = table.dump(0)
  expect([hex(rows), tenants]).toEqual([ROW, [[1, 'acme']]])
  expect(JOB_STATES).toEqual(['waiting', 'delayed', 'running', 'done', 'failed', 'cancelled'])
})

test('an entry has the specified bytes, and is read back from them', () => {
  const batch = encodeEntry(entry, TIME_MS)
  const region = Region.allocate(batch.length)
  region.put(0, batch)
  expect(batchProducerId(region, 0)).toBe(2 ** 52 - 1)
  expect(decodeRecords(region, 0).map(({ key, headers, value }) => [hex(key), hex(headers), value])).toEqual([
    [ENTRY, `de0001ae${hex(Buffer.from('walrus-control'))}c3`, null],
  ])
  expect(decodeEntry(Buffer.from(ENTRY, 'hex'), 0)).toEqual(entry)
})

test('hooks, durations, schedules and superseded jobs extend an entry at the ends of its arrays', () => {
  const table = new JobTable()
  const headers = { 'walrus-job': 's', 'walrus-due': 5, 'walrus-queue': { overlap: 'skip' } }
  const slot = table.add(newJobOf(7, ['s@5', 0, null, null], headers))
  table.setState(slot, RUNNING, 0, TIME_MS)
  table.setState(slot, FAILED, 0, TIME_MS + 1)
  const [, , durations, schedules] = table.dump(0)
  expect([hex(durations!), schedules]).toEqual(['00000040', [[7, 's']]])
  const rows: Entry['rows'] = [
    [4, RUNNING, 0, 0, 1, [21, 22, 20, false, 0, false, true]],
    [2, FAILED, 1, 0x11, 1, null, ['no', null], ['b', 1, null, null], 5],
  ]
  const extended = { ...entry, settings: {}, hooks: 2, part: null, rows, removed: [], duplicates: [] }
  const bytes = [
    '9601990c03cd01900504cb427b8dac5b400000de00009315161702c0', // the head ends with the hooks
    '9296040200000197151614c200c2c3', // a superseded job
    '990204011101c092a26e6fc094a16201c0c005', // a hidden one, with its duration after its copy
    '9090',
  ].join('')
  expect(hex(partsOf(encodeEntry(extended, TIME_MS)).key)).toBe(bytes)
  expect(decodeEntry(Buffer.from(bytes, 'hex'), 0)).toEqual(extended)
})

test('an entry of a later version is refused', () => {
  const later = Buffer.from(ENTRY.replace(/^9601/, '9602'), 'hex')
  expect(() => decodeEntry(later, 0)).toThrow(/FORMAT_VERSION/)
})

test("a job's id follows from its record", () => {
  const occurrence = { 'walrus-job': 'nightly', 'walrus-due': 5 }
  expect([
    idOf(7, Buffer.from('a'), {}),
    idOf(7, null, {}),
    idOf(7, Buffer.alloc(0), {}),
    idOf(7, Buffer.of(0xff), {}),
    idOf(7, Buffer.from('a'), occurrence),
    idOf(7, Buffer.from('a'), { ...occurrence, 'walrus-redriven': {} }),
  ]).toEqual(['a', '#7', '#7', '0xff', 'nightly@5', 'a'])
})
