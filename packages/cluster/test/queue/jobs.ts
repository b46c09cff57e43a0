// Jobs that wait for gates, and note what happens to them. "Delays nothing" then means "finished while the gate was shut", at any speed.

import type { JobContext, JobOptions, JobQueue } from '@walrus-log/actors'

export interface Input {
  /** The job runs until this gate opens. */
  gate?: string
  /** The job fails, or postpones itself, while this gate is shut. */
  failsUntil?: string
  postponedUntil?: string
  /** The job asks for the death of its process, once it has passed its gate. */
  crashes?: boolean
  /** How many more pauses it takes after its gate. */
  pauses?: number
  progress?: unknown
  result?: unknown
}

export type Queue = JobQueue<Input, unknown>

export interface JobEvent {
  type: 'start' | 'end' | 'abort' | 'crash'
  id: string
  /** The worker's name. */
  by: string
  attempt: number
  atMs: number
}

export class Jobs {
  readonly events: JobEvent[] = []
  readonly #open = new Set<string>()

  open(gate: string): void {
    this.#open.add(gate)
  }

  shut(gate: string): void {
    this.#open.delete(gate)
  }

  isShut(gate: string | undefined): boolean {
    return gate !== undefined && !this.#open.has(gate)
  }

  all(type: JobEvent['type'], id?: string): JobEvent[] {
    return this.events.filter((event) => event.type === type && event.id === (id ?? event.id))
  }

  starts(id?: string): JobEvent[] {
    return this.all('start', id)
  }

  /** The ids of all starts but a job's first. */
  get repeated(): string[] {
    const seen = new Set<string>()
    return this.starts().flatMap(({ id }) => (seen.size < seen.add(id).size ? [] : [id]))
  }

  /** `pause` must wait on the clock of the worker's own thread, so that a killed thread's jobs stop. */
  handler(by: string, pause: () => Promise<void>) {
    return async (input: Input, { id, attempt, signal, progress, postpone }: JobContext): Promise<unknown> => {
      const note = (type: JobEvent['type']) => void this.events.push({ type, id, by, attempt, atMs: Date.now() })
      note('start')
      try {
        if (input.progress !== undefined) progress(input.progress)
        for (let left = input.pauses ?? 0; this.isShut(input.gate) || left-- > 0; await pause()) signal.throwIfAborted()
        if (input.crashes) await new Promise(() => note('crash'))
        if (this.isShut(input.postponedUntil)) return postpone(10)
        if (this.isShut(input.failsUntil)) throw new Error('the job says no')
        return input.result
      } finally {
        note(signal.aborted ? 'abort' : 'end')
      }
    }
  }
}

/** Jobs with the ids `prefix0`, `prefix1` and so on. */
export const numbered = (count: number, prefix: string, input: Input = {}, options: JobOptions = {}) =>
  Array.from({ length: count }, (_, index) => ({ input, id: `${prefix}${index}`, ...options }))
