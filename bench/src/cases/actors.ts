import type { Rates } from '../actors/interleaved.js'
import type { WayName } from '../actors/way.js'
import type { WorkloadName } from '../actors/workloads.js'
import { atLeast, atMost, type Figure, figureOf, type Target } from '../figure.js'
import { type Settings, scaled } from '../settings.js'
import { inThread } from '../thread.js'
import type { Case } from './case.js'

const BASELINES: readonly (readonly [way: WayName, suffix: string, against: string])[] = [
  ['port', '', 'MessagePort.postMessage'],
  ['comlink', '-comlink', 'comlink over MessagePorts'],
  ['piscina', '-piscina', 'a task of piscina each'],
]
const SLICES = 6
const SLICE_MS = 100
const WARM_UP_MS = 800

interface Measured {
  /** The target for the ratio to `postMessage`. */
  target?: Target
  note: string
  measure(settings: Settings): Promise<Rates>
}

/** Each round runs every entry of `measured` once, on new threads. Returns a figure for each baseline that can run the workload. */
async function runWays(
  settings: Settings,
  caseName: string,
  unit: string,
  measured: Record<string, Measured>,
): Promise<Figure[]> {
  const rounds = new Map<string, Rates[]>()
  for (let round = 0; round < settings.rounds; round++) {
    for (const [name, { measure }] of Object.entries(measured)) {
      const { result } = await settings.patience.quietly(() => measure(settings))
      rounds.set(name, [...(rounds.get(name) ?? []), result])
      const ratios = Object.entries(result)
        .filter(([way]) => way !== 'actors')
        .map(([way, rate]) => `${way} ${(result.actors! / rate).toFixed(2)}`)
      settings.progress(`${caseName} round ${round + 1}/${settings.rounds}: ${name} ${ratios.join(', ')}`)
    }
  }
  return Object.entries(measured).flatMap(([name, { target, note }]) =>
    figuresOf(`${caseName}/${name}`, unit, rounds.get(name)!, target, note),
  )
}

function figuresOf(
  name: string,
  unit: string,
  rounds: readonly Rates[],
  target: Target | undefined,
  note: string,
): Figure[] {
  const measured = BASELINES.filter(([way]) => rounds[0][way] !== undefined)
  return measured.map(([way, suffix, against]) =>
    figureOf({
      name: `${name}${suffix}`,
      unit,
      against,
      values: rounds.map(({ actors }) => actors!),
      baselines: rounds.map((rates) => rates[way]!),
      ...(way === 'port' ? { target, note } : {}),
    }),
  )
}

/** `operations` is the minimum number of operations per slice in a full-scale run. */
function workload(name: WorkloadName, operations: number, note: string, target?: Target): Measured {
  return {
    target,
    note,
    measure: (settings) =>
      inThread(settings, 'interleavedWorkload', {
        name,
        slices: SLICES,
        sliceMs: scaled(settings, SLICE_MS, 5),
        operations: scaled(settings, operations, 1_000),
        warmUpMs: scaled(settings, WARM_UP_MS, 25),
      }),
  }
}

export const actorsTell: Case = {
  name: 'actors-tell',
  about: 'one-way messages between actors on two threads: a small object, and 64 bytes',
  run: (settings) =>
    runWays(settings, 'actors-tell', 'messages/s', {
      object: workload('tell-object', 60_000, 'an object of four members', atLeast(4)),
      'bytes-64': workload('tell-bytes-64', 60_000, 'a Uint8Array of 64 bytes', atLeast(8)),
    }),
}

/** Measures all situations together. The figures are latencies, so lower is better. */
async function runAsks(settings: Settings): Promise<Figure[]> {
  const notes = {
    asleep: 'median; each is asked when the one before is answered',
    'after-a-pause': 'median; a millisecond between, so that caches are cold too',
    busy: 'each, where 32 are under way: both threads are awake',
  }
  const targets: Partial<Record<keyof typeof notes, Target>> = { asleep: atMost(1), busy: atMost(0.5) }
  const rounds: Awaited<ReturnType<typeof measure>>[] = []
  const measure = () => inThread(settings, 'interleavedAsks', { slices: scaled(settings, SLICES, 2) })
  for (let round = 0; round < settings.rounds; round++) {
    const { result } = await settings.patience.quietly(measure)
    rounds.push(result)
    const ratios = Object.entries(result).map(
      ([situation, { actors, port }]) => `${situation} ${(actors! / port!).toFixed(2)}`,
    )
    settings.progress(`actors-ask round ${round + 1}/${settings.rounds}: ${ratios.join(', ')}`)
  }
  return (Object.keys(notes) as (keyof typeof notes)[]).flatMap((situation) =>
    figuresOf(
      `actors-ask/${situation}`,
      'µs',
      rounds.map((round) => round[situation]),
      targets[situation],
      notes[situation],
    ),
  )
}

export const actorsAsk: Case = {
  name: 'actors-ask',
  about: 'round trips between two threads: sequential, after a pause, and with 32 in flight',
  run: runAsks,
}

export const actorsFanIn: Case = {
  name: 'actors-fan-in',
  about: 'messages from 2 and from 8 actors to one receiver, each on its own thread',
  run: (settings) =>
    runWays(settings, 'actors-fan-in', 'messages/s', {
      'from-2': workload('fan-in-2', 80_000, 'a number each'),
      'from-8': workload('fan-in-8', 80_000, 'a number each'),
    }),
}

export const actorsRing: Case = {
  name: 'actors-ring',
  about: '1 and 100 messages circling a ring of 100 actors, which alternate between two threads',
  run: (settings) =>
    runWays(settings, 'actors-ring', 'hops/s', {
      'one-message': workload('ring-1', 3_000, 'each hop wakes a thread'),
      'a-hundred': workload('ring-100', 30_000, 'both threads are awake'),
    }),
}

/** Actors created per slice. */
const CREATED = 5_000

export const actorsSavina: Case = {
  name: 'actors-savina',
  about:
    "from the Savina suite: counting, ping-pong, fork-join (throughput and creation) and big, with the suite's numbers of actors",
  run: (settings) =>
    runWays(settings, 'actors-savina', 'operations/s', {
      counting: workload('counting', 100_000, 'one sends, one counts, in two threads'),
      'ping-pong': workload('ping-pong', 2_000, 'two threads; a ping and its pong'),
      'fork-join': workload('fork-join', 60_000, 'one hands out work to 60 on two threads'),
      'fork-join-create': {
        note: 'an actor is made for each computation and ends behind it, in one thread; a MessageChannel each',
        measure: (settings) =>
          inThread(settings, 'interleavedCreation', { slices: 3, actors: scaled(settings, CREATED, 20) }),
      },
      big: workload('big', 24_000, '120 on two threads; each pings a random one, and the next behind its pong'),
    }),
}
