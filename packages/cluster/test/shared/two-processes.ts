import path from 'node:path'
import type { OpenOptions, Topic, Walrus } from '@walrus-log/actors'
import { ServedTopic } from '@walrus-log/actors/internal/log/raw/served-topic.js'
import { CONFIG_FILE, noteLoss, publishFile, readWholeFile, WATERMARKS_FILE } from '@walrus-log/core'
import { expect, onTestFinished, vi } from 'vitest'
import { DISKS } from '../../../actors/test/simulation/simulated-host.js'
import { randomOf } from '../../../core/test/support/random.js'
import { OneHost, type Sharer } from './one-host.js'

const DIRECTORY = path.join(DISKS, 'host', 'data', 'default')
const PAUSE_MS = 20_000
const WAIT_MS_MAX = 60_000

export const named = (name: string, count: number): string[] =>
  Array.from({ length: count }, (_, at) => `${name} ${at}`)
export const open = (walrus: Walrus, name = 'orders') => walrus.topic(name, { codec: 'utf8' }) as Promise<Topic<string>>

export async function appendAll(topic: Topic<string>, values: string[]): Promise<void> {
  for (const value of values) await topic.append(value)
}

/** Collects the values, and then the error. */
export function collect(batches: AsyncIterable<Iterable<{ value: unknown }>>): {
  values: unknown[]
  end: Promise<unknown>
} {
  const values: unknown[] = []
  const read = async (): Promise<void> => {
    for await (const batch of batches) for (const { value } of batch) values.push(value)
  }
  return { values, end: read().catch((error) => error) }
}

/** An owner, and a second process whose parts are returned. Both have the topic `orders` open. */
export async function scene({ isDirect = true, options = {} as OpenOptions } = {}) {
  const host = new OneHost(randomOf(1), options)
  host.refusesDirect = !isDirect
  const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => host.release().finally(() => warnings.mockRestore()))
  const { disk } = host
  const until = async (isSo: () => boolean): Promise<void> => expect(await host.pass(WAIT_MS_MAX, isSo)).toBe(true)
  async function done<Result>(work: Promise<Result>): Promise<Result> {
    let isOver = false
    void Promise.allSettled([work]).then(() => {
      isOver = true
    })
    await until(() => isOver)
    return work
  }
  async function start({ hasRelay = true } = {}) {
    let started!: { walrus: Walrus; sharer: Sharer }
    await done(
      host.start(
        async (walrus, sharer) => {
          started = { walrus, sharer }
        },
        { hasRelay },
      ),
    )
    const { walrus, sharer } = started
    const begin = <Result>(action: () => Result | Promise<Result>): Promise<Result> =>
      new Promise<Result>((resolve) => sharer.main.post(() => resolve(action())))
    const run = <Result>(action: () => Result | Promise<Result>) => done(begin(action))
    return { walrus, sharer, begin, run, orders: await run(() => open(walrus)) }
  }
  function filesIn(folder: string): [string, Uint8Array][] {
    return disk.list(folder).flatMap((name) => {
      const file = path.join(folder, name)
      try {
        return filesIn(file)
      } catch {
        return [[file, readWholeFile(disk, file)]]
      }
    })
  }
  const [owner, survivor] = [await start(), await start()]
  let copy: [string, Uint8Array][] = []
  return {
    ...survivor,
    host,
    owner,
    until,
    done,
    start,
    async save(): Promise<void> {
      await host.pass(3000)
      copy = filesIn(DIRECTORY)
    },
    /**
     * Puts the saved files back, or `only` one topic's and the watermarks. A new process then appends `values`, and does `more`, before the
     * survivor continues.
     */
    async restore(values: string[], more?: (walrus: Walrus) => Promise<unknown>, only = '') {
      host.freeze([survivor.sharer.main, survivor.sharer.forwarder], PAUSE_MS)
      host.kill(owner.sharer)
      const folder = path.join(DIRECTORY, only)
      const files = copy.filter(([file]) => file.startsWith(folder + path.sep) || file.endsWith(WATERMARKS_FILE))
      disk.removeTree(folder)
      for (const [file, bytes] of files) {
        disk.makeDirectory(path.dirname(file))
        publishFile(disk, path.dirname(file), path.basename(file), bytes)
      }
      for (const [file] of files) if (file.endsWith(CONFIG_FILE)) noteLoss(disk, path.dirname(file), 'restore')
      const next = await start()
      await next.run(() => appendAll(next.orders, values).then(() => more?.(next.walrus)))
      expect(survivor.sharer.main.isStopped).toBe(true)
      await until(() => !survivor.sharer.main.isStopped)
      return next
    },
  }
}

/** Delays the owner's answers to the next batch. */
export function delayAnswer({ forwarder }: Sharer, ms: number): void {
  const { append } = ServedTopic.prototype
  vi.spyOn(ServedTopic.prototype, 'append').mockImplementationOnce(function (this: ServedTopic, batch, settle, fail) {
    append.call(this, batch, (outcome) => forwarder.machine.after(ms, () => settle(outcome)), fail)
  })
}
