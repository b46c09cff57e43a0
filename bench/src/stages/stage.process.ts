// A process with one stage or subscription, which handles records as its parent asks.

import { deepStrictEqual, strictEqual } from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { Piscina } from 'piscina'
import { Walrus } from 'walrus-log'
import { median } from '../figure.js'
import { answerSteps } from '../workers/steps.js'
import { watchCpuTimes } from './cpu-times.js'
import handle, { onStart } from './enrich.stage.js'
import { type Enriched, type Event, enrich, eventOf, GROUP, INPUT, keyOf, nowMs, OUTPUT, type Work } from './events.js'
import { subscribeEntities, waitUntil } from './subscriber.actor.js'

const PARTITIONS = 8
const TASK_RECORDS = 500
const OUTPUT_POLL_MS = 10
/** A backlog's delay is overstated by up to this much. */
const SAMPLE_MS = 2
/** The work that filling leaves in the background ends before the clock starts. */
const SETTLE_MS = 50
/** Longer than any pause between two commits of a quiet stage. */
const IDLE_MS = 25
const REACH_MS_MAX = 300_000
/** Computing every hash again would take as long as the benchmark. */
const CHECKED_HASH_EVERY = 100

export interface StagePlan {
  way: keyof typeof WAYS
  threads: number
  work: Work
}

/** A running stage or subscription. */
interface Running {
  members: number
  /** Resolves once so many records have been handled in all. */
  reach(count: number): Promise<void>
}

const [directory, planText] = process.argv.slice(2)
const { way, threads, work }: StagePlan = JSON.parse(planText)
const walrus = await Walrus.open(directory)
const input = await walrus.topic<Event>(INPUT, { codec: 'json', partitions: PARTITIONS })
const output = await walrus.topic<Enriched>(OUTPUT, { codec: 'json', partitions: PARTITIONS })
const sum = (numbers: number[]): number => numbers.reduce((total, one) => total + one, 0)
const outputEnds = (): number[] => output.offsets().map(({ next }) => next)
const reachOutput = (count: number) => waitUntil(() => sum(outputEnds()) >= count, OUTPUT_POLL_MS)

async function spawnSubscriber() {
  const actor = await walrus.spawn<typeof import('./subscriber.actor.js')>(
    new URL('./subscriber.actor.js', import.meta.url),
  )
  return { actor, members: 1, reach: (count: number) => actor.ask.with({ timeoutMs: REACH_MS_MAX }).reach(count) }
}

// A stage that fails ends this process with an unhandled rejection, which the parent reports.
const WAYS = {
  async function(): Promise<Running> {
    await onStart({ walrus, args: work })
    void input.consumer(GROUP).transform(handle)
    return { members: 1, reach: reachOutput }
  },
  async threads(): Promise<Running> {
    void input.consumer(GROUP).transform(new URL('./enrich.stage.js', import.meta.url), { threads, args: work })
    return { members: threads, reach: reachOutput }
  },
  /** At least once. Each consumer has one task at a time, which keeps its keys in order, and two consumers keep a thread busy. */
  async piscina(): Promise<Running> {
    const filename = new URL('./enrich.task.js', import.meta.url).href
    const pool = new Piscina({ filename, minThreads: threads, maxThreads: threads })
    const producer = output.producer()
    async function consume(): Promise<never> {
      const consumer = input.consumer(GROUP)
      for (;;) {
        const records = await consumer.read({ limit: TASK_RECORDS, wait: true })
        const results: Enriched[] = await pool.run({ events: records.map(({ value }) => value), work })
        for (const [at, result] of results.entries())
          while (!producer.send(result, { key: records[at].key! })) await producer.ready()
        await producer.flush()
      }
    }
    for (let member = 0; member < 2 * threads; member++) void consume()
    return { members: 2 * threads, reach: reachOutput }
  },
  async 'actor-from-main'(): Promise<Running> {
    const subscriber = await spawnSubscriber()
    await walrus.subscribe(INPUT, subscriber.actor, { group: GROUP })
    return subscriber
  },
  async 'actor-from-actor'(): Promise<Running> {
    const subscriber = await spawnSubscriber()
    await subscriber.actor.ask.subscribeSelf()
    return subscriber
  },
  async 'entities-from-main'(): Promise<Running> {
    const handled = await subscribeEntities(walrus)
    return { members: 1, reach: (count) => waitUntil(() => handled() >= count) }
  },
  async 'entities-from-actor'(): Promise<Running> {
    const subscriber = await spawnSubscriber()
    await subscriber.actor.ask.subscribeEntities()
    return subscriber
  },
}

const running = await WAYS[way]()
while ((await input.groups())[0]?.members.length !== running.members) await sleep(OUTPUT_POLL_MS)
let appended = 0

/** Leaves the group paused, with a backlog. */
async function fill(records: number): Promise<void> {
  await input.pauseGroup(GROUP)
  const producer = input.producer()
  for (const end = appended + records; appended < end; appended++)
    while (!producer.send(eventOf(appended), { key: keyOf(appended) })) await producer.ready()
  await producer.close()
  await sleep(SETTLE_MS)
}

async function drain(): Promise<void> {
  await input.resumeGroup(GROUP)
  await running.reach(appended)
}

/** Reports when each of the next `count` outputs is read. They must come one at a time. */
async function followOutput(count: number, onRead: (readAt: number) => void): Promise<void> {
  let left = count
  for await (const _ of output.read({ from: 'end', follow: true })) {
    onRead(nowMs())
    if (--left === 0) return
  }
}

const steps = {
  /** Records per second. */
  async rate(records: number) {
    await fill(records)
    const startMs = nowMs()
    await drain()
    return (1000 * records) / (nowMs() - startMs)
  },
  async cpuTimes(records: number) {
    await fill(records)
    const stop = watchCpuTimes()
    await drain()
    return stop()
  },
  /** The longest time from a handler's return until its output can be read, during a backlog. The output is read afterwards, so no slow reader counts. */
  async backlogDelayMs(records: number) {
    await fill(records)
    const starts = outputEnds()
    const samples: { at: number; ends: number[] }[] = []
    await input.resumeGroup(GROUP)
    await waitUntil(() => {
      const ends = outputEnds()
      samples.push({ at: nowMs(), ends })
      return sum(ends) >= appended
    }, SAMPLE_MS)
    let delayMsMax = 0
    for (const [partition, from] of starts.entries()) {
      let seen = 0
      for await (const batch of output.read({ partition, from }))
        for (const { offset, value } of batch) {
          while (samples[seen].ends[partition] <= offset) seen++
          delayMsMax = Math.max(delayMsMax, samples[seen].at - value.handledAt!)
        }
    }
    return delayMsMax
  },
  /** The median time from an append to an idle stage until a reader has its output. */
  async idleDelayMs(records: number) {
    let onRead: (readAt: number) => void
    const followed = followOutput(records, (readAt) => onRead(readAt))
    const delays: number[] = []
    while (delays.length < records) {
      await sleep(IDLE_MS)
      const read = new Promise<number>((resolve) => (onRead = resolve))
      const id = appended++
      const startMs = nowMs()
      await input.append(eventOf(id), { key: keyOf(id) })
      delays.push((await read) - startMs)
    }
    await followed
    return median(delays)
  },
  /** Throws unless each event has one output. */
  async checkOutput() {
    const counts = new Uint8Array(appended)
    for await (const batch of output.read())
      for (const { value } of batch) {
        counts[value.id]++
        if (value.id % CHECKED_HASH_EVERY === 0) strictEqual(value.hash, enrich(eventOf(value.id), work).hash)
      }
    deepStrictEqual(new Set(counts), new Set([1]), `${way}: an output is missing or doubled`)
  },
}

export type StageSteps = typeof steps

answerSteps(steps)
