import { SCHEDULE_TOPIC } from '@walrus-log/core'
import type { SchedulerPort, ScheduleTarget, TargetWriter } from './protocol.js'
import { keyOf } from './schedule-state.js'

/** If the port limits the number of writers, a writer that has been idle for this long is closed. */
const IDLE_MS = 10_000

export const producerNameOf = (partition: number): string => `${SCHEDULE_TOPIC}/${partition}`

export interface OpenWriter {
  /** The key of the writer's target, from `keyOf`. */
  readonly target: string
  readonly partition: number
  readonly writer: TargetWriter
  sequenceNext: number
}

/**
 * The producers of all deliveries. On one host, each occupies a lane that the application could otherwise use. Every writer from `take`
 * must be passed to `keep` or `discard`.
 *
 * Invariant: `#idle.size <= max(#writersMax - #taken, 0)`.
 */
export class WriterPool {
  readonly #port: SchedulerPort
  readonly #writersMax: number
  /** By target and partition, least recently used first. */
  readonly #idle = new Map<string, { open: OpenWriter; sweeps: number }>()
  #taken = 0
  #sweeps = 0
  #timer: { cancel(): void } | undefined
  #isClosed = false

  constructor(port: SchedulerPort) {
    this.#port = port
    this.#writersMax = port.writersMax ?? Number.POSITIVE_INFINITY
  }

  /** How many writers a step may take. Always at least one, so that no topic blocks another. */
  get room(): number {
    return Math.max(this.#writersMax - this.#taken, 1)
  }

  /** Reuses an idle writer, or opens a new producer, which fences its predecessors. */
  async take(target: ScheduleTarget, partition: number): Promise<OpenWriter> {
    const key = `${keyOf(target)} ${partition}`
    const idle = this.#idle.get(key)
    this.#taken++
    if (idle !== undefined) {
      this.#idle.delete(key)
      return idle.open
    }
    this.#evict()
    try {
      const writer = await this.#port.openWriter(target, partition, producerNameOf(partition))
      return { target: keyOf(target), partition, writer, sequenceNext: writer.sequenceFirst }
    } catch (error) {
      this.#taken--
      throw error
    }
  }

  /** Returns a writer to the pool. All of its appends must have succeeded. */
  keep(open: OpenWriter): void {
    if (this.#isClosed) return this.discard(open)
    this.#taken--
    this.#idle.set(`${open.target} ${open.partition}`, { open, sweeps: this.#sweeps })
    this.#evict()
    this.#sweepSoon()
  }

  discard({ writer }: OpenWriter): void {
    this.#taken--
    writer.close()
  }

  /** Closes the idle writers of a deleted target. */
  forget(target: ScheduleTarget): void {
    const key = keyOf(target)
    for (const [name, { open }] of this.#idle) if (open.target === key) this.#closeIdle(name)
  }

  /** Writers that are in use are closed when they are returned. */
  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    for (const key of this.#idle.keys()) this.#closeIdle(key)
  }

  #evict(): void {
    while (this.#idle.size > 0 && this.#idle.size + this.#taken > this.#writersMax)
      this.#closeIdle(this.#idle.keys().next().value!)
  }

  #sweepSoon(): void {
    if (this.#idle.size === 0 || this.#port.writersMax === undefined) return
    this.#timer ??= this.#port.clock.after(IDLE_MS, () => {
      this.#timer = undefined
      for (const [key, { sweeps }] of this.#idle) if (sweeps < this.#sweeps) this.#closeIdle(key)
      this.#sweeps++
      this.#sweepSoon()
    })
  }

  #closeIdle(key: string): void {
    this.#idle.get(key)!.open.writer.close()
    this.#idle.delete(key)
  }
}
