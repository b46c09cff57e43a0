// Turns a soak test's measurements into series, and decides whether they end flat.

import { readdirSync, statSync } from 'node:fs'
import path from 'node:path'

/** @typedef {import('./deployment.js').Usage} Usage */
/** @typedef {{ value: number, slack: number }} Figure A series is flat if it rises by no more than `slack`. */
/** @typedef {Record<string, Figure>} Sample */

const MB = 1e6
/** Some tables are bounded by an age of hours, and gain a few hundred KB in the first one. */
const HEAP_SLACK_MB = 1
const CODE_SLACK_MB = 4
/** Read buffers come in steps of 1 to 3 MB. */
const EXTERNAL_SLACK_MB = 8
/** Includes the pages of shared memory that have been touched, and what the allocator keeps. */
const RSS_SLACK_MB = 64
/** One segment of an internal topic. */
const DISK_SLACK_MB = 9
const COUNT_SLACK = 4
/** The most that the segments of a topic without records take. */
const EMPTY_BYTES_MAX = 1024

/** The topics that Walrus writes for itself, and the workload's compacted topic and queues. */
const SELF_CLEANING = /^(__|counters|journal\.|profiles$|(small-)?queue$)/

/** The workload's topics that keep their records for two minutes. */
const RETAINED = /^(events|jobs|jobs\.dead|orders)$/

/**
 * Unless the operations are paced, the size of the retained topics follows the machine's speed, and is left out.
 *
 * @param {Record<string, Usage>} usages @param {string} dataDirectory @param {boolean} isPaced @returns {Sample}
 */
export function sampleOf(usages, dataDirectory, isPaced) {
  /** @type {Sample} */
  const sample = {}
  /** Threads with the same name, and the replicas of a topic, share a series. @param {string} name @param {number} value @param {number} slack */
  const note = (name, value, slack) => {
    sample[name] = { value: Math.max(value, sample[name]?.value ?? 0), slack }
  }
  for (const [owner, { threads, rssBytes, descriptors, lanes }] of Object.entries(usages)) {
    for (const { name, heapBytes } of threads) note(`${owner}: heap of ${name}, MB`, heapBytes / MB, HEAP_SLACK_MB)
    const codeBytes = threads.reduce((sum, thread) => sum + thread.codeBytes, 0)
    note(`${owner}: compiled code, MB`, codeBytes / MB, CODE_SLACK_MB)
    const externalBytes = threads.reduce((sum, thread) => sum + thread.externalBytes, 0)
    note(`${owner}: external memory, MB`, externalBytes / MB, EXTERNAL_SLACK_MB)
    note(`${owner}: resident memory, MB`, rssBytes / MB, RSS_SLACK_MB)
    note(`${owner}: descriptors`, descriptors, COUNT_SLACK)
    note(`${owner}: threads`, threads.length, 0)
    if (lanes !== undefined) note(`${owner}: lanes`, lanes, COUNT_SLACK)
  }
  for (const log of entriesOf(dataDirectory)) {
    const files = filesBelow(log).filter(
      ({ file }) => isPaced || !RETAINED.test(path.relative(log, file).split(path.sep)[0]),
    )
    note('disk: files of a log', files.length, 8 * COUNT_SLACK)
    note('disk: a log, MB', bytesOf(files) / MB, DISK_SLACK_MB)
    for (const topic of entriesOf(log).filter(isSelfCleaning))
      note(`disk: ${path.basename(topic)}, MB`, bytesOf(filesBelow(topic)) / MB, DISK_SLACK_MB)
  }
  return sample
}

/**
 * A series rises if all of its last quarter lies above all of its second quarter. That tolerates warming up, and the sawtooth of a trimmed
 * topic.
 *
 * @param {Sample[]} samples
 */
export function trendsOf(samples) {
  const quarter = Math.ceil(samples.length / 4)
  return [...new Set(samples.flatMap(Object.keys))].sort().map((name) => {
    const figures = samples.map((sample) => sample[name])
    const valuesOf = (/** @type {Figure[]} */ some) => some.flatMap((figure) => figure?.value ?? [])
    const [second, last] = [valuesOf(figures.slice(quarter, 2 * quarter)), valuesOf(figures.slice(-quarter))]
    const slack = figures.find(Boolean)?.slack ?? 0
    const rises = second.length > 0 && last.length > 0 && Math.min(...last) > Math.max(...second) + slack
    const shown = [0, 1, 2, 3, 4].map((at) => figures[Math.round((at * (samples.length - 1)) / 4)]?.value)
    return { name, shown, rises }
  })
}

/** Notices when segments of the self-cleaning topics are removed or rewritten. */
export class Cleanings {
  #dataDirectory
  /** The inode of each segment at the last look. @type {Map<string, number>} */
  #segments = new Map()
  /** The number of segments that have been removed or rewritten, by the topic's directory. @type {Map<string, number>} */
  counts = new Map()

  /** @param {string} dataDirectory */
  constructor(dataDirectory) {
    this.#dataDirectory = dataDirectory
  }

  look() {
    const segments = new Map()
    for (const topic of entriesOf(this.#dataDirectory).flatMap(entriesOf).filter(isSelfCleaning)) {
      const files = filesBelow(topic).filter(({ file }) => file.endsWith('.log'))
      for (const { file, inode } of files) segments.set(file, inode)
      const gone = [...this.#segments].filter(
        ([file, inode]) => file.startsWith(topic + path.sep) && segments.get(file) !== inode,
      )
      // A topic that was never written has nothing to clean. An inbox gets only what could not be relayed, so it may never fill a segment.
      const partitions = new Set(files.map(({ file }) => path.dirname(file))).size
      const isUsed = topic.endsWith('.inbox') ? files.length > partitions : bytesOf(files) > EMPTY_BYTES_MAX
      if (this.counts.has(topic) || isUsed) this.counts.set(topic, (this.counts.get(topic) ?? 0) + gone.length)
    }
    this.#segments = segments
  }
}

/** @param {string} topic */
const isSelfCleaning = (topic) => SELF_CLEANING.test(path.basename(topic))

/** @param {{ bytes: number }[]} files */
const bytesOf = (files) => files.reduce((sum, { bytes }) => sum + bytes, 0)

/** The log is running, so any file may disappear. @param {string} directory */
function entriesOf(directory) {
  try {
    return readdirSync(directory).map((name) => path.join(directory, name))
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes(/** @type {NodeJS.ErrnoException} */ (error).code ?? '')) return []
    throw error
  }
}

/** @param {string} file @returns {{ file: string, bytes: number, inode: number }[]} */
function filesBelow(file) {
  const stats = statSync(file, { throwIfNoEntry: false })
  if (stats === undefined) return []
  return stats.isDirectory() ? entriesOf(file).flatMap(filesBelow) : [{ file, bytes: stats.size, inode: stats.ino }]
}
