import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import pino from 'pino'
import { expect, onTestFinished, test } from 'vitest'
import { Walrus } from 'walrus-log'
import { outputOf } from '../support/copied.js'
import walrusTransport from './walrus-transport.js'

test('every line that the application logs with pino is stored', async () => {
  const stdout = await outputOf(import.meta.url)
  expect(stdout).toMatch(/^20,002 lines are in the log, ([\d,]+) of them warnings/)
  expect(stdout).toMatch(/the slowest: \/basket\/\d+ took 250 ms/)
})

test("a record's timestamp is the time of its line, in each of pino's time formats", async () => {
  const directory = await mkdtemp(path.join(tmpdir(), 'pino-'))
  onTestFinished(() => rm(directory, { recursive: true, force: true }))
  await using walrus = await Walrus.open(directory)
  const lines = await walrus.topic<{ time?: number | string }>('lines', { codec: 'json' })
  const transport = await walrusTransport({ log: walrus.handle(), topic: 'lines' })
  for (const timestamp of [pino.stdTimeFunctions.epochTime, pino.stdTimeFunctions.isoTime, false]) {
    pino({ timestamp }, transport).info('served')
  }
  transport.end()
  await once(transport, 'close')
  const records = await lines.consumer('test').read()
  expect(records.map(({ value }) => typeof value?.time)).toEqual(['number', 'string', 'undefined'])
  for (const { value, timestamp } of records.slice(0, 2)) expect(timestamp).toBe(new Date(value!.time!).getTime())
})
