import fs from 'node:fs'
import path from 'node:path'
import { expect, test } from 'vitest'
import { type BackupOptions, backupLog } from '#core/backup/backup-log.js'
import { requireWholeBackup } from '#core/backup/whole-backup.js'
import { Region } from '#core/format/region.js'
import { encodeWatermark, encodeWatermarkKey, WATERMARK_BYTES } from '#core/format/watermarks-file.js'
import { removeTrimmed } from '#core/log/retention/trim.js'
import { writeState } from '#core/log/state-file.js'
import { TopicStore } from '#core/log/topics/topic-store.js'
import { WatermarkPlaces } from '#core/log/watermarks/watermark-places.js'
import { openWatermarks } from '#core/log/watermarks/watermarks.js'
import type { FileSystem } from '#core/storage/file-system.js'
import { appendKeyed, compact, readKeyed } from '../support/keyed.js'
import { openPartition } from '../support/partition.js'
import { temporaryDirectory } from '../support/temporary.js'
import { UnsyncedFileSystem } from '../support/unsynced-file-system.js'

const disk = new UnsyncedFileSystem()
const SMALL = { segmentEntries: 2 }
const KEYS = 3

/** Creates a log and its writer. Each step appends three records: an event, a state that makes the event trimmable, and a receipt. */
function service() {
  const root = temporaryDirectory()
  const [directory, target] = ['log', 'copy'].map((name) => path.join(root, name))
  for (const place of [directory, target]) fs.mkdirSync(place)
  const places = new WatermarkPlaces(directory, 1, openWatermarks(disk, directory, { opening: 1, pid: 1, openedMs: 1 }))
  function topic(name: string) {
    new TopicStore(disk, directory).open(name, name === 'states' ? { cleanup: 'compact' } : {}, { durability: 'os' }, 1)
    const log = openPartition(path.join(directory, name, '0'), SMALL)
    const { file, at, key } = places.take(name, 1, 0)
    const append = (n: number): void => {
      appendKeyed(log, [{ key: `k${n % KEYS}`, value: `${n}` }])
      const entry = Region.allocate(WATERMARK_BYTES)
      encodeWatermarkKey(entry, key)
      const end = { offset: log.offsetNext, baseOffset: log.openBaseOffset, position: log.positionWritten }
      encodeWatermark(entry, { ...end, offsetFirst: 0, leaseEpoch: log.leaseEpoch, opening: 1, isSynced: false })
      const watermarks = disk.open(file, 'write')
      watermarks.write(entry.u8, 0, WATERMARK_BYTES, at)
      watermarks.close()
    }
    return { log, append }
  }
  const [events, states, receipts] = ['events', 'states', 'receipts'].map(topic)
  function work(steps: number, offsetFirst?: number): void {
    for (let step = 0; step < steps; step++) {
      const n = events.log.offsetNext
      for (const { append } of [events, states, receipts]) append(n)
    }
    writeState(disk, events.log.directory, { offsetFirst: offsetFirst ?? events.log.offsetNext - 1 })
    removeTrimmed(disk, events.log.directory, events.log.openBaseOffset)
    compact(states.log.directory, states.log)
  }
  const close = (): void => [events, states, receipts].forEach(({ log }) => void log.close())
  return { directory, target, work, close }
}

function requireCut(target: string, what: string): void {
  const [events, states, receipts] = ['events', 'states', 'receipts'].map((name) => {
    const log = openPartition(path.join(target, name, '0'), SMALL)
    log.close()
    return { next: log.offsetNext, records: readKeyed(log.directory, log.offsetFirst, log.offsetNext) }
  })
  const steps = receipts.next
  expect([events.next, states.next], what).toEqual([steps, steps])
  expect(events.records.at(-1)?.value, what).toBe(`${steps - 1}`)
  const latest = new Map(states.records.map(({ key, value }) => [key, Number(value)]))
  expect(new Set(latest.values()), what).toEqual(new Set([steps - 3, steps - 2, steps - 1]))
}

function backUp(options: Pick<BackupOptions, 'fs' | 'directory' | 'target' | 'filesMax'>): void {
  for (const _ of backupLog({ ...options, verify: true, nowMs: 1 }));
}

test.each([256, 0])(
  'a backup is consistent even if the log changes just before any file is opened (up to %i files held open)',
  (filesMax) => {
    for (let call = 0, isOver = false; !isOver; call += 1 + Math.floor(call / 6)) {
      const { directory, target, work, close } = service()
      work(5)
      let calls = 0
      const busy: FileSystem = Object.assign(new UnsyncedFileSystem(), {
        open(...args: Parameters<FileSystem['open']>) {
          if (calls++ === call) work(7)
          return disk.open(...args)
        },
      })
      backUp({ fs: busy, directory, target, filesMax })
      close()
      requireCut(target, `at call ${call}`)
      requireWholeBackup(disk, target)
      isOver = calls <= call
    }
  },
)

test('a backup pins fewer files if the process has few descriptors left, and is still consistent', () => {
  const { directory, target, work, close } = service()
  work(60)
  let open = 0
  const scarce: FileSystem = Object.assign(new UnsyncedFileSystem(), {
    open(...args: Parameters<FileSystem['open']>) {
      if (open === 12) throw Object.assign(new Error('too many open files'), { code: 'EMFILE' })
      const file = disk.open(...args)
      const closeFile = file.close.bind(file)
      open++
      return Object.assign(file, {
        close() {
          open--
          closeFile()
        },
      })
    },
  })
  let steps = 0
  for (const _ of backupLog({ fs: scarce, directory, target, verify: true, nowMs: 1 })) if (steps++ === 3) work(7)
  close()
  expect(open).toBe(0)
  requireCut(target, 'the backup')
  requireWholeBackup(disk, target)
})

test('a backup takes another cut if a trim removes the next segment to copy again and again', () => {
  const { directory, target, work, close } = service()
  work(120, 0)
  let trims = 0
  const busy: FileSystem = Object.assign(new UnsyncedFileSystem(), {
    makeDirectory(folder: string) {
      if (folder.endsWith(path.join('events', '0', '.copying')) && trims++ < 40) work(0, 2 * trims)
      disk.makeDirectory(folder)
    },
  })
  backUp({ fs: busy, directory, target, filesMax: 0 })
  close()
  expect(trims).toBeGreaterThan(40)
  requireCut(target, 'the backup')
})

test('a backup completes even if the log is trimmed and compacted after every step', () => {
  const { directory, target, work, close } = service()
  work(5)
  for (const _ of backupLog({ fs: disk, directory, target, verify: false, nowMs: 1 })) work(4)
  close()
  requireCut(target, 'the backup')
})

test('an interrupted backup is marked as inconsistent until the next run completes', () => {
  const { directory, target, work, close } = service()
  work(5)
  close()
  for (const _ of backupLog({ fs: disk, directory, target, verify: false, nowMs: 1 })) break
  expect(() => requireWholeBackup(disk, target)).toThrow('is not one consistent cut')
  backUp({ fs: disk, directory, target })
  requireWholeBackup(disk, target)
})

test('a backup of an interrupted backup is also marked as inconsistent', () => {
  const { directory, target, work, close } = service()
  work(5)
  close()
  for (const _ of backupLog({ fs: disk, directory, target, verify: false, nowMs: 1 })) break
  const second = temporaryDirectory()
  backUp({ fs: disk, directory: target, target: second })
  expect(() => requireWholeBackup(disk, second)).toThrow('is not one consistent cut')
})
