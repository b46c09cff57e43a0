import fs from 'node:fs'
import path from 'node:path'
import { describe, expect, test } from 'vitest'
import { Walrus } from '#actors/index.js'
import { BlockingFileSystem, WalFixture } from '../../../core/test/support/wal-fixture.js'
import { expectRefusal, openLog, readValues, temporaryDirectory } from './fixture.js'

const open = (root: string, recovery: 'strict' | 'skip' = 'strict') => openLog(root, { writers: 'inline', recovery })

/** Creates a log whose topic `t0` has `values`. With `hasWal`, a simulated power failure leaves the last three only in the write-ahead log. */
async function logWith(hasWal: boolean): Promise<{ root: string; log: string; values: string[] }> {
  const root = temporaryDirectory()
  const log = path.join(root, 'default')
  const walrus = await open(root)
  if (!hasWal) await (await walrus.topic('t0', { codec: 'utf8' })).producer().append('a')
  await walrus.close()
  if (!hasWal) return { root, log, values: ['a'] }
  const fixture = new WalFixture(new BlockingFileSystem(), log).fill()
  fixture.abandon()
  const [{ directory, ends, values }] = fixture.partitions
  fs.truncateSync(path.join(directory, `${'0'.repeat(20)}.log`), ends[0].position)
  return { root, log, values }
}

function filesOf(directory: string): Record<string, string> {
  const names = (fs.readdirSync(directory, { recursive: true }) as string[]).filter((name) => name !== 'LOCK')
  const textOf = (file: string): string => (fs.statSync(file).isFile() ? fs.readFileSync(file, 'base64') : '')
  return Object.fromEntries(names.map((name) => [name, textOf(path.join(directory, name))]))
}

async function valuesOf(root: string, topic = 't0'): Promise<unknown[]> {
  await using walrus = await open(root)
  return await readValues(await walrus.topic(topic))
}

/** Moves a directory away, and returns a function that moves it back. */
function moveAway(target: string, leavesMountPoint: boolean): () => void {
  const away = path.join(temporaryDirectory(), 'away')
  fs.renameSync(target, away)
  if (leavesMountPoint) fs.mkdirSync(path.join(target, 'lost+found'), { recursive: true })
  return () => {
    fs.rmSync(target, { recursive: true, force: true })
    fs.renameSync(away, target)
  }
}

describe.each([true, false])('a log with a missing directory (write-ahead log: %s)', (hasWal) => {
  test.each([
    ['t0', true],
    ['t0', false],
    ['t0/0', true],
    ['t0/0', false],
  ])(
    'is refused and left unchanged if %s is missing (empty mount point: %s), and opens intact once the directory is back',
    async (folder, isMount) => {
      const { root, log, values } = await logWith(hasWal)
      const putBack = moveAway(path.join(log, folder), isMount)
      const before = filesOf(log)
      await expectRefusal(Walrus.open(root, { recovery: 'skip' }), 'SEGMENT_CORRUPT', {
        file: path.join(log, 't0', '0'),
      })
      expect(filesOf(log)).toEqual(before)
      putBack()
      expect(await valuesOf(root)).toEqual(values)
    },
  )

  test('does not report a topic as missing if it was only renamed', async () => {
    const { root, log, values } = await logWith(hasWal)
    fs.renameSync(path.join(log, 't0'), path.join(log, 'renamed'))
    for (let opening = 0; opening < 2; opening++) expect(await valuesOf(root, 'renamed')).toEqual(values)
  })

  test('opens without the lost topic once the file named in the error is removed', async () => {
    const { root, log } = await logWith(hasWal)
    moveAway(path.join(log, 't0'), true)
    const entry = path.join(log, '.partitions', 't0.0')
    await expect(Walrus.open(root)).rejects.toThrow(`remove ${entry}`)
    fs.rmSync(entry)
    expect(await valuesOf(root)).toEqual([])
  })
})

test('no record is lost if the write-ahead log is mounted late', async () => {
  const { root, log, values } = await logWith(true)
  const putBack = moveAway(path.join(log, '.wal'), true)
  await expectRefusal(valuesOf(root), 'SEGMENT_CORRUPT')
  putBack()
  expect(await valuesOf(root)).toEqual(values)
})

test('a deleted topic is not reported as missing', async () => {
  const { root } = await logWith(true)
  const walrus = await open(root)
  await walrus.deleteTopic('t0')
  await walrus.close()
  expect((await (await open(root)).topics()).map(({ name }) => name)).toEqual(['t1', 't2'])
})

test('a topic deleted by an earlier release is not reported as missing', async () => {
  const { root, log } = await logWith(true)
  // Simulate an earlier release, which leaves no `.opening-` marker when it opens the log.
  for (const name of fs.readdirSync(path.join(log, '.partitions')))
    if (name.startsWith('.opening-')) fs.rmSync(path.join(log, '.partitions', name))
  fs.rmSync(path.join(log, 't0'), { recursive: true })
  for (let opening = 0; opening < 2; opening++) expect(await valuesOf(root, 't1')).toHaveLength(4)
})

test('a backup fails if a topic is missing', async () => {
  const { root, log } = await logWith(false)
  moveAway(path.join(log, 't0'), true)
  const walrus = await openLog(root, { readOnly: true })
  await expectRefusal(walrus.backup(temporaryDirectory()), 'SEGMENT_CORRUPT')
})

test('the entries that a NAS or macOS adds to every folder are ignored', async () => {
  const directory = temporaryDirectory()
  const before = await openLog(directory, { writers: 'inline' })
  await (await before.topic<string>('t', { codec: 'utf8' })).producer().append('kept')
  await before.close()
  for (const name of fs.readdirSync(directory, { recursive: true }) as string[]) {
    const folder = path.join(directory, name)
    if (!fs.statSync(folder).isDirectory()) continue
    fs.mkdirSync(path.join(folder, '@eaDir'))
    fs.writeFileSync(path.join(folder, '._00000000000000000000.log'), 'attributes')
  }
  const walrus = await openLog(directory, { writers: 'inline' })
  expect(await readValues(await walrus.topic<string>('t'))).toEqual(['kept'])
})
