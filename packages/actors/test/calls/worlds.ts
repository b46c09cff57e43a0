// Runs one story on real threads and on a `TestSystem`. A story waits only for messages and for `when`, so that a simulation can drive it.

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { afterAll, beforeAll, onTestFinished, test } from 'vitest'
import {
  type ActorDefinition,
  type ActorRef,
  ActorSystem,
  defineActor,
  defineRouter,
  type ProtocolOf,
  type RouterOptions,
  type SpawnOptions,
  TestSystem,
  type UndeliveredReason,
} from '#actors/index.js'
import { until } from '../../../core/test/support/waiting.js'
import { actorUrl } from '../system/fixture.js'
import calls, { threads } from '../workers/actor-calls.js'
import reentrant from '../workers/actor-calls-reentrant.js'
import forwarder from '../workers/actor-forwarder.js'
import router from '../workers/actor-idle-router.js'

export type Calls = ProtocolOf<typeof import('../workers/actor-calls.js')>
export type CallsRef = ActorRef<Calls>

const MODULES = { calls, 'calls-reentrant': reentrant, forwarder, 'idle-router': router }

/** The threads of bulkheads are reused, which saves starting one for each test. */
export const PLACES = {
  'this thread': undefined,
  'another thread': { bulkhead: 'second' },
  'a third thread': { bulkhead: 'third' },
  'a new thread': {},
  'a blocking thread': { loop: 'blocking' },
} as const

export type Place = keyof typeof PLACES

/** Only catches hangs. */
export const PATIENT = { timeoutMs: 600_000 }

const KIT_SEEDS = [1, 2, 3]
/** More than any story starts. */
const KIT_THREADS_MAX = 16
const KIT_POLL_MS = 10
const KIT_STORY_MS_MAX = 60_000

/** What differs between real and simulated threads. */
interface Threads {
  readonly events: readonly { type: string; path?: string | undefined }[]
  spawn(url: URL, options: SpawnOptions): Promise<ActorRef<object>>
  spawnHere(definition: ActorDefinition<object, unknown>, options: SpawnOptions): ActorRef<object>
  kill(ref: ActorRef<object>): Promise<unknown>
  undelivered(): Promise<Record<UndeliveredReason, number>>
  when(condition: () => boolean | Promise<boolean>): Promise<void>
}

export interface Gate {
  ref: ActorRef<{ arrive(): void; report(what: unknown): void }>
  /** Resolves when a handler has arrived. */
  reached: Promise<unknown>
  reported: Promise<unknown>
  open(): void
}

function deferred(): [Promise<unknown>, (value?: unknown) => void] {
  let settle!: (value?: unknown) => void
  return [new Promise((resolve) => (settle = resolve)), settle]
}

export class World {
  readonly #threads: Threads
  readonly #spawned: ActorRef<object>[] = []
  readonly #gates: Gate[] = []
  readonly #eventsBefore: number

  constructor(threads: Threads) {
    this.#threads = threads
    this.#eventsBefore = threads.events.length
  }

  async spawn(place: Place, options: SpawnOptions = {}, module: keyof typeof MODULES = 'calls'): Promise<CallsRef> {
    if (place === 'this thread') return this.spawnHere(MODULES[module], options)
    const ref = await this.#threads.spawn(actorUrl(module), { ...PLACES[place], ...options })
    this.#spawned.push(ref)
    return ref as CallsRef
  }

  spawnHere<P extends object = Calls>(definition: object, options: SpawnOptions = {}): ActorRef<P> {
    const ref = this.#threads.spawnHere(definition as ActorDefinition<object, unknown>, options)
    this.#spawned.push(ref)
    return ref as ActorRef<P>
  }

  route(by: RouterOptions['by'], ...routees: CallsRef[]): CallsRef {
    return this.spawnHere(defineRouter({ by }), { args: { routees } })
  }

  /** Resolves once the pool has started. */
  async pool(size: number, options: SpawnOptions = {}, routerPlace: Place = 'this thread'): Promise<CallsRef> {
    const args = { pool: { of: actorUrl('calls'), size, options } }
    const pool = await this.spawn(routerPlace, { args }, 'idle-router')
    await pool.ask.with(PATIENT).thread()
    return pool
  }

  gate(): Gate {
    const [[reached, reach], [reported, report], [opened, open]] = [deferred(), deferred(), deferred()]
    const arrive = (): Promise<unknown> => {
      reach()
      return opened
    }
    const ref: Gate['ref'] = this.spawnHere(defineActor(() => ({ arrive, report }), { reentrant: true }))
    this.#gates.push({ ref, reached, reported, open })
    return { ref, reached, reported, open }
  }

  /** Keeps an actor busy until the returned function is called. */
  async hold(actor: CallsRef): Promise<() => void> {
    const { ref, reached, open } = this.gate()
    actor.tell.hold(ref)
    await reached
    return open
  }

  /** The number of events of this type, for the actors that were spawned in this story. */
  count(type: 'failed' | 'restarted' | 'ended'): number {
    const events = this.#threads.events.slice(this.#eventsBefore)
    const paths = new Set(events.filter((event) => event.type === 'spawned').map(({ path }) => path))
    return events.filter((event) => event.type === type && paths.has(event.path)).length
  }

  /** Returns a function that counts the messages that are undelivered from now on, for one reason or for all. */
  async countUndelivered(reason?: UndeliveredReason): Promise<() => Promise<number>> {
    const count = async (): Promise<number> => {
      const counts = await this.#threads.undelivered()
      return reason ? counts[reason] : Object.values(counts).reduce((sum, each) => sum + each)
    }
    const before = await count()
    return async () => (await count()) - before
  }

  kill(ref: ActorRef<object>): Promise<unknown> {
    return this.#threads.kill(ref)
  }

  when(condition: () => boolean | Promise<boolean>): Promise<void> {
    return this.#threads.when(condition)
  }

  async close(): Promise<void> {
    for (const gate of this.#gates) gate.open()
    await Promise.all(this.#spawned.map((ref) => this.kill(ref)))
  }
}

function simulate(kit: TestSystem): Threads {
  const sleeper = kit.spawn(
    defineActor(
      ({ timers }) => ({ sleep: () => new Promise<void>((wake) => timers.once('wake', KIT_POLL_MS, wake)) }),
      {
        reentrant: true,
      },
    ),
  )
  return {
    events: kit.events,
    spawn: (url, options) => kit.kernel(0).spawn(url, options as never),
    spawnHere: (definition, options) => kit.spawn(definition, options),
    kill: (ref) => kit.kernel(0).kill(ref),
    async undelivered() {
      const counts = { ...kit.kernel(0).deadLetters.counts }
      for (let thread = 1; thread < KIT_THREADS_MAX; thread++) {
        if (!kit.hasThread(thread)) continue
        for (const reason of Object.keys(counts) as UndeliveredReason[])
          counts[reason] += kit.kernel(thread).deadLetters.counts[reason]
      }
      return counts
    },
    async when(condition) {
      do await sleeper.ask.sleep()
      while (!(await condition()))
    },
  }
}

type Story = (world: World) => Promise<void>

/** Runs a story on a few seeds of a `TestSystem`. */
export async function runOnKit(story: (world: World, kit: TestSystem) => Promise<void>): Promise<void> {
  const modules = Object.fromEntries(Object.entries(MODULES).map(([name, module]) => [actorUrl(name).href, module]))
  const { end } = threads
  onTestFinished(() => void Object.assign(threads, { end }))
  for (const seed of KIT_SEEDS) {
    const kit = new TestSystem({ seed, modules })
    threads.end = (thread) => kit.killThread(thread)
    await kit.until(story(new World(simulate(kit)), kit), KIT_STORY_MS_MAX).catch((error) => {
      error.message += ` (seed ${seed})`
      throw error
    })
  }
}

/** Starts one system for the calling file, and returns the functions that declare its tests. */
export function suiteWorlds(): Record<'onBoth' | 'onThreads', (name: string, story: Story) => void> {
  const events: Threads['events'][number][] = []
  let system: ActorSystem
  beforeAll(async () => {
    system = await ActorSystem.start({ onEvent: (event) => void events.push(event) })
  })
  afterAll(() => system.close())
  const real: Threads = {
    events,
    spawn: (url, options) => system.spawn(url, options),
    spawnHere: (definition, options) => system.spawn(definition, options),
    kill: (ref) => system.kill(ref),
    undelivered: async () => (await system.inspect()).undelivered.byReason,
    when: until,
  }
  const onThreads = (name: string, story: Story): void =>
    test(`${name} (real threads)`, () => {
      const world = new World(real)
      onTestFinished(() => world.close())
      return story(world)
    })
  return {
    onThreads,
    onBoth(name, story) {
      onThreads(name, story)
      test(`${name} (TestSystem)`, () => runOnKit(story))
    },
  }
}

/** Runs a scenario of `calls-process.js` until the process exits by itself. */
export async function runScenario(name: string): Promise<{ report: unknown; code: number | null }> {
  const child = fork(new URL('../workers/calls-process.js', import.meta.url), [name], { execArgv: [] })
  onTestFinished(() => void child.kill('SIGKILL'))
  let report: unknown
  child.on('message', (message) => {
    report = message
  })
  const [code] = await once(child, 'close')
  return { report, code }
}

export const range = (from: number, until: number): number[] =>
  Array.from({ length: until - from }, (_, index) => from + index)

/** Tells numbered notes until one is refused, and returns the numbers of the accepted ones. */
export function fill(actor: CallsRef): number[] {
  let count = 0
  while (actor.tell.with({ onFull: 'drop' }).note(count)) count++
  return range(0, count)
}
