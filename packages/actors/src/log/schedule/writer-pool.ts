import { SCHEDULE_TOPIC } from '@walrus-log/core'
import type { SchedulerPort, ScheduleTarget, TargetWriter } from '../shared/schedule.js'
import { keyOf } from './schedule-state.js'

/** Where the port limits the writers, one that has not been used for this long is closed. */
const IDLE_MS = 10_000

export const producerNameOf = (partition: number): string => `${SCHEDULE_TOPIC}/${partition}`

export interface OpenWriter {
  /** Its target's `keyOf`. */
  readonly target: string
  readonly partition: number
  readonly writer: TargetWriter
  sequenceNext: number
}

/**
 * The producers of all deliveries. On one host each holds a lane, which the application needs too. A writer that was taken is passed to
 * `keep` or `discard`.
 *
 * Invariant: `#idle.size <= max(#writersMax - #taken, 0)`.
 */
export class WriterPool {
  readonly #port: SchedulerPort
  readonly #writersMax: number
  /** By target and partition, the least recently used first. */
  readonly #idle = new Map<string, { open: OpenWriter; sweeps: number }>()
  #taken = 0
  #sweeps = 0
  #timer: { cancel(): void } | undefined
  #isClosed = false

  constructor(port: SchedulerPort) {
    this.#port = port
    this.#writersMax = port.writersMax ?? Number.POSITIVE_INFINITY
  }

  /** How many writers a step may take. At least one, so that no topic holds up another. */
  get room(): number {
    return Math.max(this.#writersMax - this.#taken, 1)
  }

  /** Unless the writer is idle, this opens a producer, which fences its predecessors. */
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

  /** The partition has all that the writer has appended. */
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

  /** The target was deleted. */
  forget(target: ScheduleTarget): void {
    const key = keyOf(target)
    for (const [name, { open }] of this.#idle) if (open.target === key) this.#closeIdle(name)
  }

  /** Writers that are taken are closed when they come back. */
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
