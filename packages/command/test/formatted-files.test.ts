import fs from 'node:fs'
import path from 'node:path'
import { Walrus } from '@walrus-log/actors'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { walrus } from './support/walrus-command.js'

const FORMATTERS: Record<string, (text: string) => string> = {
  tabs: (text) => `${JSON.stringify(JSON.parse(text), null, '\t')}\n`,
  'one line': (text) => JSON.stringify(JSON.parse(text)),
  'a byte order mark and CRLF': (text) => `\ufeff${text.replaceAll('\n', '\r\n')}`,
}

test.each(Object.keys(FORMATTERS))('a log whose JSON files were saved with %s is intact', async (name) => {
  const [dir, backup] = [temporaryDirectory(), temporaryDirectory()]
  const input = path.join(temporaryDirectory(), 'rows.ndjson')
  fs.writeFileSync(input, '{"n":1}\n')
  const ingest = ['ingest', input, '--resume', '--partitions', '1', '--dir', dir]
  await walrus(ingest)
  // The first record of the second opening writes the topic's history.
  fs.appendFileSync(input, '{"n":2}\n')
  await walrus(ingest)
  const settingsIn = (log: string): string => fs.readFileSync(path.join(log, 'default', 'rows', 'topic.json'), 'utf8')
  const written = settingsIn(dir)
  const files = fs.readdirSync(dir, { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('.json'))
  expect(files.map((file) => path.basename(file))).toEqual(
    expect.arrayContaining(['topic.json', 'producers.json', 'history.json', 'ingest.json']),
  )
  for (const file of files.map((each) => path.join(dir, each)))
    fs.writeFileSync(file, FORMATTERS[name](fs.readFileSync(file, 'utf8')))

  expect(await walrus(['verify', '--dir', dir])).toMatchObject({ code: 0 })
  expect(await walrus(['backup', backup, '--dir', dir])).toMatchObject({ code: 0 })
  // Earlier releases accept only the original layout.
  expect(settingsIn(backup)).toBe(written)
  const events: unknown[] = []
  const log = await Walrus.open(dir, { writers: 'inline', onEvent: (event) => void events.push(event) })
  await log.topic('rows')
  await log.close()
  expect(events).toEqual([])
  expect(await walrus(ingest)).toMatchObject({ code: 0 })
  expect((await walrus(['read', 'rows', '--values', '--dir', dir])).stdout).toBe('{"n":1}\n{"n":2}\n')
})
