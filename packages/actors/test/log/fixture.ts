import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { Worker } from 'node:worker_threads'
import { expect, onTestFinished, vi } from 'vitest'
import {
  type OpenOptions,
  type ReadOptions,
  type Topic,
  Walrus,
  WalrusError,
  type WalrusErrorCode,
} from '#actors/index.js'
import { WalrusError as UnbundledError } from '../../../core/dist/errors.js'
import { timesOf } from '../../../core/test/support/stride.js'
import { EVENTUALLY } from '../../../core/test/support/waiting.js'

export { randomOf, SEED } from '../support/random.js'

/** Creates a directory that is removed when the current test ends. */
export function temporaryDirectory(): string {
  const directory = fs.mkdtempSync(path.join(os.tmpdir(), 'walrus-log-'))
  onTestFinished(() => fs.rmSync(directory, { recursive: true, force: true }))
  return directory
}

/**
 * Opens a log that is closed when the test ends. Durability defaults to `os`, so that tests do not wait for syncs. A test that inspects or
 * spies on internals must pass the unbundled `#actors/walrus/walrus.js` as `entry`, because the package's bundle has its own copies of
 * those modules.
 */
export async function openLog(
  directory = temporaryDirectory(),
  options: OpenOptions = {},
  entry: Pick<typeof Walrus, 'open'> = Walrus,
): Promise<Walrus> {
  const walrus = await entry.open(directory, { durability: 'os', writerThreadsMax: timesOf(1, 2), ...options })
  onTestFinished(() => walrus.close().catch(() => {}))
  return walrus
}

/**
 * Like `openLog`, but starts one or two threads fewer. It is for tests of what lies above the writer. A test of the writer, of its thread's
 * death or of a stalled disk needs `openLog`.
 */
export const openInlineLog: typeof openLog = (directory, options, entry) =>
  openLog(directory, { writers: 'inline', ...options }, entry)

/** A record copied out of its batch. */
export interface CopiedRecord<Value> {
  partition: number
  offset: number
  timestamp: number
  value: Value
  key: string | null
  headers: Record<string, unknown> | null
}

export async function readAll<Value>(topic: Topic<Value>, options: ReadOptions = {}): Promise<CopiedRecord<Value>[]> {
  const records: CopiedRecord<Value>[] = []
  for await (const batch of topic.read(options)) {
    for (const { partition, offset, timestamp, value, key, headers } of batch) {
      const copy = value instanceof Uint8Array ? (Uint8Array.prototype.slice.call(value) as Value) : value
      records.push({ partition, offset, timestamp, value: copy, key: key && Buffer.from(key).toString(), headers })
    }
  }
  return records
}

/** Reads the values of one partition, and checks that their offsets are consecutive. */
export async function readValues<Value>(topic: Topic<Value>, partition = 0): Promise<Value[]> {
  const records = await readAll(topic, { partition })
  const first = records[0]?.offset ?? 0
  expect(records.map(({ offset }) => offset)).toEqual(records.map((_record, index) => first + index))
  return records.map(({ value }) => value)
}

/** Repeats a check until it does not throw. */
export const untilPasses = (check: () => unknown): Promise<void> =>
  vi.waitFor(async () => void (await check()), EVENTUALLY)

export const errorOf = (promise: Promise<unknown>): Promise<WalrusError> =>
  promise.then(
    (value) => {
      throw new Error(`expected an error, but resolved to ${JSON.stringify(value)}`)
    },
    (error) => error,
  )

/** Expects `action` to reject or throw with this code and these fields. */
export async function expectRefusal(
  action: Promise<unknown> | (() => unknown),
  code: WalrusErrorCode,
  fields: Record<string, unknown> = {},
): Promise<void> {
  const error = await errorOf(typeof action === 'function' ? (async () => action())() : action)
  // A log that was opened through single modules has their copy of the class.
  expect(error).toBeInstanceOf(error instanceof UnbundledError ? UnbundledError : WalrusError)
  expect(error).toMatchObject({ code, ...fields })
}

/** Sends all values, waiting on backpressure. */
export async function sendAll<Value>(
  producer: { send(value: Value): boolean; ready(): Promise<void> },
  values: Iterable<Value>,
): Promise<void> {
  for (const value of values) while (!producer.send(value)) await producer.ready()
}

export const workerUrl = (name: string): URL => new URL(`../workers/log-${name}.js`, import.meta.url)

/** Runs a script from `test/workers` in a worker thread. */
export class TestThread {
  readonly worker: Worker
  readonly ended: Promise<number>
  readonly #messages: unknown[] = []
  readonly #waiting: { resolve: (message: unknown) => void; reject: (error: Error) => void }[] = []
  #error: Error | undefined

  constructor(name: string, workerData: object) {
    this.worker = new Worker(workerUrl(name), { workerData })
    this.worker.on('message', (message) => {
      const next = this.#waiting.shift()
      if (next === undefined) this.#messages.push(message)
      else next.resolve(message)
    })
    this.worker.on('error', (error) => this.#fail(error as Error))
    this.ended = new Promise((resolve) => this.worker.on('exit', resolve))
    void this.ended.then((code) => this.#fail(new Error(`the thread ended with code ${code}`)))
    onTestFinished(async () => void (await this.worker.terminate()))
  }

  /** Resolves to the worker's next message. */
  next<Message>(): Promise<Message> {
    if (this.#messages.length > 0) return Promise.resolve(this.#messages.shift() as Message)
    if (this.#error !== undefined) return Promise.reject(this.#error)
    return new Promise((resolve, reject) => {
      this.#waiting.push({ resolve: resolve as (message: unknown) => void, reject })
    })
  }

  post(message: unknown): void {
    this.worker.postMessage(message)
  }

  ask<Reply>(message: unknown): Promise<Reply> {
    this.post(message)
    return this.next<Reply>()
  }

  #fail(error: Error): void {
    this.#error ??= error
    for (const { reject } of this.#waiting.splice(0)) reject(this.#error)
  }
}

/** Runs a script from `test/workers` in a child process. */
export function startProcess(name: string, argument: object, execArgv: string[] = []): ChildProcess {
  const child = fork(workerUrl(name), [JSON.stringify(argument)], {
    execArgv,
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  })
  onTestFinished(() => endProcess(child))
  return child
}

/** Kills the process and waits for its exit, so that it cannot create a file in a directory that is being removed. */
async function endProcess(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  const end = once(child, 'exit')
  child.kill('SIGKILL')
  await end
}

/** Waits for the process to exit, and returns its messages and exit code. */
export async function runProcess<Message>(
  name: string,
  argument: object,
  execArgv: string[] = [],
): Promise<{ messages: Message[]; code: number | null }> {
  const child = startProcess(name, argument, execArgv)
  const messages: Message[] = []
  child.on('message', (message) => messages.push(message as Message))
  const [code] = (await once(child, 'close')) as [number | null]
  return { messages, code }
}

/**
 * Waits until no other thread of this process is runnable, so that all pending work is done however busy the machine is. On platforms other
 * than Linux, it just waits for some turns of the event loop.
 */
export async function othersAsleep(): Promise<void> {
  for (let idleChecks = 0; idleChecks < 3;) {
    for (let turn = 0; turn < 100; turn++) await new Promise((resolve) => setImmediate(resolve))
    idleChecks = isAnyOtherRunnable() ? 0 : idleChecks + 1
  }
}

function isAnyOtherRunnable(): boolean {
  if (process.platform !== 'linux') return false
  for (const thread of fs.readdirSync('/proc/self/task')) {
    if (Number(thread) === process.pid) continue
    try {
      const stat = fs.readFileSync(`/proc/self/task/${thread}/stat`, 'utf8')
      // The state follows the name, which may contain any character. R is runnable, and D is waiting for the disk.
      if ('RD'.includes(stat[stat.lastIndexOf(')') + 2])) return true
    } catch {
      // The thread has exited since the listing.
    }
  }
  return false
}

/** The files under `directory` that this process has open, or undefined on platforms other than Linux. */
export function openFilesBelow(directory: string): string[] | undefined {
  if (process.platform !== 'linux') return undefined
  const real = fs.realpathSync(directory)
  const files: string[] = []
  for (const descriptor of fs.readdirSync('/proc/self/fd')) {
    try {
      const file = fs.readlinkSync(`/proc/self/fd/${descriptor}`)
      if (file.startsWith(real)) files.push(file)
    } catch {
      // The descriptor used for the listing is already closed.
    }
  }
  return files
}
