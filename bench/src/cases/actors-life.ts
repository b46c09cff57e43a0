import { residentOf } from '../actors/resident.js'
import { SKYNET_LEAVES } from '../actors/skynet.js'
import { atMost, type Figure, figureOf } from '../figure.js'
import { type Settings, scaled } from '../settings.js'
import { inThread } from '../thread.js'
import type { Case } from './case.js'

/** Caps the rounds of cases that are slow or hardly vary. */
const ROUNDS_MAX = 3
const SKYNET_THREADS = 2

/**
 * Published figures from other machines, for context only: never compute ratios against them. Sources: the README of
 * github.com/atemerev/skynet, which names its two machines, and proto.actor/docs/performance, which names none.
 */
const SKYNET_PUBLISHED = [
  'messages by reference: Akka 33.6 s (Core M, MacBook 12" of 2015; out of memory on an i7-4770),',
  'Akka.NET 4.5 to 12 s, Proto.Actor C# 0.5 to 0.8 s, Go 1.2 to 1.5 s, Kotlin 0.31 s (machine not named);',
  'copying: Erlang 4.4 s, 4.0 s with HiPE (that Core M), 1.7 s (i7-4770), 0.75 s (machine not named)',
].join(' ')

async function rounds<Result>(
  settings: Settings,
  caseName: string,
  measure: () => Promise<Result>,
  format: (result: Result) => string,
): Promise<Result[]> {
  const results: Result[] = []
  const count = Math.min(settings.rounds, ROUNDS_MAX)
  for (let round = 0; round < count; round++) {
    const { result } = await settings.patience.quietly(measure)
    results.push(result)
    settings.progress(`${caseName} round ${round + 1}/${count}: ${format(result)}`)
  }
  return results
}

async function runSkynet(settings: Settings): Promise<Figure[]> {
  const leaves = powerOfTen(scaled(settings, SKYNET_LEAVES, 100))
  const times = await rounds(
    settings,
    'actors-skynet',
    () => inThread(settings, 'skynetTimes', { leaves, threads: SKYNET_THREADS }),
    (result) =>
      Object.entries(result)
        .map(([name, seconds]) => `${name} ${seconds.toFixed(2)} s`)
        .join(', '),
  )
  const note = `${leaves.toLocaleString('en-US')} leaves; messages are copied, as ever`
  return (['one-thread', 'shared-threads'] as const).map((name) =>
    figureOf({
      name: `actors-skynet/${name}`,
      unit: 's',
      against: 'the same tree of async functions in one thread',
      values: times.map((time) => time[name]),
      baselines: times.map(({ functions }) => functions),
      note: name === 'one-thread' ? note : `two threads; published, of other machines: ${SKYNET_PUBLISHED}`,
    }),
  )
}

/** Rounds down, because the number of leaves must be a power of the branching factor. */
const powerOfTen = (count: number): number => 10 ** (String(count).length - 1)

export const actorsSkynet: Case = {
  name: 'actors-skynet',
  about: 'a tree of 1,111,111 actors, in which each parent sums the replies of ten children and stops',
  run: runSkynet,
}

async function runSpawn(settings: Settings): Promise<Figure[]> {
  const times = await rounds(
    settings,
    'actors-spawn',
    () => inThread(settings, 'startTimes', { threads: scaled(settings, 10, 2), things: scaled(settings, 300, 20) }),
    ({ pinned, shared }) =>
      `pinned ${(pinned.actors / pinned.worker).toFixed(2)}, shared ${(shared.actors / shared.comlink).toFixed(2)}`,
  )
  const pinned = { unit: 'ms', values: times.map((time) => time.pinned.actors) }
  const shared = { unit: 'µs', values: times.map((time) => time.shared.actors) }
  return [
    figureOf({
      ...pinned,
      name: 'actors-spawn/pinned',
      against: 'a bare Worker, until its first message',
      baselines: times.map((time) => time.pinned.worker),
      note: 'median of spawns, until started: a thread each',
    }),
    figureOf({
      ...pinned,
      name: 'actors-spawn/pinned-piscina',
      against: 'a pool of one thread, until its first task is done',
      baselines: times.map((time) => time.pinned.piscina),
    }),
    figureOf({
      ...shared,
      name: 'actors-spawn/shared',
      against: 'a bare message there and back by postMessage',
      baselines: times.map((time) => time.shared.port),
      note: 'median of spawns, until started, in a thread that is there; spawns within a thread: fork-join-create of actors-savina',
    }),
    figureOf({
      ...shared,
      name: 'actors-spawn/shared-comlink',
      against: "comlink's `new` of a class in a thread that is there",
      baselines: times.map((time) => time.shared.comlink),
    }),
  ]
}

export const actorsSpawn: Case = {
  name: 'actors-spawn',
  about: 'time to spawn an actor, on its own thread and on a shared thread',
  run: runSpawn,
}

const ACTORS = 100_000
const PORTS_PER_ACTORS = 10
const THREADS = 10

async function runMemory(settings: Settings): Promise<Figure[]> {
  const actors = scaled(settings, ACTORS, 1_000)
  const ports = Math.ceil(actors / PORTS_PER_ACTORS)
  const threads = scaled(settings, THREADS, 2)
  const bytes = await rounds(
    settings,
    'actors-memory',
    async () => {
      const ofActors = await residentOf({ what: 'actors', count: actors, idleMs: 0 })
      const ofPorts = await residentOf({ what: 'ports', count: ports, idleMs: 0 })
      const ofThreads = await residentOf({ what: 'threads', count: threads, idleMs: 0 })
      return {
        thread: ofThreads.residentBytes / threads,
        resident: ofActors.residentBytes / actors,
        heap: ofActors.heapBytes / actors,
        channel: ofPorts.residentBytes / ports,
      }
    },
    ({ resident, heap, channel }) =>
      `an actor ${resident.toFixed(0)}, of which heap ${heap.toFixed(0)}; a channel ${channel.toFixed(0)}`,
  )
  return [
    figureOf({
      name: 'actors-memory/resident',
      unit: 'bytes/actor',
      against: 'a MessageChannel with a listener',
      values: bytes.map(({ resident }) => resident),
      baselines: bytes.map(({ channel }) => channel),
      note: `${actors.toLocaleString('en-US')} in a shared thread, each of which has answered once and whose ref is held: growth of the process`,
    }),
    figureOf({
      name: 'actors-memory/heap',
      unit: 'bytes/actor',
      against: null,
      values: bytes.map(({ heap }) => heap),
      note: 'what of it is left in the heap of their thread behind a collection',
    }),
    figureOf({
      name: 'actors-memory/thread',
      unit: 'MiB',
      against: null,
      values: bytes.map(({ thread }) => thread / 2 ** 20),
      note: 'an actor with its own thread: growth of the process',
    }),
  ]
}

export const actorsMemory: Case = {
  name: 'actors-memory',
  about: 'memory per actor, with 100,000 on one thread',
  run: runMemory,
}

const IDLE_ACTORS = 1_000
const IDLE_MS = 10_000
/** The CPU limit while idle: 0.1 % of one core. It allows for the thread watchdog's polling and Node's own background work. */
const IDLE_CPU_MS_MAX = 10

async function runIdle(settings: Settings): Promise<Figure[]> {
  const idleMs = scaled(settings, IDLE_MS, 100)
  const cpu = await rounds(
    settings,
    'actors-idle',
    // Both processes are idle, so they can be measured concurrently.
    async () => {
      const [actors, nothing] = await Promise.all([
        residentOf({ what: 'actors', count: IDLE_ACTORS, idleMs }),
        residentOf({ what: 'nothing', count: 0, idleMs }),
      ])
      return { actors: actors.cpuMs, nothing: nothing.cpuMs }
    },
    ({ actors, nothing }) => `${actors.toFixed(1)} ms, without actors ${nothing.toFixed(1)} ms`,
  )
  return [
    figureOf({
      name: 'actors-idle/cpu',
      unit: 'ms',
      against: 'a process without actors, idle beside it',
      values: cpu.map(({ actors }) => actors),
      baselines: cpu.map(({ nothing }) => nothing),
      on: 'value',
      target: atMost(IDLE_CPU_MS_MAX),
      note: `processor time of a process with ${IDLE_ACTORS.toLocaleString('en-US')} idle actors over ${idleMs / 1000} s`,
    }),
  ]
}

export const actorsIdle: Case = {
  name: 'actors-idle',
  about: 'CPU time of a process with 1,000 idle actors, over ten seconds',
  run: runIdle,
}
