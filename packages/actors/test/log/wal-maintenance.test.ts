import fs from 'node:fs'
import path from 'node:path'
import { loadTicket, NodeFileSystem } from '@walrus-log/core'
import { expect, test } from 'vitest'
import type { Topic, Walrus } from '#actors/index.js'
import { cursorsInWal } from './cursors-in-wal.js'
import { openLog, readAll, temporaryDirectory } from './fixture.js'

const NAMES = ['t0', 't1', 't2', 't3']
const SEGMENT_ENTRIES = 20
const KEYS = 5

const ticketsIn = (directory: string): number =>
  NAMES.filter((name) => loadTicket(new NodeFileSystem(), path.join(directory, 'default', name, '0'))).length

/** Checks that each record is at its original offset, and that the newest record of each key is present. Returns the lowest end offset. */
async function checkedEnd(walrus: Walrus): Promise<number> {
  const ends: number[] = []
  for (const name of NAMES) {
    const records = await readAll(await walrus.topic<string>(name))
    const offsets = records.map(({ offset }) => offset)
    const end = offsets.at(-1)! + 1
    expect(records.map(({ value }) => value)).toEqual(offsets.map((offset) => `${name} ${offset}`))
    expect(offsets.slice(-KEYS)).toEqual(Array.from({ length: KEYS }, (_, index) => end - KEYS + index))
    ends.push(end)
  }
  return Math.min(...ends)
}

test('topics that share a write-ahead log are compacted and backed up while they are written', async () => {
  const [directory, backup] = [temporaryDirectory(), temporaryDirectory()]
  // An inline writer handles all appends of a turn in one pass.
  const walrus = await openLog(directory, { writers: 'inline', writerThreadsMax: 1, durability: 'disk' })
  const options = { codec: 'utf8', cleanup: 'compact', segmentEntries: SEGMENT_ENTRIES } as const
  const topics = await Promise.all(NAMES.map((name) => walrus.topic<string>(name, options)))
  const producers = topics.map((topic) => topic.producer())
  let rounds = 0
  const appendUntil = async (isDone: () => boolean | Promise<boolean>): Promise<void> => {
    do {
      const key = `k${rounds % KEYS}`
      await Promise.all(producers.map((producer, topic) => producer.append(`${NAMES[topic]} ${rounds}`, { key })))
      rounds++
    } while (!(await isDone()))
  }
  const isShared = (): boolean => ticketsIn(directory) === NAMES.length
  await appendUntil(isShared)
  const roundsBeforeTickets = rounds
  // Append until compaction has removed records that went through the write-ahead log.
  await appendUntil(async () => {
    const firsts = await Promise.all(topics.map(async (topic) => (await readAll(topic))[0].offset))
    return Math.min(...firsts) > roundsBeforeTickets && isShared()
  })

  const roundsBeforeBackup = rounds
  let isBackedUp = false
  const backingUp = walrus.backup(backup).finally(() => {
    isBackedUp = true
  })
  await Promise.all([backingUp, appendUntil(() => isBackedUp)])

  expect([ticketsIn(backup), fs.existsSync(path.join(backup, 'default', '.wal'))]).toEqual([0, false])
  expect(await checkedEnd(await openLog(backup))).toBeGreaterThanOrEqual(roundsBeforeBackup)
  await walrus.close()
  expect(await checkedEnd(await openLog(directory))).toBe(rounds)
})

const lagsOf = async (topic: Topic<unknown>): Promise<number[]> => (await topic.groups()).map(({ lag }) => lag)

test('a commit that is only in the write-ahead log is read from there, and survives a power failure', async () => {
  const log = await cursorsInWal(1)
  await log.loseLastCommit()
  const crashed = log.crashed()
  expect(await lagsOf(log.topic)).toEqual([1])
  expect(await lagsOf(await (await openLog(crashed)).topic('t0'))).toEqual([1])
})

test('the cursor log is compacted while it uses the write-ahead log', { tags: 'deep' }, async () => {
  const groups = 200
  const log = await cursorsInWal(groups)
  while (log.bases()[0] === 0 || !log.hasTicket()) await log.round()
  // This waits for the end of the compaction.
  await log.topic.groups()
  await log.loseLastCommit()
  expect(await lagsOf(await (await openLog(log.crashed())).topic('t0'))).toEqual(Array(groups).fill(1))
})
