import fs from 'node:fs'
import path from 'node:path'
import { expect, it } from 'vitest'
import { temporaryDirectory } from '../../core/test/support/temporary.js'
import { BlockingFileSystem, WalFixture } from '../../core/test/support/wal-fixture.js'
import { valuesOf, walrus } from './support/walrus-command.js'

it('no command reports a log as complete while some records exist only in its write-ahead log', async () => {
  const dir = temporaryDirectory()
  const fixture = new WalFixture(new BlockingFileSystem(), path.join(dir, 'default')).fill()
  fixture.abandon()
  const [{ directory, ends, values }] = fixture.partitions
  const segment = path.join(directory, '00000000000000000000.log')
  // Simulates a power loss after which the segment has only its first record.
  fs.truncateSync(segment, ends[0].position)
  for (const command of [['dump', segment], ...['verify', 'stats'].map((name) => [name, '--dir', dir])]) {
    const { code, stdout, stderr } = await walrus(command)
    expect([command[0], code, stdout + stderr]).toEqual([
      command[0],
      1,
      expect.stringContaining('only in the write-ahead log'),
    ])
  }
  expect(await walrus(['verify', '--dir', dir, '--repair', 'skip'])).toMatchObject({ code: 0 })
  expect(await valuesOf(dir, 't0')).toEqual(values)
})

it('dump does not report an intact write-ahead log as damaged', async () => {
  const fixture = new WalFixture(new BlockingFileSystem(), path.join(temporaryDirectory(), 'default')).fill()
  fixture.abandon()
  const refusal = { code: 2, stdout: '', stderr: expect.stringContaining('is a write-ahead log') }
  expect(await walrus(['dump', fixture.files[0]])).toMatchObject(refusal)
})
