import { expect, test } from 'vitest'
import { backupLog } from '#core/backup/backup-log.js'
import { finishStagedBackup } from '#core/backup/staged-backup.js'
import { compactPartition } from '#core/compaction/compact-partition.js'
import { cutPartition } from '#core/log/cut-partition.js'
import { writeState } from '#core/log/state-file.js'
import { TopicStore } from '#core/log/topics/topic-store.js'
import { indexFileName, segmentFileName } from '#core/segment/segment-name.js'
import { verifyPartition } from '#core/verify/verify-partition.js'
import { appendKeyed } from '../support/keyed.js'
import { appendSynced, openPartition, readValues, START_MS } from '../support/partition.js'
import { randomOf } from '../support/random.js'
import { SimulatedDisk } from '../support/simulated-disk.js'

const [LOG, COPY] = ['/disk/log', '/copy/log']
const SMALL = { segmentBytes: 4096, segmentEntries: 2 }

/** Runs a backup until it completes or its process dies. Returns whether it completed. */
function backUp(disk: SimulatedDisk): boolean {
  try {
    const running = backupLog({ fs: disk, directory: LOG, target: COPY, verify: false, nowMs: 1 })
    while (running.next().done !== true);
    return true
  } catch (error) {
    expect(error).toMatchObject({ code: 'EIO' })
    return false
  }
}

/** Two sealed segments of two records each. The first three records are trimmed. */
function trimmedLog(): SimulatedDisk {
  const disk = new SimulatedDisk()
  for (const directory of [LOG, COPY]) disk.makeDirectory(directory)
  new TopicStore(disk, LOG).open('t', SMALL, { durability: 'disk' }, 1)
  const directory = `${LOG}/t/0`
  const log = openPartition(directory, { fs: disk, ...SMALL })
  for (const value of ['a', 'b', 'c', 'd']) appendSynced(log, value)
  const end = { baseOffset: log.openBaseOffset, position: log.positionWritten, offset: log.offsetNext }
  log.abandon()
  cutPartition(disk, directory, end, 1)
  writeState(disk, directory, { offsetFirst: 3 })
  return disk
}

/** Ways in which the log can replace a segment that is already sealed in the backup. */
const replacements: [string, (disk: SimulatedDisk, directory: string) => void][] = [
  [
    'was compacted',
    (disk, directory) => {
      compactPartition({ fs: disk, directory, openBase: 5, deleteGraceMs: 0, nowMs: START_MS, isStopped: () => false })
    },
  ],
  [
    'was reopened for writes',
    (disk, directory) => {
      for (const name of [indexFileName(4), segmentFileName(5)]) disk.remove(`${directory}/${name}`)
      const log = openPartition(directory, { fs: disk })
      appendKeyed(log, [{ key: 'c', value: 'again' }])
      log.close()
    },
  ],
]

test.each(replacements)(
  'a backup stays intact if the power fails at any call while it replaces a segment that %s',
  (_, replace) => {
    const disk = new SimulatedDisk()
    for (const directory of [LOG, COPY]) disk.makeDirectory(directory)
    new TopicStore(disk, LOG).open('t', { ...SMALL, cleanup: 'compact' }, { durability: 'disk' }, 1)
    const directory = `${LOG}/t/0`
    const log = openPartition(directory, { fs: disk, ...SMALL })
    for (const key of ['a', 'a', 'b', 'b', 'b']) appendKeyed(log, [{ key, value: key }])
    log.roll()
    log.close()
    expect(backUp(disk)).toBe(true)
    replace(disk, directory)
    for (let calls = 0, isDone = false; !isDone; calls++) {
      for (let seed = 0; seed < 8; seed++) {
        const again = disk.clone()
        again.callsLeft = calls
        isDone = backUp(again)
        again.losePower(randomOf(seed))
        const what = `power lost at call ${calls}, seed ${seed}`
        const copy = { topic: 't', partition: 0, directory: `${COPY}/t/0` }
        finishStagedBackup(again, COPY)
        openPartition(copy.directory, { fs: again }).close()
        expect(verifyPartition(again, copy).findings, what).toEqual([])
      }
    }
  },
)

test('a backup that was killed at any call is durable once a rerun completes', () => {
  const disk = trimmedLog()
  for (let calls = 0, isDone = false; !isDone; calls++) {
    const again = disk.clone()
    again.callsLeft = calls
    isDone = backUp(again)
    again.restart()
    expect(backUp(again)).toBe(true)
    // Lose everything that was not synced.
    again.losePower(() => 0.9)
    const directory = `${COPY}/t/0`
    const copied = openPartition(directory, { fs: again, ...SMALL })
    expect([copied.offsetFirst, copied.offsetNext], `killed at call ${calls}`).toEqual([3, 4])
    expect(readValues(directory, copied, again)).toEqual(['d'])
  }
})
