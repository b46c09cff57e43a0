// A queue's service on virtual time, with a log in memory. The service is the production code, and everything behind its port is simulated.

import { systemErrorCode, type Timer, WalrusError } from '@walrus-log/core'
import type {
  Grant,
  QueueAnswer,
  QueueLog,
  QueueOp,
  QueueOperation,
  QueuePort,
  QueueRequest,
  TakeReply,
} from '#actors/log/queue/protocol/messages.js'
import { QueueServices } from '#actors/log/queue/service/queue-services.js'
import { unpack } from '#actors/log/values/msgpack.js'
import { type Random, randomOf } from '../../../core/test/support/random.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'
import { type Added, type Batch, MemoryLog } from './memory-log.js'

export const TARGET = { topic: 'jobs', createdMs: 1 }
export const TICK_MS = 1000
/** The store's lowest limit on garbage. */
export const SLACK_BYTES = 8192
export const never = new Promise<never>(() => {})

export type LogCall = 'open' | 'end' | 'read' | 'append' | 'trim'
/** A `late` append fails, and is stored later. After `crash`, a change may still be stored. */
export type LogFault = 'fail' | 'late' | 'crash'
export type PortOptions = Partial<Pick<QueuePort, 'sooner' | 'jobsMax' | 'pollMs' | 'isGone'>> & { isPaced?: boolean }

export const grantsOf = (reply: TakeReply | null): Grant[] =>
  reply?.grants ? (unpack(reply.grants as Uint8Array) as Grant[]) : []
export const textOf = (bytes: unknown): string => Buffer.from(bytes as Uint8Array).toString()
export const outage = (): Error => new WalrusError('ASK_TIMEOUT', 'simulated')

/** One life of the process that runs the service. */
interface Life {
  isOver: boolean
  services: QueueServices
  timers: Timer[]
  /** Rejects the calls without an answer. */
  calls: Set<(error: Error) => void>
}

export class ServiceWorld {
  readonly clock = new VirtualClock()
  readonly log = new MemoryLog()
  readonly random: Random
  /** What the services have reported, apart from simulated errors. */
  readonly failures: Error[] = []
  readonly warnings: string[] = []
  /** How often a service has opened the log. */
  opens = 0
  /** Set it to simulate a full disk: see `QueueLog.reserve`. */
  roomBytes: number | undefined
  /** The end of the last append that asked for a sync. */
  syncedEnd = 0
  delayMs = (_call: LogCall): number => 1
  faultOf = (_call: LogCall): LogFault | undefined => undefined
  /** How much a read returns. */
  readBytes = (bytesMax: number): number => bytesMax
  onStored = (_batch: Batch): void => {}
  onTrim = (_before: number): void => {}
  readonly #options: PortOptions
  readonly #watchers = new Set<() => void>()
  /** The appends and trims that may still take effect. */
  readonly #changes = new Set<Promise<unknown>>()
  #life: Life
  /** Changes when the log loses its end. */
  #history = 0

  constructor(options: PortOptions = {}, seed = 1) {
    this.clock.startDateMs = Date.UTC(2030, 0)
    this.random = randomOf(seed)
    this.#options = options
    this.#life = this.#begin()
  }

  get services(): QueueServices {
    return this.#life.services
  }

  /** Returns the offset of the first job. */
  add(...jobs: Added[]): number {
    return this.#store(this.log.addJobs(jobs, this.clock.dateMs()))
  }

  #store(batch: Batch): number {
    this.onStored(batch)
    for (const notify of [...this.#watchers]) notify()
    return batch.offset
  }

  send<Op extends QueueOp>(operation: QueueOperation<Op> & { op: Op }, process = 0): Promise<QueueAnswer<Op>> {
    const life = this.#life
    return new Promise((resolve, reject) => {
      life.calls.add(reject)
      life.services
        .handle({ ...TARGET, ...operation } as QueueRequest, process)
        .then(resolve as (answer: unknown) => void, reject)
        .finally(() => life.calls.delete(reject))
    })
  }

  /** Lets time pass until the answer arrives. */
  ask<Op extends QueueOp>(operation: QueueOperation<Op> & { op: Op }): Promise<QueueAnswer<Op>> {
    return this.clock.run(this.send<Op>(operation))
  }

  /** Kills the service's process. The next request starts another. */
  crash(): void {
    const life = this.#life
    life.isOver = true
    for (const timer of life.timers) timer.cancel()
    this.#watchers.clear()
    this.#life = this.#begin()
    for (const reject of life.calls) reject(outage())
  }

  /** Crashes, and loses the batches from this offset on. */
  loseEnd(offset: number): void {
    this.crash()
    this.#history++
    this.log.batches = this.log.batches.filter(({ next }) => next <= offset)
  }

  #begin(): Life {
    const { clock } = this
    const after = (ms: number, action: () => void): Timer => {
      life.timers.push(clock.after(ms, action))
      if (life.isOver) life.timers.at(-1)!.cancel()
      return life.timers.at(-1)!
    }
    const life: Life = {
      isOver: false,
      timers: [],
      calls: new Set(),
      services: new QueueServices({
        clock: { dateMs: clock.dateMs, after },
        nowMs: this.#options.isPaced ? clock.nowMs : undefined,
        tickMs: TICK_MS,
        isGone: () => false,
        openLog: () => this.#open(life),
        onFailed: (_, error) => {
          if (!life.isOver && (systemErrorCode(error) !== 'ASK_TIMEOUT' || error.message !== outage().message))
            this.failures.push(error)
        },
        onWarning: (message) => void this.warnings.push(message),
        ...this.#options,
      }),
    }
    return life
  }

  async #open(life: Life): Promise<QueueLog> {
    const { log, clock } = this
    const call = async <Result>(name: LogCall, action: () => Result | Promise<Result>): Promise<Result> => {
      if (life.isOver) return never
      const [fault, history] = [this.faultOf(name), this.#history]
      const isChange = name === 'append' || name === 'trim'
      if (fault === 'crash') clock.after(2 * this.random(), () => life.isOver || this.crash())
      if (fault === 'fail' || (fault === 'late' && !isChange)) throw outage()
      const ms = fault === 'late' ? 300 * this.random() : this.delayMs(name)
      const done = (ms > 0 ? clock.sleep(ms) : Promise.resolve()).then(() => {
        const isDropped = life.isOver && (!isChange || history !== this.#history || this.random() < 0.5)
        return isDropped ? undefined : action()
      })
      if (isChange) {
        this.#changes.add(done)
        void done.catch(() => {}).then(() => this.#changes.delete(done))
      }
      if (fault === 'late') throw outage()
      const result = await done
      // The acknowledgement takes time too.
      if (isChange) await clock.sleep(this.delayMs(name))
      return life.isOver ? never : (result as Result)
    }
    const roomBytes = (): number | undefined => this.roomBytes
    await Promise.allSettled(this.#changes)
    await call('open', () => this.opens++)
    return {
      get first() {
        return log.first
      },
      end: () => call('end', () => log.end()),
      read: (offset, bytesMax, use) => call('read', () => log.read(offset, this.readBytes(bytesMax), use)),
      readRanges: (ranges, bytes, use) => call('read', () => log.readRanges(ranges, bytes, use)),
      watch: (offset, wake) => {
        let timer: Timer | undefined
        const notify = (): void => {
          if (log.end() > offset && this.#watchers.delete(notify)) timer = clock.after(0, () => life.isOver || wake())
        }
        if (!life.isOver) this.#watchers.add(notify)
        notify()
        return () => {
          this.#watchers.delete(notify)
          timer?.cancel()
        }
      },
      append: (batch, isSynced) =>
        call('append', () => {
          const offset = this.#store(log.addEntry(batch, clock.dateMs()))
          if (isSynced) this.syncedEnd = offset + 1
          return offset
        }),
      trim: (before) =>
        call('trim', () => {
          this.onTrim(before)
          log.first = Math.max(log.first, before)
        }),
      reserve: {
        get roomBytes() {
          return roomBytes()
        },
        refill: () => clock.sleep(1),
      },
      close() {},
    }
  }
}
