// The main module of a handler's child process. It loads the module, and runs one call at a time.

// biome-ignore lint/style/noRestrictedImports: it only wraps a pipe to the parent
import { Socket } from 'node:net'
import { decodeThrown, encodeError, invalidOption, isError, WalrusError } from '@walrus-log/core'
import { checkTransform, ReturnedOutput, refusingResults } from '../../log/groups/each/each-options.js'
import { textsOf } from '../../log/groups/each/sink-positions.js'
import { callWorkBatch } from '../../log/queue/batch-context.js'
import type { LogRecord } from '../../log/read/batch.js'
import type { TransactionRecordOptions } from '../../log/transaction/transaction-options.js'
import { codecOf, type ValueCodec } from '../../log/values/codec.js'
import { entryUrl } from '../../runtime/entries.js'
import { loadModule } from '../../runtime/threads/module-loader.js'
import { startThread } from '../../runtime/threads/start-thread.js'
import { setImmediate } from '../../runtime/timers.js'
import { propagation } from '../../runtime/tracing/active-context.js'
import { inTraceOf } from '../../runtime/tracing/records.js'
import { flushSpans } from '../../system/threads/flush-spans.js'
import { type HandlerModule, startModule } from '../module-hooks.js'
import { inTrace, RemoteCall } from '../remote-call.js'
import { RemoteJob, type WorkerLink } from '../remote-job.js'
import { Channel, type Handlers } from './channel.js'
import { addOutput, childWalrus } from './child-log.js'
import { killGroup } from './kill-group.js'
import {
  CHANNEL_FD,
  type ChildCalls,
  type LoadRequest,
  type ParentCalls,
  type SentResult,
  type Trace,
  type WatchdogData,
} from './messages.js'
import { Outputs, unpackRecords } from './sent-records.js'

type Handle = (input: unknown, context: unknown) => unknown
type AppendFor = (input: number) => (topic: unknown, value: unknown, options?: TransactionRecordOptions) => void

const begun = new Uint8Array(new SharedArrayBuffer(1))
const end = (): void => killGroup(process.pid)

// These are set by `load`.
let module: HandlerModule
let handle: Handle
let codec: ValueCodec
let walrus: unknown

let current: RemoteCall | undefined

/** Resolves once this process can no longer outlive its parent. */
function startWatchdog(): Promise<unknown> {
  const data: WatchdogData = { memoryBytesMax: Number(process.argv[2]), begun }
  const watchdog = startThread(entryUrl('process-watchdog'), { name: 'watchdog', data })
  void watchdog.ended.then(({ error }) => {
    parent.tell('failing', encodeError(error))
    end()
  })
  return new Promise((resolve) => watchdog.onMessage(resolve))
}

async function load({
  kind,
  url,
  args: sent,
  source,
  directory,
}: LoadRequest): Promise<ReturnType<ChildCalls['load']>> {
  const args = sent === null ? undefined : (await import('./sent-args.js')).unpackArgs(sent)
  await watching
  codec = codecOf(source)
  walrus = childWalrus(parent, directory)
  module = await startModule({ load: loadModule, walrus: () => walrus }, url, args)
  handle = module.handle as Handle
  try {
    if (kind === 'transform' || kind === 'transformBatch') {
      checkTransform(handle, {}, source.name)
      handle = refusingResults(handle)
    }
  } catch (error) {
    await module.stop()
    throw error
  }
  const exported = Object.keys(module.exports).filter((name) => module.exports[name] != null)
  return { exported, warning: module.warning }
}

/** Makes `call` the one that `abort` reaches, and shows the watchdog that it has begun. */
async function running<Result>(call: RemoteCall, run: () => Result): Promise<Awaited<Result>> {
  Atomics.add(begun, 0, 1)
  current = call
  try {
    return await run()
  } finally {
    current = undefined
  }
}

/** The signal is a getter, so that it is only created if the handler uses it. */
const withSignal = <Context extends object>(context: Context, call: RemoteCall) =>
  Object.defineProperty(context, 'signal', {
    enumerable: true,
    configurable: true,
    get: () => call.signal,
  }) as Context & Pick<RemoteCall, 'signal'>

const callHandler = (trace: Trace, input: unknown, context: object, call = new RemoteCall()): Promise<unknown> =>
  running(call, () => inTrace(trace, () => handle(input, withSignal(context, call))))

/** Resolves to the outputs, or to the message of a `ReturnedOutput`. */
async function transform(
  trace: Trace,
  input: unknown,
  contextOf: (appendFor: AppendFor) => object,
): Promise<Uint8Array | string> {
  const call = new RemoteCall()
  let outputs: Outputs | undefined = new Outputs()
  const appendFor: AppendFor = (index) => (topic, value, options) => {
    call.throwIfAborted()
    if (outputs === undefined)
      throw new WalrusError('CLOSED', 'the transaction has ended; await all work before your function returns')
    addOutput(outputs, index, topic, value, options)
  }
  try {
    await callHandler(trace, input, contextOf(appendFor), call)
    return outputs.bytes
  } catch (error) {
    if (!ReturnedOutput.is(error)) throw error
    const { code, message } = error as ReturnedOutput
    return message.slice(`${code}: `.length)
  } finally {
    outputs = undefined
  }
}

/** Writes to a pipe may be pending. The parent limits the wait. */
const drained = (stream: NodeJS.WriteStream): Promise<unknown> =>
  new Promise((resolve) => (stream.writableLength === 0 ? resolve(undefined) : stream.write('', resolve)))

const sendable = (result: Uint8Array | null | Error): SentResult =>
  isError(result) ? { error: encodeError(result) } : result

const worker: WorkerLink = {
  progress: (call, progress) => parent.tell('progress', call, progress),
  async save(call, state) {
    const refusal = await parent.ask('save', call, state)
    return refusal && { ...refusal, error: decodeThrown(refusal.error) }
  },
  bytesWaiting: () => parent.bytesWaiting,
}

const calls: Handlers<ChildCalls> = {
  load,
  async each(sent, attempt, trace) {
    await callHandler(trace, unpackRecords(sent, codec)[0], { attempt })
  },
  transform: (sent, attempt, trace) =>
    transform(trace, unpackRecords(sent, codec)[0], (appendFor) => ({ attempt, append: appendFor(0) })),
  transformBatch(sent, trace) {
    const records = unpackRecords(sent, codec)
    const indexes = new Map<LogRecord, number>()
    for (let index = 0; index < records.length; index++) indexes.set(records[index], index)
    return transform(trace, records, (appendFor) => ({
      transactionOf(record: LogRecord) {
        const index = indexes.get(record)
        if (index === undefined) throw invalidOption('record', 'one of the records of this call', record)
        const append = appendFor(index)
        if (!propagation.isOn) return { append }
        // Each output continues the trace of its own record.
        return { append: (...args: Parameters<typeof append>) => inTraceOf(record, () => append(...args)) }
      },
    }))
  },
  async eachBatch(sent, attempt, [after, before], trace) {
    const [positions, previous] = [new Map(after), new Map(before)]
    let usesPositions = false
    const used = <Value>(map: Value): Value => {
      usesPositions = true
      return map
    }
    await callHandler(trace, unpackRecords(sent, codec), {
      attempt,
      get positions() {
        return used(positions)
      },
      get previous() {
        return used(previous)
      },
    })
    return usesPositions
  },
  async positions() {
    const positions = module.exports['positions'] as () => unknown
    return textsOf(await running(new RemoteCall(), () => inTrace(null, positions)))
  },
  async work(...start) {
    const job = new RemoteJob(start, worker)
    const answer = await running(job, () => job.run(handle, codec, walrus))
    return isError(answer) ? sendable(answer) : answer
  },
  async workBatch(jobs, trace) {
    const call = new RemoteCall()
    const work = () => callWorkBatch(handle as never, codec, jobs, withSignal({ walrus }, call))
    return (await running(call, () => inTrace(trace, work)))?.map(sendable)
  },
  abort: (reason) => current?.abort(decodeThrown(reason)),
  async stop() {
    const problem = await module.stop()
    await Promise.all([flushSpans().catch(() => {}), ...[process.stdout, process.stderr].map(drained)])
    // The module's listeners may flush a file. The signal then skips the destructors of addons, which may hang or abort.
    setImmediate(() => process.once('exit', end).exit())
    return problem
  },
}

// A service manager may signal every process of the service. The parent decides when this one ends.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => {})
// Without the pipe, the event loop could run empty, and exit before the watchdog has ended what the module has started.
const pipe = new Socket({ fd: CHANNEL_FD, readable: true, writable: true }).on('close', end)
const parent: Channel<ParentCalls, ChildCalls> = new Channel(pipe, calls, end)
const watching = startWatchdog()
process.on('uncaughtExceptionMonitor', (error) => {
  const isCaught = process.listenerCount('uncaughtException') > 0 || process.hasUncaughtExceptionCaptureCallback()
  if (!isCaught) parent.tell('failing', encodeError(error))
})
