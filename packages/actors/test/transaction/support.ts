import fs from 'node:fs'
import path from 'node:path'
import { NodeFileSystem, verifyLog } from '@walrus-log/core'
import { expect, onTestFinished, vi } from 'vitest'
import type { OpenOptions, Topic, Walrus } from '#actors/index.js'
import { openLog, workerUrl } from '../log/fixture.js'

/** Creates a topic with the numbers below `count`, spread round-robin. */
export async function fill(walrus: Walrus, name: string, count: number, partitions = 1): Promise<Topic<number>> {
  const topic = await walrus.topic<number>(name, { codec: 'json', partitions })
  const producers = Array.from({ length: partitions }, (_, partition) => topic.producer({ partition }))
  await Promise.all(Array.from({ length: count }, (_, number) => producers[number % partitions].append(number)))
  await Promise.all(producers.map((producer) => producer.close()))
  return topic
}

export async function recordsOf<Value>(topic: Topic<Value>) {
  const records = []
  for await (const batch of topic.read())
    for (const { partition, key, headers, timestamp, value } of batch)
      records.push({
        partition,
        key: key && Buffer.from(key).toString(),
        headers,
        timestamp,
        value: (value instanceof Uint8Array ? new Uint8Array(value) : value) as Value,
      })
  return records
}

export const valuesOf = async <Value>(topic: Topic<Value>): Promise<Value[]> =>
  (await recordsOf(topic)).map(({ value }) => value)

export const numbers = (count: number): number[] => [...Array(count).keys()]

export function deferred(): { promise: Promise<unknown>; resolve(value?: unknown): void } {
  let resolve!: (value?: unknown) => void
  const promise = new Promise((settle) => {
    resolve = settle
  })
  return { promise, resolve }
}

export const codeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'resolved',
    (error) => error.code,
  )

/** Collects the test's warnings instead of printing them. */
export function collectWarnings(): string[] {
  const warnings: string[] = []
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation((warning) => void warnings.push(String(warning)))
  onTestFinished(() => spy.mockRestore())
  return warnings
}

export const sortedValuesOf = async (topic: Topic<number>): Promise<number[]> =>
  (await valuesOf(topic)).sort((one, other) => one - other)

/** A fault in the segments of one topic. See `workers/log-topic-faults.js`. */
export interface TopicFault {
  topic: string
  call: 'write' | 'sync' | 'after write' | 'after sync'
  /** An error code, or: kill the process, end the thread, or block until the fault is replaced. */
  action: 'ENOSPC' | 'EIO' | 'kill' | 'exit' | 'hold'
  /** The first call that fails, counted from 1. */
  at?: number
  /** Default: all further calls. */
  times?: number
}

export const FAULTY = { fileSystem: workerUrl('topic-faults') }

/** Replaces the log's fault. Without `fault`, the disk works again. */
export function inject(directory: string, fault?: TopicFault): void {
  fs.writeFileSync(path.join(directory, 'hits'), '')
  fs.writeFileSync(path.join(directory, 'fault.new'), JSON.stringify(fault ?? {}))
  fs.renameSync(path.join(directory, 'fault.new'), path.join(directory, 'fault'))
}

export const untilHit = (directory: string): Promise<void> =>
  expect.poll(() => fs.statSync(path.join(directory, 'hits')).size, { interval: 2 }).toBeGreaterThan(0)

/** A stage from `orders` to `invoices` and `audit`, none of whose topics syncs an ordinary append. */
export async function shopOf(walrus: Walrus) {
  const orders = await walrus.topic<number>('orders', { codec: 'json', partitions: 2 })
  const invoices = await walrus.topic<number>('invoices', { codec: 'json' })
  const audit = await walrus.topic<number>('audit', { codec: 'json', durability: 'none' })
  const write = (tx: Parameters<Parameters<Walrus['transaction']>[0]>[0], value: number): void => {
    tx.append(invoices, value)
    tx.append(audit, value)
  }
  return {
    walrus,
    orders,
    invoices,
    audit,
    write,
    /** Commits one value to both outputs. */
    commit: (value: number) => walrus.transaction((tx) => write(tx, value)),
    /** Runs the stage to the end of `orders`. */
    bill: (max = 10) =>
      orders.consumer('billing', { follow: false }).transform(({ value }, tx) => write(tx, value), { recordsMax: max }),
    /** Checks that both outputs have the same values in the same order, and returns them sorted. */
    async outputs(): Promise<number[]> {
      expect(await valuesOf(audit)).toEqual(await valuesOf(invoices))
      return sortedValuesOf(invoices)
    },
  }
}

export const openShop = async (directory: string, options: OpenOptions = {}) =>
  shopOf(await openLog(directory, { ...FAULTY, ...options }))

/** Runs `walrus verify` on a closed log, and returns its findings. */
export const verify = (root: string, repair?: 'cut') =>
  [
    ...verifyLog({
      fs: new NodeFileSystem(),
      directory: path.join(root, 'default'),
      nowMs: Date.now(),
      ...(repair && { repair }),
    }),
  ]
    .flatMap((report) => [report, ...report.partitions])
    .flatMap(({ findings }) => findings)

/** Commits four values, and cuts the last three off `invoices` with a repair. The next opening leaves it with 100 and, at offset 3, 103. */
export async function loseEnd(directory: string): Promise<void> {
  const { walrus, commit } = await openShop(directory)
  for (const value of [100, 777_777, 102, 103]) await commit(value)
  await walrus.close()
  const segment = path.join(directory, 'default', 'invoices', '0', `${'0'.repeat(20)}.log`)
  fs.writeFileSync(segment, fs.readFileSync(segment, 'latin1').replace('777777', '777778'), 'latin1')
  expect(verify(directory, 'cut')).not.toEqual([])
}
