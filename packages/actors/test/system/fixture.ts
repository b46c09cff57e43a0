import { onTestFinished } from 'vitest'
import { type ActorRef, ActorSystem, type ActorSystemEvent, type ActorSystemOptions } from '#actors/index.js'

/** The URL of an actor module in the `workers` folder. */
export const actorUrl = (name: string): URL => new URL(`../workers/actor-${name}.js`, import.meta.url)

export interface Tally {
  add(n: number): void
  total(): number
  fail(): void
  threadId(): number
}

export type TallyModule = typeof import('../workers/actor-tally.js')
export type EndsModule = typeof import('../workers/actor-ends.js')
export type LateModule = typeof import('../workers/actor-late.js')
export type WatcherModule = typeof import('../workers/actor-watcher.js')

/** Starts a system that is closed when the test ends, and collects its events. */
export async function startSystem(
  options: ActorSystemOptions = {},
): Promise<{ system: ActorSystem; events: SystemEvents }> {
  const events = new SystemEvents()
  const system = await ActorSystem.start({
    memoryBytes: 64 << 20,
    ...options,
    onEvent: (event) => {
      events.add(event)
      options.onEvent?.(event)
    },
  })
  onTestFinished(() => system.close({ deadlineMs: 5_000 }).catch(() => {}))
  return { system, events }
}

/** Collects a system's events, so that tests can inspect and await them. */
export class SystemEvents {
  readonly all: ActorSystemEvent[] = []
  #waiting: { is: (event: ActorSystemEvent) => boolean; resolve: (event: ActorSystemEvent) => void }[] = []

  add(event: ActorSystemEvent): void {
    this.all.push(event)
    this.#waiting = this.#waiting.filter(({ is, resolve }) => {
      if (!is(event)) return true
      resolve(event)
      return false
    })
  }

  /** Resolves with the first matching event, past or future. */
  next<Type extends ActorSystemEvent['type']>(
    type: Type,
    is: (event: Extract<ActorSystemEvent, { type: Type }>) => boolean = () => true,
  ): Promise<Extract<ActorSystemEvent, { type: Type }>> {
    type Wanted = Extract<ActorSystemEvent, { type: Type }>
    const matches = (event: ActorSystemEvent): boolean => event.type === type && is(event as Wanted)
    const earlier = this.all.find(matches)
    if (earlier !== undefined) return Promise.resolve(earlier as Wanted)
    return new Promise((resolve) => {
      this.#waiting.push({ is: matches, resolve: resolve as (event: ActorSystemEvent) => void })
    })
  }
}

/** Returns the code of an expected error. */
export async function codeOf(promise: Promise<unknown>): Promise<unknown> {
  return promise.then(
    (value) => `no error but ${String(value)}`,
    (error) => error.code ?? error,
  )
}

export const isRef = (value: unknown): value is ActorRef<object> =>
  typeof value === 'object' && value !== null && 'tell' in value
