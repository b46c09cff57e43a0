import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import pino from 'pino'
import { expect, onTestFinished, test } from 'vitest'
import { Walrus } from 'walrus-log'
import { copied, outputOf } from '../support/copied.js'
import walrusTransport from './walrus-transport.js'

test('every line that the application logs with pino is stored', async () => {
  const stdout = await outputOf(import.meta.url)
  expect(stdout).toMatch(/^20,002 lines are in the log, ([\d,]+) of them warnings/)
  expect(stdout).toMatch(/the slowest: \/basket\/\d+ took 250 ms/)
})

test.each([
  ['an error', "throw new Error('out of stock')", 'out of stock'],
  ['SIGTERM', "process.kill(process.pid, 'SIGTERM'); await once(stopping.signal, 'abort')", 'closed'],
])('the last lines before %s are stored', async (_, ending, last) => {
  const copy = copied(import.meta.url)
  const [main, directory] = ['main.js', 'log'].map((name) => path.join(copy, name))
  const served = "else logger.info(line, 'served')"
  const edited = `${served}\nif (request === 299) { const alive = setTimeout(() => {}, 60_000); try { ${ending} } finally { clearTimeout(alive) } }`
  await writeFile(main, (await readFile(main, 'utf8')).replace(served, edited))
  spawnSync(process.execPath, [main, directory])
  await using walrus = await Walrus.open(directory, { readOnly: true })
  const messages: string[] = []
  for await (const batch of (await walrus.topic<{ msg: string }>('application-log')).read())
    for (const { value } of batch) messages.push(value!.msg)
  expect([messages.length, messages.at(-1)]).toEqual([302, last])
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
