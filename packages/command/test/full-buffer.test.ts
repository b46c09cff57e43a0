import fs from 'node:fs'
import path from 'node:path'
import { Walrus } from '@walrus-log/actors'
import { expect, it } from 'vitest'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { startWalrus, valuesOf, walrus, walrusIngest } from './support/walrus-command.js'

const LINES = Array.from({ length: 4000 }, (_, n) => JSON.stringify({ n, text: 'x'.repeat(200) }))

it.each([
  ['on the main thread', []],
  ['on threads, by key', ['--producers', '2', '--key', 'n']],
])('an ingest into a full buffer %s names the slowest group, ends at Ctrl-C, and can be resumed', async (_, flags) => {
  const directory = temporaryDirectory()
  const [file, dir] = [path.join(directory, 'rows.ndjson'), path.join(directory, 'data')]
  fs.writeFileSync(file, `${LINES.join('\n')}\n`)
  const log = await Walrus.open(dir)
  await (await log.topic('rows', { codec: 'json', partitions: 2, bufferBytes: 2 ** 18 })).createGroup('sink')
  await log.close()

  const options = [file, '--dir', dir, ...flags]
  const { child, waitForStderr, ended } = startWalrus(['ingest', '--json', ...options])
  await waitForStderr('the buffer is full; waiting for its slowest group, sink')
  child.kill('SIGINT')
  const { code, stdout } = await ended
  const { records, position } = JSON.parse(stdout)
  const stored = await valuesOf(dir, 'rows')
  expect([code, records]).toEqual([130, stored.length])
  expect(records).toBeLessThan(LINES.length)
  expect(new Set(LINES.slice(0, position.line)).isSubsetOf(new Set(stored))).toBe(true)

  expect(await walrus(['topic', 'alter', 'rows', '--buffer-bytes', `${2 ** 26}`, '--dir', dir])).toMatchObject({
    code: 0,
  })
  const { summary } = await walrusIngest(['--resume', ...options])
  expect(summary).toMatchObject({ resumed: records, records: LINES.length - records, verified: true })
  expect((await valuesOf(dir, 'rows')).sort()).toEqual(LINES.toSorted())
})
