// Every kind of handler behind one interface, so that one test covers them all.

import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { onTestFinished } from 'vitest'
import {
  type Attempt,
  type BatchContext,
  type Consumer,
  defineJournaledActor,
  type JobQueue,
  type LogRecord,
  type QueueWorker,
  type Subscriber,
  type Walrus,
} from '#actors/index.js'
import { numbers, recordsOf } from '../transaction/support.js'

/** Gets the values of one call. */
export type Handle = (values: number[], signal?: AbortSignal) => unknown

export interface Running {
  /** Rejects if the handler ends by itself. */
  ended: Promise<unknown>
  close(options?: { deadlineMs: number }): Promise<unknown>
}

export interface Kind {
  add(walrus: Walrus, values: number[]): Promise<unknown>
  /** `batchMax` stands for `recordsMax` or `jobsMax`. The dead letters go to `dead`. */
  start(walrus: Walrus, handle: Handle, options?: Record<string, unknown>): Promise<Running>
}

export const inputOf = (walrus: Walrus) => walrus.topic<number>('in', { codec: 'json' })
const valuesIn = (records: readonly { value: number }[]): number[] => records.map(({ value }) => value)

function consumerKind(run: (consumer: Consumer<number>, handle: Handle, options: object) => Promise<void>): Kind {
  return {
    async add(walrus, values) {
      const topic = await inputOf(walrus)
      await Promise.all(values.map((value) => topic.append(value, { key: `k${value}` })))
    },
    async start(walrus, handle, { batchMax, ...options } = {}) {
      const consumer = (await inputOf(walrus)).consumer('g')
      const all = { deadLetters: 'dead', ...options, ...(batchMax !== undefined && { recordsMax: batchMax }) }
      return { ended: run(consumer, handle, all), close: (given) => consumer.close(given) }
    },
  }
}

function workerKind(run: (queue: JobQueue<number>, handle: Handle, options: object) => QueueWorker): Kind {
  return {
    add: async (walrus, values) => (await walrus.queue('in')).addAll(values.map((input) => ({ input }))),
    async start(walrus, handle, { batchMax, ...options } = {}) {
      const all = { deadLetters: 'dead', ...options, ...(batchMax !== undefined && { jobsMax: batchMax }) }
      const worker = run(await walrus.queue<number>('in'), handle, all)
      return { ended: worker.closed, close: (given) => worker.close(given) }
    },
  }
}

/** The positions of a database, used as the guide says. */
export class Positions {
  readonly #stored = new Map<number, string>()
  readonly load = (): string[] => [...this.#stored.values()]

  store({ positions, previous }: BatchContext): void {
    for (const [partition, position] of previous)
      if ((this.#stored.get(partition) ?? null) !== position) throw new Error('another call has stored these records')
    for (const [partition, position] of positions) this.#stored.set(partition, position)
  }
}

export const BATCH_KINDS: Record<string, Kind> = {
  transformBatch: consumerKind((consumer, handle, options) =>
    consumer.transformBatch((records, { signal }) => handle(valuesIn(records), signal), options),
  ),
  eachBatch: consumerKind((consumer, handle, options) =>
    consumer.eachBatch((records, { signal }) => handle(valuesIn(records), signal), {
      waitMs: 0,
      ...options,
    }),
  ),
  'eachBatch with positions': consumerKind((consumer, handle, options) => {
    const positions = new Positions()
    const store = async (records: LogRecord<number>[], context: BatchContext) => {
      await handle(valuesIn(records), context.signal)
      positions.store(context)
    }
    return consumer.eachBatch(store, { waitMs: 0, positions: positions.load, ...options })
  }),
  workBatch: workerKind((queue, handle, options) =>
    queue.workBatch(async (jobs, { signal }) => {
      await handle(
        jobs.map(({ input }) => input),
        signal,
      )
    }, options),
  ),
}

export const KINDS: Record<string, Kind> = {
  each: consumerKind((consumer, handle, options) =>
    consumer.each(({ value }, { signal }) => handle([value], signal), options),
  ),
  transform: consumerKind((consumer, handle, options) =>
    consumer.transform(({ value }, { signal }) => handle([value], signal), options),
  ),
  work: workerKind((queue, handle, options) =>
    queue.work(async (input, { signal }) => void (await handle([input], signal)), options),
  ),
  ...BATCH_KINDS,
  'a subscription of entities': {
    add: consumerKind(async () => {}).add,
    async start(walrus, handle, options) {
      const commands = () => ({
        onRecords: async (records: readonly { value: number }[]) => void (await handle(valuesIn(records))),
      })
      const entities = await walrus.entities(
        defineJournaledActor<Subscriber<number>, number, number>({ initial: 0, apply: (sum) => sum, commands }),
        {
          topic: 'e',
        },
      )
      const all = { group: 'g', deadLetters: 'dead', retryMs: [], ...options }
      const subscription = await walrus.subscribe(await inputOf(walrus), entities as never, all)
      return { ended: subscription.ended, close: (given) => subscription.stop(given) }
    },
  },
}

export async function lettersOf(walrus: Walrus): Promise<{ value: number; attempts: number; error: string }[]> {
  const letters = await recordsOf(await walrus.topic<number>('dead', { codec: 'json' }))
  return letters.map(({ value, headers }) => {
    const { attempts, error } = headers!['walrus-dead-letter'] as { attempts: number; error: string }
    return { value, attempts, error }
  })
}

/** Collects the messages of both channels. */
export function collectAttempts(): Attempt[] {
  const attempts: Attempt[] = []
  const note = (message: unknown) => void attempts.push(message as Attempt)
  for (const name of ['walrus-log:job:attempt', 'walrus-log:record:attempt']) {
    subscribe(name, note)
    onTestFinished(() => void unsubscribe(name, note))
  }
  return attempts
}

export const allBut = (count: number, ...missing: number[]): number[] =>
  numbers(count).filter((value) => !missing.includes(value))
export const sorted = (values: Iterable<number>): number[] => [...values].sort((one, other) => one - other)
