// A queue's service on virtual time, for scripted stories.

import { expect } from 'vitest'
import type {
  Grant,
  JobNote,
  OutcomeKind,
  QueueSettings,
  SentJob,
  TakeReply,
  TakeRequest,
} from '#actors/log/queue/protocol/messages.js'
import type { Added } from './memory-log.js'
import { grantsOf, type PortOptions, ServiceWorld, TICK_MS } from './service-world.js'

export const MIB = 1024 * 1024
/** Checkpoints and cleaning come as soon as they can. */
export const EAGER: PortOptions = { sooner: () => 0 }

export const jobsOf = (count: number, prefix = 'job'): Added[] =>
  Array.from({ length: count }, (_, index) => ({ id: `${prefix} ${index}`, input: `${prefix} ${index}` }))

/** A world with one worker, whose requests the test makes. */
export class Script extends ServiceWorld {
  sequence = 0

  /** Sends a take, and lets no time pass. */
  poll(fields: Partial<TakeRequest> = {}): Promise<TakeReply | null> {
    const usual = { worker: 1, parallel: 1, running: [], ending: [], knowsSuspects: false, takesSuspect: false }
    return this.send({ op: 'take', ...usual, sequence: ++this.sequence, ...fields })
  }

  async take(fields: Partial<TakeRequest> = {}): Promise<Grant[]> {
    return grantsOf(await this.clock.run(this.poll(fields), 60_000))
  }

  async report(grants: Grant[], kind: OutcomeKind, note: JobNote = null, sequence = this.sequence): Promise<void> {
    const outcomes = grants.map(([job, , , , mark]) => [job, sequence, kind, 0, note, mark])
    await this.ask({ op: 'report', worker: 1, outcomes: outcomes as never, progress: [] })
  }

  /** Adds the jobs, and runs them. */
  async finish(jobs: Added[], kind: OutcomeKind, note: JobNote): Promise<void> {
    this.add(...jobs)
    await this.report(await this.take({ parallel: jobs.length }), kind, note)
  }

  /** Keeps the worker alive, as its relay would. */
  beat(): void {
    const again = (): void => this.beat()
    this.send({ op: 'beat', worker: 1, host: 'host', pid: 1 }).then(again, again)
  }

  /** Writes so much garbage, in records that lose their id to a job that waits for ever. */
  async litter(bytes: number, recordBytes = 1000): Promise<void> {
    for (let left = bytes; left > 0; left -= recordBytes) {
      this.add({ id: 'litter', input: '.'.repeat(recordBytes), dueAt: Number.MAX_SAFE_INTEGER })
      await this.ask({ op: 'counts' })
    }
    await this.clock.pass(100)
  }

  /** Makes the worker wait in a take that the last entry has an offer for. */
  async idle(fields: Partial<TakeRequest> = {}): Promise<{ reply: Promise<TakeReply | null> }> {
    if (this.sequence === 0) await this.take(fields)
    const reply = this.poll(fields)
    reply.catch(() => {})
    await this.configure({ keepMax: 1000 + this.sequence })
    expect(this.log.entries.at(-1)!.entry!.offer).toEqual([1, 0, this.sequence])
    return { reply }
  }

  /** No further entry is stored, until the service crashes. */
  failAppends(): void {
    this.delayMs = (call) => (call === 'append' ? 10 * TICK_MS : 1)
  }

  /** Crashes, and loses the entry in flight. */
  restart(): void {
    this.loseEnd(this.log.end())
    this.delayMs = () => 1
  }

  async configure(settings: Partial<QueueSettings>): Promise<void> {
    await this.ask({ op: 'configure', settings })
  }

  get(id: string): Promise<SentJob | null> {
    return this.ask({ op: 'get', id })
  }

  async counts(): Promise<number[]> {
    return (await this.ask({ op: 'counts' })).counts
  }

  get codes(): unknown[] {
    return [...new Set(this.failures.map((error) => (error as { code?: string }).code ?? error.message))]
  }
}
