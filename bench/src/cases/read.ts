import { join } from 'node:path'
import type { Walrus } from 'walrus-log'
import { filesBelow } from '../disk.js'
import { atLeast, type Figure, figureOf } from '../figure.js'
import { withFreshLog } from '../fresh-log.js'
import { type Member, runRounds } from '../rounds.js'
import { type Settings, scaled } from '../settings.js'
import { inThread } from '../thread.js'
import { produce } from '../workers/produce.js'
import { readAll } from '../workers/read.js'
import type { Case } from './case.js'

const TOPIC = 'measured'
const RECORD_BYTES = 727
const CHUNK_BYTES = 1024 * 1024

const BARE = '1 MiB pread'
const SAME_THREAD = 'walrus, worker, checked there'
const AHEAD_MAIN = 'walrus, main thread, read ahead'
const AHEAD_WORKER = 'walrus, worker, read ahead'
const VALID_SAME_THREAD = `${SAME_THREAD}, valid bytes`
const VALID_AHEAD_MAIN = `${AHEAD_MAIN}, valid bytes`

async function runRead(settings: Settings): Promise<Figure[]> {
  const count = scaled(settings, 1_600_000)
  const directory = join(settings.directory, 'read')
  const samples = await withFreshLog(settings, directory, { durability: 'os' }, async (walrus) => {
    await produce(walrus, { topic: TOPIC, recordBytes: RECORD_BYTES, count, wait: 'await' })
    return runRounds(settings, 'read', membersOf(settings, walrus, directory, count))
  })
  const against = { unit: 'MB/s', against: BARE, baselines: megabytes(samples[BARE]) }
  const figure = (name: string, member: string, target: number): Figure =>
    figureOf({ name, ...against, values: megabytes(samples[member]), target: atLeast(target) })
  const price = (name: string, member: string, reusing: string): Figure =>
    figureOf({
      name,
      unit: 'MB/s',
      against: 'the same with reuseMemory',
      baselines: megabytes(samples[reusing]),
      values: megabytes(samples[member]),
      target: atLeast(0.85),
    })
  return [
    figure('read/same-thread', SAME_THREAD, 0.35),
    figure('read/ahead-main-thread', AHEAD_MAIN, 0.6),
    figure('read/ahead-worker', AHEAD_WORKER, 0.6),
    price('read/valid-same-thread', VALID_SAME_THREAD, SAME_THREAD),
    price('read/valid-ahead-main-thread', VALID_AHEAD_MAIN, AHEAD_MAIN),
  ]
}

/** All members report segment bytes per second, read from the page cache. */
function membersOf(settings: Settings, walrus: Walrus, directory: string, count: number): Member[] {
  const files = filesBelow(directory, ['.log']).map(({ path }) => path)
  // The open segment's file is longer than its data, so limit the baseline to the bytes that the log reads.
  const bytes = walrus.stats().bytes
  const rate = (read: { seconds: number; records: number; bytes: number }): number => {
    if (read.records !== count || read.bytes !== count * RECORD_BYTES) {
      throw new Error(
        `read: ${read.records} records of ${read.bytes} bytes were read, but ${count} of ${RECORD_BYTES} bytes were sent`,
      )
    }
    return bytes / read.seconds
  }
  const handle = walrus.handle()
  const reusing = { topic: TOPIC, reuseMemory: true }
  return [
    {
      name: BARE,
      warmBytes: 0,
      run: async () => bytes / (await inThread(settings, 'barePreads', { files, bytes, chunkBytes: CHUNK_BYTES })),
    },
    {
      name: SAME_THREAD,
      warmBytes: 0,
      run: async () => rate(await inThread(settings, 'readInThread', { handle, ...reusing })),
    },
    { name: AHEAD_MAIN, warmBytes: 0, run: async () => rate(await readAll(walrus, reusing)) },
    {
      name: AHEAD_WORKER,
      warmBytes: 0,
      run: async () => rate(await inThread(settings, 'readInThread', { handle, ...reusing, readAhead: true })),
    },
    {
      name: VALID_SAME_THREAD,
      warmBytes: 0,
      run: async () => rate(await inThread(settings, 'readInThread', { handle, topic: TOPIC })),
    },
    { name: VALID_AHEAD_MAIN, warmBytes: 0, run: async () => rate(await readAll(walrus, { topic: TOPIC })) },
  ]
}

const megabytes = (bytesPerSecond: readonly number[]): number[] => bytesPerSecond.map((bytes) => bytes / 1e6)

export const read: Case = {
  name: 'read',
  about:
    'sequential read from the page cache, every checksum verified: with reuseMemory against bare preads of the same files, and without it',
  run: runRead,
}
