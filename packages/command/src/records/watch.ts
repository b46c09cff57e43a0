// Samples a log's statistics at intervals and computes rates, for `walrus stats --watch`.

import { setTimeout as pause } from 'node:timers/promises'
import type { PublishedStats, PublishedWriter, TopicStats, Walrus } from '@walrus-log/actors'
import { isWalrusError } from '@walrus-log/core'
import { existingTopic } from '../log/open-log.js'

/** One sample of a log's statistics, with the rates since the previous sample. */
export interface Sample {
  at: number
  /** Time since the previous sample. Null in the first sample, as are all rates. */
  seconds: number | null
  topics: WatchedTopic[]
  /** The writing process, or null if there is none. */
  process: WatchedProcess | null
}

export interface WatchedTopic {
  topic: string
  /** Set for a queue. `records` then counts the jobs that it keeps, and `recordsPerSecond` the adds. */
  isQueue?: true
  records: number
  bytes: number
  /** The rate of acknowledged records. */
  recordsPerSecond: number | null
  bytesPerSecond: number | null
  groups: WatchedGroup[]
}

export interface WatchedGroup {
  group: string
  lag: number
  /** The rate at which the group's cursors advanced. */
  recordsPerSecond: number | null
}

export interface WatchedProcess {
  pid: number
  writers: WatchedWriter[]
  /** Set if the log has an object store. */
  store?: PublishedStats['store']
}

export interface WatchedWriter {
  writer: number
  partitions: number
  recordsPerSecond: number | null
  bytesPerSecond: number | null
  writesPerSecond: number | null
  syncsPerSecond: number | null
  /** Acknowledgement latencies since the log was opened. */
  ackLatencyMs: { p50: number; p99: number; p999: number }
  lanes: number
  /** How full the lanes are, 0 to 1. */
  laneFill: number
}

/** `added` counts a queue's records since the previous reading, without its entries. */
interface Jobs {
  kept: number
  added: number
}

interface Reading {
  atMs: number
  topics: (TopicStats & { jobs?: Jobs | undefined })[]
  published: PublishedStats | undefined
}

/** Yields a sample at each interval until the signal is aborted. */
export async function* watchLog(
  walrus: Walrus,
  options: { topic: string | undefined; intervalMs: number; signal: AbortSignal },
): AsyncGenerator<Sample, void, undefined> {
  const { topic, intervalMs, signal } = options
  let before: Reading | undefined
  for (;;) {
    const reading = await takeReading(walrus, topic, before)
    yield compare(reading, before)
    before = reading
    try {
      await pause(intervalMs, undefined, { signal })
    } catch {
      return
    }
  }
}

async function takeReading(walrus: Walrus, only: string | undefined, before: Reading | undefined): Promise<Reading> {
  const names = only === undefined ? (await walrus.topics()).map(({ name }) => name) : [only]
  const topics: Reading['topics'] = []
  for (const name of names) {
    try {
      const topic = await existingTopic(walrus, name)
      const stats = await topic.stats()
      const then = before?.topics.find((other) => other.topic === name) ?? stats
      topics.push({ ...stats, jobs: topic.config.owner === 'queue' ? await jobsOf(walrus, stats, then) : undefined })
    } catch (error) {
      // Skip a topic that was deleted after it was listed.
      if (only !== undefined || !isWalrusError(error) || error.code !== 'UNKNOWN_TOPIC') throw error
    }
  }
  return { atMs: performance.now(), topics, published: await walrus.publishedStats() }
}

/** A queue's offsets count its service's entries too, which only a reader skips. */
async function jobsOf(walrus: Walrus, now: TopicStats, then: TopicStats): Promise<Jobs> {
  const queue = await walrus.queue(now.topic, { mustExist: true })
  const [{ first, next: to }] = now.partitions
  let added = 0
  for (let from = Math.max(endOf(then.partitions), first); from < to;) {
    try {
      for await (const batch of queue.topic.read({ from, to, redriven: true }))
        for (const { offset } of batch) [added, from] = [added + 1, offset + 1]
      break
    } catch (error) {
      // The queue has trimmed its log meanwhile.
      if (!isWalrusError(error) || error.code !== 'OFFSET_OUT_OF_RANGE' || !(error.first! > from)) throw error
      from = error.first!
    }
  }
  const { isPaused: _isPaused, ...counts } = await queue.counts()
  return { kept: Object.values(counts).reduce((sum, count) => sum + count), added }
}

/** Computes the rates between two readings of the statistics. */
export function compare(reading: Reading, before: Reading | undefined): Sample {
  const seconds = before === undefined ? null : (reading.atMs - before.atMs) / 1000
  const rate = (now: number, then: number | undefined, over = seconds): number | null =>
    then === undefined || over === null || over <= 0 ? null : Math.max(now - then, 0) / over
  const topics = reading.topics.map(({ topic, records, bytes, partitions, groups, jobs }): WatchedTopic => {
    const then = before?.topics.find((other) => other.topic === topic)
    const groupsThen = then?.groups ?? []
    return {
      topic,
      ...(jobs && { isQueue: true }),
      records: jobs?.kept ?? records,
      bytes,
      recordsPerSecond: jobs ? rate(jobs.added, then && 0) : rate(endOf(partitions), then && endOf(then.partitions)),
      bytesPerSecond: rate(bytes, then?.bytes),
      groups: groups.map((group) => {
        const known = groupsThen.find((other) => other.group === group.group)
        return {
          group: group.group,
          lag: group.lag,
          recordsPerSecond: rate(cursorsOf(group), known && cursorsOf(known)),
        }
      }),
    }
  })
  const { published } = reading
  const then = before?.published?.pid === published?.pid ? before?.published : undefined
  const process = published && {
    pid: published.pid,
    store: published.store,
    writers: published.writers.map((writer): WatchedWriter => {
      const known = then?.writers.find((other) => other.writer === writer.writer)
      const perSecond = (value: (of: PublishedWriter) => number): number | null =>
        rate(value(writer), known && value(known))
      const { partitions, ackLatencyMs, lanes, laneBytes, laneBytesUsed } = writer
      return {
        writer: writer.writer,
        partitions,
        recordsPerSecond: perSecond(({ records }) => records),
        bytesPerSecond: perSecond(({ bytes }) => bytes),
        writesPerSecond: perSecond(({ writes }) => writes),
        syncsPerSecond: perSecond(({ syncs }) => syncs),
        ackLatencyMs,
        lanes,
        laneFill: laneBytes > 0 ? laneBytesUsed / laneBytes : 0,
      }
    }),
  }
  return { at: Date.now(), seconds, topics, process: process ?? null }
}

const endOf = (partitions: TopicStats['partitions']): number => partitions.reduce((sum, { next }) => sum + next, 0)
const cursorsOf = ({ partitions }: TopicStats['groups'][number]): number =>
  partitions.reduce((sum, { cursor }) => sum + cursor, 0)
