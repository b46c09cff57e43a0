import fs from 'node:fs'
import path from 'node:path'
import { MessageChannel } from 'node:worker_threads'
import { NodeFileSystem as BackupFileSystem } from '@walrus-log/core'
import { expect, onTestFinished, test, vi } from 'vitest'
import { openingCalls } from '#actors/log/common/opening-calls.js'
import { backup } from '#actors/log/pool/backup-task.js'
import { TopicStore } from '../../../core/dist/log/topics/topic-store.js'
import type { FileSystem } from '../../../core/dist/storage/file-system.js'
import { NodeFileSystem } from '../../../core/dist/storage/node-file-system.js'
import { verifyLog } from '../../../core/dist/verify/verify-log.js'
import { copyUnsynced } from '../../../core/test/support/copy-unsynced.js'
import { appendSynced, openPartition, readValues } from '../../../core/test/support/partition.js'
import { randomOf } from '../../../core/test/support/random.js'
import { SimulatedDisk } from '../../../core/test/support/simulated-disk.js'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'

const VALUES = ['a', 'b', 'c', 'd', 'e']

function fill(disk: FileSystem, directory: string): void {
  new TopicStore(disk, directory).open('orders', {}, { durability: 'disk' }, 1)
  const log = openPartition(path.join(directory, 'orders', '0'), { fs: disk, segmentEntries: 2 })
  for (const value of VALUES) appendSynced(log, value)
  log.close()
}

const prepare = (disk: FileSystem, directory: string): unknown =>
  openingCalls(disk, directory).prepare({ opening: 1, pid: 1, openedMs: 1 })

test.each([
  ['opened for writing', prepare],
  [
    'repaired',
    (disk: FileSystem, directory: string) => [...verifyLog({ fs: disk, directory, repair: 'skip', nowMs: 1 })],
  ],
])('a restored backup survives a power failure once it has been %s', (_, takeOver) => {
  for (let seed = 1; seed <= 20; seed++) {
    const disk = new SimulatedDisk()
    for (const directory of ['/copy/default', '/disk']) disk.makeDirectory(directory)
    fill(disk, '/copy/default')
    copyUnsynced(disk, '/copy', '/disk/data')
    takeOver(disk, '/disk/data/default')
    disk.losePower(randomOf(seed))
    expect(new TopicStore(disk, '/disk/data/default').get('orders').createdMs).toBe(1)
    const log = openPartition('/disk/data/default/orders/0', { fs: disk })
    expect(readValues('/disk/data/default/orders/0', log, disk)).toEqual(VALUES)
  }
})

test("a copy of a log's directory is synced once, and an ordinary restart syncs no segment", () => {
  const disk = new NodeFileSystem()
  const open = disk.open.bind(disk)
  function syncedSegments(directory: string): number {
    let count = 0
    disk.open = (name, mode) => Object.assign(open(name, mode), { sync: () => void (name.endsWith('.log') && count++) })
    prepare(disk, directory)
    return count
  }
  const [original, copied] = [temporaryDirectory(), temporaryDirectory()]
  prepare(disk, original)
  fill(disk, original)
  expect(syncedSegments(original)).toBe(0)
  fs.cpSync(original, copied, { recursive: true, preserveTimestamps: true })
  expect(syncedSegments(copied)).toBe(3)
  expect(syncedSegments(copied)).toBe(0)
  fs.renameSync(original, path.join(copied, 'moved'))
  expect(syncedSegments(path.join(copied, 'moved'))).toBe(0)
})

test('a backup into the copy of an earlier backup syncs the segments that it keeps', async () => {
  const [directory, earlier, target] = [temporaryDirectory(), temporaryDirectory(), temporaryDirectory()]
  prepare(new NodeFileSystem(), directory)
  fill(new NodeFileSystem(), directory)
  const backUpTo = (target: string) =>
    backup({
      ...{ directory, target, verify: false, partial: false },
      ...{ fileSystem: undefined, task: undefined },
      progress: new MessageChannel().port1,
      stop: new SharedArrayBuffer(4),
    })
  await backUpTo(earlier)
  fs.cpSync(earlier, target, { recursive: true })
  const synced: string[] = []
  const { open } = BackupFileSystem.prototype
  onTestFinished(() => void vi.restoreAllMocks())
  vi.spyOn(BackupFileSystem.prototype, 'open').mockImplementation(function (this: BackupFileSystem, name, mode) {
    return Object.assign(open.call(this, name, mode), { sync: () => void synced.push(name) })
  })
  expect(await backUpTo(target)).toMatchObject({ report: { copied: 0, kept: 3 } })
  expect(synced.filter((name) => name.startsWith(target) && name.endsWith('.log'))).toHaveLength(3)
})
