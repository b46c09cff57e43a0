import { once } from 'node:events'
import fs from 'node:fs'
import path from 'node:path'
import { loadTicket, NodeFileSystem, segmentFileName } from '@walrus-log/core'
import { expect, test } from 'vitest'
import type { Walrus } from '#actors/index.js'
import { openLog, readValues, startProcess, temporaryDirectory } from './fixture.js'

const TOPICS = 12
const NAMES = Array.from({ length: TOPICS }, (_, topic) => `t${topic}`)

const partitionOf = (directory: string, name: string): string => path.join(directory, 'default', name, '0')
const hasTicket = (directory: string, name: string): boolean =>
  loadTicket(new NodeFileSystem(), partitionOf(directory, name)) !== undefined
const walFiles = (directory: string): string[] => fs.readdirSync(path.join(directory, 'default', '.wal'))
const valuesUpTo = (rounds: number): string[] =>
  Array.from({ length: rounds }, (_, round) => `${round}`.padEnd(200, '.'))

async function expectRounds(walrus: Walrus, rounds: number): Promise<void> {
  for (const name of NAMES) expect(await readValues(await walrus.topic<string>(name))).toEqual(valuesUpTo(rounds))
}

async function startAppending(directory: string, options: object) {
  const child = startProcess('many-topics', { directory, topics: TOPICS, sharedRounds: 5, ...options })
  const closed = once(child, 'close')
  const ended = closed.then(([code]) => Promise.reject(new Error(`the process ended with ${code}`)))
  const [{ rounds, ends }] = (await Promise.race([once(child, 'message'), ended])) as [
    { rounds: number; ends: number[] },
  ]
  return { child, closed, rounds, ends }
}

test('records synced only in the write-ahead log survive kill -9, even if their segment pages are lost', async () => {
  const directory = temporaryDirectory()
  const { child, closed, rounds, ends } = await startAppending(directory, { writers: 'threads', stays: true })
  const reader = await openLog(directory, { readOnly: true })
  await expectRounds(reader, rounds)
  await reader.close()
  child.kill('SIGKILL')
  await closed
  // On a slow machine a checkpoint may already have synced the segments. Simulate lost pages only if the records are still in the
  // write-ahead log.
  const wal = Buffer.concat(
    walFiles(directory).map((name) => fs.readFileSync(path.join(directory, 'default', '.wal', name))),
  )
  const isInWal = wal.includes(valuesUpTo(rounds).at(-5)!)
  for (const [topic, name] of NAMES.entries()) {
    const segment = path.join(partitionOf(directory, name), segmentFileName(0))
    // Round up to the start of the next batch.
    if (isInWal) fs.writeFileSync(segment, fs.readFileSync(segment).fill(0, Math.ceil(ends[topic] / 8) * 8))
  }
  const walrus = await openLog(directory, { recovery: 'strict' })
  expect([walFiles(directory), NAMES.filter((name) => hasTicket(directory, name))]).toEqual([[], []])
  await expectRounds(walrus, rounds)
})

test.each(['threads', 'inline'])('a process with a write-ahead log exits by itself (%s)', async (writers) => {
  const directory = temporaryDirectory()
  const { closed, rounds } = await startAppending(directory, { writers })
  expect(await closed).toEqual([0, null])
  await expectRounds(await openLog(directory), rounds)
})

test('many topics share one sync per round even after a trim and a deletion, and closing removes the write-ahead log', async () => {
  const directory = temporaryDirectory()
  // An inline writer handles all appends of a turn in one pass.
  const walrus = await openLog(directory, { writers: 'inline', writerThreadsMax: 1, durability: 'disk' })
  const topics = await Promise.all(NAMES.map((name) => walrus.topic<string>(name, { codec: 'utf8' })))
  const producers = topics.map((topic) => topic.producer())
  let rounds = 0
  const untilOneSync = async (): Promise<void> => {
    for (let syncs = 0; syncs !== 1; rounds++) {
      expect(rounds).toBeLessThan(500)
      const before = walrus.stats().syncs
      await Promise.all(producers.map((producer) => producer.append(`${rounds}`)))
      syncs = walrus.stats().syncs - before
      if (rounds === 0) expect(syncs).toBe(TOPICS)
    }
  }
  await untilOneSync()
  await topics[0].trim({ before: 3 })
  await producers.pop()!.close()
  await walrus.deleteTopic(NAMES.at(-1)!)
  await untilOneSync()
  await walrus.close()
  expect([walFiles(directory), NAMES.filter((name) => hasTicket(directory, name))]).toEqual([[], []])
  const again = await openLog(directory)
  const expected = Array.from({ length: rounds }, (_, round) => `${round}`)
  expect(await readValues(await again.topic<string>('t0'))).toEqual(expected.slice(3))
  expect(await readValues(await again.topic<string>('t1'))).toEqual(expected)
})
