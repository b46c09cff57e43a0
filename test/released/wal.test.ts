import { spawnSync } from 'node:child_process'
import path from 'node:path'
import { expect, test } from 'vitest'
import { cursorsInWal } from '../../packages/actors/test/log/cursors-in-wal.js'
import { walrus } from '../../packages/command/test/support/walrus-command.js'
import { temporaryDirectory } from '../../packages/core/test/support/temporary.js'
import { BlockingFileSystem, WalFixture } from '../../packages/core/test/support/wal-fixture.js'
import { openLog } from '../support/bundled.js'

// Checks that the last release can open a log that has used the write-ahead log. See upgrade.test.ts for how that release is built.

const EARLIER = process.env['WALRUS_EARLIER_BUILD']

const APPEND = `
  const [build, dir, recovery] = process.argv.slice(1)
  const { Walrus } = await import(require('node:url').pathToFileURL(build + '/dist/index.js'))
  const walrus = await Walrus.open(dir, { recovery })
  const append = async () => 'offset ' + (await (await walrus.topic('t0')).producer().append('new')).offset
  console.log(await append().catch((error) => error.code ?? error))
  await walrus.close()`

/** Appends a record with the last release, and returns its offset or the error code. */
function appendWithRelease(dir: string, recovery = 'strict'): string {
  const program = `(async () => {${APPEND}})()`
  const { stdout, stderr } = spawnSync(process.execPath, ['-e', program, EARLIER!, dir, recovery], { encoding: 'utf8' })
  return (stdout + stderr).trim()
}

const filled = (dir: string) => new WalFixture(new BlockingFileSystem(), path.join(dir, 'default')).fill()

test.runIf(EARLIER !== undefined).each(['strict', 'truncate', 'skip'])(
  'the last release replays the write-ahead log after a crash of this build, in the recovery mode %s',
  async (recovery) => {
    const dir = temporaryDirectory()
    filled(dir).abandon()
    expect(appendWithRelease(dir, recovery)).toBe('offset 4')
    expect(await walrus(['verify', '--dir', dir])).toMatchObject({ code: 0 })
  },
)

test.runIf(EARLIER !== undefined)('the last release replays commits that are only in the write-ahead log', async () => {
  const log = await cursorsInWal(1)
  await log.loseLastCommit()
  const dir = log.crashed()
  expect(appendWithRelease(dir)).toMatch(/^offset /)
  const topic = await (await openLog(dir, { readOnly: true })).topic('t0')
  expect(await topic.groups()).toMatchObject([{ lag: 2 }])
  expect(await walrus(['verify', '--dir', dir])).toMatchObject({ code: 0 })
})

test.runIf(EARLIER !== undefined)('the last release opens a log that was closed cleanly', () => {
  const dir = temporaryDirectory()
  const { wal, partitions } = filled(dir)
  expect(wal.tickets).toBe(3)
  for (const partition of partitions) partition.close()
  wal.close()
  expect(appendWithRelease(dir)).toBe('offset 4')
})
