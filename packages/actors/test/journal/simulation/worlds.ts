import { checkEntitiesOptions, type EntitiesOptions } from '#actors/entities/entities-options.js'
import { type EntityType, entityOptionsOf, keyText } from '#actors/entities/entity-type.js'
import { PartitionRoutes } from '#actors/entities/routing/partition-routes.js'
import { Senders } from '#actors/entities/routing/senders.js'
import { defineRunner } from '#actors/entities/runner.js'
import { defineJournaledActor } from '#actors/journal/define-journaled-actor.js'
import type { ActorRef } from '#actors/system/kernel/ref.js'
import { TestLog } from '#actors/testkit/test-log.js'
import { TestSystem } from '#actors/testkit/test-system.js'
import { below, type Random } from '../../../../core/test/support/random.js'
import { Link, SimulatedEntityLog, TOPICS } from './simulated-kind-log.js'

/** Stores tags in order. A command replies with the index of its first tag. */
export interface List {
  add(tag: string): number
  /** Persists two events, `tag` and `tag+`. */
  addTwo(tag: string): number
  addLater(tag: string): number
  addAndWait(tag: string): number
  /** Adds the tag only if the list has an even length; otherwise replies -1. */
  addIfEven(tag: string): number
  addLaterIfEven(tag: string): number
  look(tag: string): readonly string[]
  fail(tag: string): never
}

/** `runs` receives the tag of each handler that starts. `mayFail` is called for each state that is stored or restored. */
function listOf(keepEvents: boolean, runs: string[], reentrant = true, mayFail = (): void => {}) {
  const same = <Value>(tags: Value): Value => {
    mayFail()
    return tags
  }
  return defineJournaledActor<List, readonly string[], string>({
    initial: [],
    apply: (tags, tag) => [...tags, tag],
    snapshotEvery: 3,
    keepEvents,
    reentrant,
    snapshot: same,
    restore: (tags) => same(tags as string[]),
    commands: (_context, { state, persist }) => {
      const add = (tag: string) => persist(tag, (tags) => tags.length - 1)
      const addIfEven = (tag: string) => (state().length % 2 === 0 ? add(tag) : -1)
      const noted =
        <Result>(handler: (tag: string) => Result) =>
        (tag: string): Result => {
          runs.push(tag)
          return handler(tag)
        }
      return {
        add: noted(add),
        addTwo: (tag) => persist([tag, `${tag}+`], (tags) => tags.length - 2),
        async addLater(tag) {
          for (let turn = 0; turn < tag.length; turn++) await undefined
          return add(tag)
        },
        async addAndWait(tag) {
          await persist(tag)
          return state().indexOf(tag)
        },
        addIfEven: noted(addIfEven),
        async addLaterIfEven(tag) {
          await undefined
          return addIfEven(tag)
        },
        look: noted(() => state()),
        fail(tag) {
          void persist(tag)
          throw new Error('told to fail')
        },
      }
    },
  })
}

/** A simulated process. */
export interface Process {
  readonly system: TestSystem
  readonly link: Link
  ask(key: string, id: string | undefined, method: keyof List, tag: string): Promise<unknown>
  tell(key: string, method: keyof List, tag: string): void
  /** Injects a fault that is milder than a process crash: a thread dies, or a runner leaves or joins. Returns the fault's name. */
  upset(): string
}

/** A fault of the log that lasts until `heal`. Slow commits go on after that. */
export type LogFault = 'full disk' | 'missing segment' | 'slow commits'
export const SLOW_COMMIT_MS = 40

/** A simulated log, and the processes that run journaled actors or entities on it. */
export interface World {
  readonly keys: readonly string[]
  readonly processes: number
  readonly hasIds: boolean
  /** Whether other commands run while a handler awaits. */
  readonly isReentrant: boolean
  /** The tags of the handlers that have started, in order. Only `add`, `addIfEven` and `look` are listed. */
  readonly runs: readonly string[]
  start(seed: number): Process
  /** Advances the log by one step. Returns false if it is idle. */
  step(): boolean
  /** Evicts a process that is dead or presumed dead. */
  evict(link: Link): void
  compact(): void
  /** Returns false if this world cannot have the fault. */
  inflict(fault: LogFault): boolean
  passTo(nowMs: number): void
  /** The number of errors that the log has reported. */
  failures(): number
  /** Stops injecting faults. */
  heal(): void
  close(): void
  /** Returns a key's events, or undefined if this world trims old events. */
  events(key: string): unknown[] | undefined
  /** The lag of the consumer group that assigns the partitions. */
  lag(): number
  /** Whether a sender has found that answers were trimmed before it read them. */
  hasOvertakenSender(): boolean
}

const FOREVER = Number.POSITIVE_INFINITY
const SUPERVISION = { pauseMs: 1, pauseMsMax: 4, restartsMax: FOREVER }

/** Drains the microtask queue without waiting for a turn of the event loop. */
export const settle = (): Promise<void> => new Promise((resolve) => queueMicrotask(() => process.nextTick(resolve)))

/** Journaled actors, each with its own topic. */
export function ownJournals(random: Random): World {
  const log = new TestLog()
  log.isAutomatic = false
  const keepEvents = random() < 0.7
  const keys = ['a', 'b']
  const runs: string[] = []
  let failureRate = random() * 0.05
  let commitMs = 0
  let committedMs = 0
  /** With slow commits: how many appends the last one has made durable. */
  let committed = 0
  return {
    keys,
    processes: 1,
    hasIds: false,
    isReentrant: true,
    runs,
    start(seed) {
      const link = new Link()
      const walrus = { topic: (name: string) => (link.isDead ? new Promise(() => {}) : log.topic(name)) }
      const system = new TestSystem({ threads: 2, seed, walrus, settle })
      const refs = keys.map((name) =>
        system.refIn(0, system.spawnIn(1, listOf(keepEvents, runs), { name, supervision: SUPERVISION })),
      )
      return {
        system,
        link,
        ask: (key, _id, method, tag) => refs[keys.indexOf(key)].ask.with({ timeoutMs: FOREVER })[method](tag),
        tell: (key, method, tag) => void refs[keys.indexOf(key)].tell[method](tag),
        upset: () => 'nothing',
      }
    },
    step() {
      if (commitMs > 0 && committed-- <= 0) return false
      const [append] = log.appends
      if (random() < failureRate) append?.fail(new Error('no room'))
      else append?.complete()
      return append !== undefined
    },
    evict() {
      for (const topic of log.topics.values()) topic.owner = undefined
    },
    compact: () => {},
    inflict(fault) {
      if (fault === 'full disk') failureRate = 1
      if (fault === 'slow commits') commitMs = SLOW_COMMIT_MS
      return fault !== 'missing segment'
    },
    passTo(nowMs) {
      if (nowMs - committedMs >= commitMs) [committedMs, committed] = [nowMs, log.appends.length]
    },
    failures: () => 0,
    close: () => {},
    heal() {
      failureRate = 0
    },
    events: (key) => (keepEvents ? log.events(`journal.${key}`) : undefined),
    lag: () => 0,
    hasOvertakenSender: () => false,
  }
}

/** Customizes the definition and settings that a world's runners use. */
export interface Variant {
  readonly settings?: Partial<EntitiesOptions>
  readonly reentrant: boolean
  /** Called for each runner that starts. */
  optionsOf(plain: EntityType['options']): EntityType['options']
  /** Called when the faults stop. Each process then starts one more runner. */
  heal(): void
  tagOf(event: unknown): unknown
}

/** Entities on the threads of one process, or in three processes that share the log. */
export function entities(random: Random, spansProcesses: boolean, variant?: Variant): World {
  const log = new SimulatedEntityLog(random, 1 + below(random, 3), spansProcesses)
  log.failureRate = random() < 0.5 ? 0 : random() * 0.02
  log.unknownRate = random() < 0.5 ? 0 : random()
  log.outageRate = random() < 0.5 ? 0 : random() * 0.2
  log.foreignRate = random() < 0.7 ? 0 : random() * 0.2
  const keepEvents = random() < 0.7
  let unreadableRate = random() < 0.6 ? 0 : random() * 0.3
  const isReentrant = variant?.reentrant ?? random() < 0.7
  const relayRate = spansProcesses ? [0, 0.7, 1, 1][below(random, 4)] : 0
  const runs: string[] = []
  const allRoutes: PartitionRoutes[] = []
  const options = entityOptionsOf(
    listOf(keepEvents, runs, isReentrant, () => {
      if (random() < unreadableRate) throw new Error('no such state')
    }),
  )
  const settings = checkEntitiesOptions({
    topic: 'lists',
    awakeMax: 1 + below(random, 4),
    idleMs: 1 + below(random, 500),
    replayMax: 2 + below(random, 40),
    keepBytes: random() < 0.5 ? undefined : 2 ** below(random, 11),
    supervision: SUPERVISION,
    ...variant?.settings,
  })
  const onHeal: (() => void)[] = []
  return {
    keys: Array.from({ length: 1 + below(random, 10) }, (_, index) => 'k'.repeat(index)),
    processes: spansProcesses ? 3 : 1,
    hasIds: true,
    isReentrant,
    runs,
    start(seed) {
      const hasRelay = random() < relayRate
      const viewOf = (of: Link) => Object.assign(log, { hasRelay }).viewOf(of)
      const system = new TestSystem({ threads: spansProcesses ? 1 : 4, seed, settle })
      const link = new Link()
      const runners = new Map<number, { ref: ActorRef<object>; link: Link }>()
      const run = (thread: number): void => {
        // A thread can die on its own, or with its process.
        const own = spansProcesses ? link : threadLink(link)
        const ownOptions = variant?.optionsOf(options) ?? options
        const ref = system.spawnIn(
          thread,
          defineRunner<undefined>(() => ({ options: ownOptions, settings, log: viewOf(own) })),
        )
        ref.tell.open()
        runners.set(thread, { ref, link: own })
      }
      for (const thread of spansProcesses ? [0] : [0, 1, 2]) run(thread)
      if (variant !== undefined) onHeal.push(() => link.isDead || run(0))
      const senders = new Senders(new PartitionRoutes(system.kernel(0), viewOf(link)), async () => {})
      allRoutes.push(senders.routes)
      const dead = new Set<number>()
      return {
        system,
        link,
        ask: (key, id, method, tag) => senders.get(key).request(method, [tag], id, { timeoutMs: FOREVER }),
        tell: (key, method, tag) => void (senders.get(key).tell as unknown as List)[method](tag),
        upset() {
          const thread = spansProcesses ? 0 : below(random, 4)
          const runner = runners.get(thread)
          if (dead.has(thread)) return 'nothing'
          if (runner !== undefined && thread > 0 && random() < 0.3) {
            dead.add(thread)
            runner.link.isDead = true
            log.evict(runner.link)
            system.killThread(thread)
            return 'thread died'
          }
          if (runner !== undefined) void system.kernel(thread).stop(runner.ref)
          runners.delete(thread)
          if (runner === undefined || thread === 0) run(thread)
          return runner === undefined ? 'runner joined' : 'runner left'
        },
      }
    },
    step: () => log.step(),
    evict(link) {
      // The process may have been the owner, and so the relay.
      if (link.isDead && random() < 0.5) for (const { answers } of log.partitions) answers.relay.fence()
      for (const one of [link, ...(threadLinks.get(link) ?? [])]) {
        one.isDead ||= link.isDead
        log.evict(one)
      }
    },
    compact: () => log.compact(),
    inflict(fault) {
      if (fault === 'full disk') log.isFull = true
      else if (fault === 'slow commits') log.commitMs = SLOW_COMMIT_MS
      else {
        const stored = log.partitions[below(random, log.partitions.length)][TOPICS[below(random, TOPICS.length)]]
        const from = stored.first + below(random, stored.next - stored.first)
        stored.missing = { from, to: Math.min(from + 1 + below(random, 20), stored.next) }
      }
      return true
    },
    passTo: (nowMs) => log.passTo(nowMs),
    failures: () => log.failures,
    // A session with the relay keeps the process alive.
    close() {
      for (const routes of allRoutes) void routes.close()
    },
    lag: () => log.lag,
    hasOvertakenSender: () => log.partitions.some(({ answers }) => answers.hasOvertakenFollower),
    heal() {
      log.failureRate = 0
      log.outageRate = 0
      log.isFull = false
      for (const partition of log.partitions) for (const topic of TOPICS) partition[topic].missing = undefined
      unreadableRate = 0
      variant?.heal()
      for (const start of onHeal) start()
    },
    events(key) {
      const all = log.partitions.flatMap(({ events }) => events.records)
      const own = all.filter((record) => keyText(record.key!) === key)
      return keepEvents ? own.map(({ value }) => variant?.tagOf(value) ?? value) : undefined
    },
  }
}

const threadLinks = new WeakMap<Link, Link[]>()

function threadLink(ofProcess: Link): Link {
  const link = new Link()
  threadLinks.set(ofProcess, [...(threadLinks.get(ofProcess) ?? []), link])
  return link
}
