import path from 'node:path'
import { expect, test } from 'vitest'
import { backupLog } from '#core/backup/backup-log.js'
import { finishStagedBackup } from '#core/backup/staged-backup.js'
import { requireWholeBackup } from '#core/backup/whole-backup.js'
import { writeState } from '#core/log/state-file.js'
import { TopicStore } from '#core/log/topics/topic-store.js'
import { publishFile } from '#core/storage/publish-file.js'
import { appendSynced, openPartition, readValues } from '../support/partition.js'
import { randomOf } from '../support/random.js'
import { SimulatedDisk } from '../support/simulated-disk.js'

const [LOG, COPY] = ['/disk/log', '/copy/log'].map((place) => path.resolve(place))
const SMALL = { segmentBytes: 4096, segmentEntries: 2 }

const run = (disk: SimulatedDisk) => backupLog({ fs: disk, directory: LOG, target: COPY, verify: false, nowMs: 1 })

/** Returns undefined if the process died. */
function backUp(disk: SimulatedDisk): { copied: number } | undefined {
  try {
    const running = run(disk)
    for (let step = running.next(); ; step = running.next()) if (step.done) return step.value
  } catch (error) {
    expect(error).toMatchObject({ code: 'EIO' })
    return undefined
  }
}

function write(disk: SimulatedDisk, topic: string, values: string, { createdMs = 1, place = LOG } = {}): void {
  new TopicStore(disk, place).open(topic, SMALL, { durability: 'disk' }, createdMs)
  const log = openPartition(path.join(place, topic, '0'), { fs: disk, ...SMALL })
  for (const value of values) appendSynced(log, value)
  log.close()
}

/** The first offset and the values of each topic after a restore. */
function restored(original: SimulatedDisk): Record<string, string> {
  const disk = original.clone()
  finishStagedBackup(disk, COPY)
  requireWholeBackup(disk, COPY)
  const topics = new TopicStore(disk, COPY).list().map(({ name }) => {
    const directory = path.join(COPY, name, '0')
    const log = openPartition(directory, { fs: disk })
    log.close()
    return [name, `${log.offsetFirst} ${readValues(directory, log, disk).join('')}`]
  })
  return Object.fromEntries(topics)
}

const BEFORE = { grown: '0 abc', replaced: '0 old', trimmed: '0 abc' }
const AFTER = { added: '0 x', grown: '0 abcdef', replaced: '0 n', trimmed: '2 cd' }

/** Creates a log and its backup, and then applies every kind of change to the log. */
function changedLog(): SimulatedDisk {
  const disk = new SimulatedDisk()
  for (const directory of [LOG, COPY]) disk.makeDirectory(directory)
  publishFile(disk, LOG, 'log.id', Buffer.from(`${'1'.repeat(32)}\n`))
  for (const [topic, values] of Object.entries(BEFORE)) write(disk, topic, values.slice(2))
  backUp(disk)
  write(disk, 'added', 'x')
  write(disk, 'grown', 'def')
  new TopicStore(disk, LOG).delete('replaced', 2)
  write(disk, 'replaced', 'n', { createdMs: 3 })
  writeState(disk, path.join(LOG, 'trimmed', '0'), { offsetFirst: 2 })
  write(disk, 'trimmed', 'd')
  return disk
}

test('a backup that dies at any call leaves either the old or the new backup, and the next run completes it', {
  tags: 'deep',
}, () => {
  const disk = changedLog()
  const seen = new Set<string>()
  for (let calls = 0, isDone = false; !isDone; calls++) {
    for (const seed of [undefined, calls]) {
      const again = disk.clone()
      again.callsLeft = calls
      isDone = backUp(again) !== undefined
      if (seed === undefined) again.restart()
      else again.losePower(randomOf(seed))
      const what = `died at call ${calls}, seed ${seed}`
      const found = restored(again)
      expect(isDone ? [AFTER] : [BEFORE, AFTER], what).toContainEqual(found)
      seen.add(`${isDone} ${found['grown']}`)
      backUp(again)
      expect(restored(again), what).toEqual(AFTER)
      expect(again.exists(path.join(COPY, '.next')), what).toBe(false)
    }
  }
  expect([...seen].sort()).toEqual(['false 0 abc', 'false 0 abcdef', 'true 0 abcdef'])
})

function interrupt(disk: SimulatedDisk): void {
  const running = run(disk)
  while (!disk.exists(path.join(COPY, '.next', 'replaced'))) running.next()
  running.return(undefined as never)
}

test('an interrupted backup is resumed', () => {
  const disk = changedLog()
  const { copied } = backUp(disk.clone())!
  interrupt(disk)
  expect(restored(disk)).toEqual(BEFORE)
  expect(backUp(disk)!.copied).toBeLessThan(copied)
})

test('staged files are dropped if the backup has changed since they were staged', () => {
  const disk = changedLog()
  interrupt(disk)
  new TopicStore(disk, COPY).delete('grown', 2)
  backUp(disk)
  expect(restored(disk)).toEqual(AFTER)
})

test('a file in the backup is removed if the source topic has no such file', () => {
  const disk = changedLog()
  publishFile(disk, path.join(COPY, 'grown'), 'trial.json', Buffer.from('{}'))
  backUp(disk)
  expect(disk.list(path.join(COPY, 'grown')).sort()).toEqual(['0', 'topic.json'])
})
