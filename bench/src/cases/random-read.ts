import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type Topic, Walrus } from 'walrus-log'
import { filesBelow } from '../disk.js'
import { type Figure, figureOf, median } from '../figure.js'
import { withFreshLog } from '../fresh-log.js'
import { type Settings, scaled } from '../settings.js'
import { inThread } from '../thread.js'
import { makeValues } from '../values.js'
import type { RandomReadSamples } from '../workers/random-read.js'
import type { Case } from './case.js'

const RECORD_BYTES = 727
const RECORDS = 400_000
/** Both topics hold the same records. One has many segments, all sealed except the last. The other has a single open segment. */
const TOPICS = { sealed: { segmentBytes: 64 * 1024 * 1024 }, open: { segmentBytes: 1024 * 1024 * 1024 } }
/** The baseline reads as many bytes as a full batch has, because the log reads and verifies a whole batch to return one record. */
const BARE_BYTES = 64 * 1024
const TIMESTAMP_FROM = Date.UTC(2020, 0, 1)
const BLOCKS = 10
const BLOCK_READS = 50

async function runRandomRead(settings: Settings): Promise<Figure[]> {
  const count = scaled(settings, RECORDS, 1000)
  const directory = join(settings.directory, 'random-read')
  await withFreshLog(settings, directory, { durability: 'os' }, (walrus) => fill(walrus, count))
  // Reopen the log, so that all full segments are sealed.
  const walrus = await Walrus.open(directory, { durability: 'os', writerThreadsMax: 1 })
  const rounds: Record<keyof typeof TOPICS, RandomReadSamples[]> = { sealed: [], open: [] }
  try {
    for (let round = 0; round < settings.rounds; round++) {
      for (const topic of ['sealed', 'open'] as const) {
        const input = {
          handle: walrus.handle(),
          topic,
          count,
          timestampFrom: TIMESTAMP_FROM,
          blocks: scaled(settings, BLOCKS),
          blockReads: BLOCK_READS,
          files: filesBelow(join(directory, 'default', topic), ['.log']),
          bareBytes: BARE_BYTES,
        }
        const { result } = await settings.patience.quietly(() => inThread(settings, 'randomReads', input))
        rounds[topic].push(result)
        const ratio = (of: number[]): string => (median(of) / median(result.bare)).toFixed(1)
        settings.progress(
          `random-read ${topic} round ${round + 1}/${settings.rounds}: by offset ${ratio(result.offset)}, by time ${ratio(result.time)} of bare`,
        )
      }
    }
  } finally {
    await settings.profiler?.stop()
    await walrus.close()
  }
  await rm(directory, { recursive: true, force: true })
  const figure = (name: string, rounds: RandomReadSamples[], of: (samples: RandomReadSamples) => number[]): Figure =>
    figureOf({
      name: `random-read/${name}`,
      unit: 'ms',
      against: '64 KiB pread',
      values: rounds.map((samples) => median(of(samples))),
      baselines: rounds.map(({ bare }) => median(bare)),
      note: 'medians of single records at random places, each with a reader of its own, from the page cache',
    })
  return [
    figure('by-offset', rounds.sealed, ({ offset }) => offset),
    figure('by-time', rounds.sealed, ({ time }) => time),
    figure('by-offset, open segment', rounds.open, ({ offset }) => offset),
    figure('by-time, open segment', rounds.open, ({ time }) => time),
  ]
}

/** Appends records with timestamps one millisecond apart. */
async function fill(walrus: Walrus, count: number): Promise<void> {
  const values = makeValues(RECORD_BYTES)
  for (const [name, options] of Object.entries(TOPICS)) {
    const topic: Topic<Uint8Array> = await walrus.topic(name, options)
    const producer = topic.producer()
    for (let sent = 0; sent < count; sent++) {
      const timestamp = TIMESTAMP_FROM + sent
      while (!producer.send(values[sent % values.length], { timestamp })) await producer.ready()
    }
    await producer.close()
  }
}

export const randomRead: Case = {
  name: 'random-read',
  about:
    'random single-record reads in a worker, by offset and by time, from sealed and open segments: against a bare pread of the batch',
  run: runRandomRead,
}
