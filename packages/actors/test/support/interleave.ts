import { createRequire, syncBuiltinESMExports } from 'node:module'
import type { Region } from '@walrus-log/core'

/**
 * Runs the production code of several threads in every possible interleaving of their atomic accesses.
 *
 * A side is an ordinary synchronous function. It cannot be suspended, so it is rerun for each step: the results of its earlier accesses are
 * replayed from a record, its next atomic access is performed, and the one after that aborts it with an exception. A side's private state
 * is thus a function of its record, and the search visits each combination of records and memory once (depth first, using copies of the
 * memory).
 *
 * Each `Atomics.*` call is a step. Accesses to a `steppedRegion`, and plain accesses to `steppedWords`, are recorded, but happen together
 * with the preceding atomic access. Stores become visible either `at-once`, as on a machine without store buffers, or `late`: at the
 * thread's next atomic store, which is the latest that the memory model allows.
 */
export interface Side {
  name: string
  /** Must create its own objects on every call, and access shared memory only through `Atomics` and the region. */
  run: () => unknown
}

export interface Exploration {
  sides: readonly Side[]
  /** The shared memory that the sides use. It is copied at each step. */
  words: readonly (Int32Array | BigInt64Array)[]
  region?: Uint32Array
  /** The array passed to `steppedWords`. Every part of it that the sides use must also be in `words`. */
  plain?: Int32Array
  stores?: 'at-once' | 'late'
  /** Called with the sides' return values in each state in which all sides have ended. */
  atEnd?: (results: unknown[]) => void
  /** Called in each state that is visited, between two steps. */
  always?: () => void
  statesMax?: number
}

interface SideState {
  record: unknown[]
  pending: ReadonlyMap<number, number>
  /** `record` and `pending` as text, cached for use in state keys. */
  past: string
  /** The word that the side is waiting on, as `array:index`. */
  sleepsOn: string | undefined
  hasTimeout: boolean
  isWoken: boolean
  hasEnded: boolean
  result: unknown
}

interface State {
  words: (Int32Array | BigInt64Array)[]
  region: Uint32Array | undefined
  sides: SideState[]
  path: Trace | undefined
}

interface Trace {
  step: string
  before: Trace | undefined
}

const HALT = Symbol('halt')
const real = { ...ownFunctions() }

function ownFunctions(): Record<string, (...values: never[]) => unknown> {
  const names = Object.getOwnPropertyNames(Atomics) as (keyof typeof Atomics)[]
  return Object.fromEntries(names.map((name) => [name, Atomics[name]])) as never
}

/** The step in progress, used by `steppedRegion` and the stepped `Atomics`. */
let current: Stepper | undefined

class Stepper {
  readonly #exploration: Exploration
  readonly #side: SideState
  readonly #others: SideState[]
  readonly #pending: Map<number, number>
  readonly #resumed: string | undefined
  #replayed = 0
  #hasStepped = false
  description = ''

  constructor(exploration: Exploration, side: SideState, others: SideState[], resumed: string | undefined) {
    this.#exploration = exploration
    this.#side = side
    this.#others = others
    this.#pending = new Map(side.pending)
    this.#resumed = resumed
  }

  atomic(name: string, array: Int32Array | BigInt64Array, index: number, values: unknown[]): unknown {
    const { record } = this.#side
    if (this.#replayed < record.length) return record[this.#replayed++]
    if (this.#hasStepped) throw HALT
    this.#hasStepped = true
    const location = `${this.#exploration.words.indexOf(array)}:${index}`
    if (name !== 'load' && name !== 'notify' && name !== 'wait') this.#flush()
    const result = this.#perform(name, array, index, location, values)
    this.description = `${name} ${location}${values.length > 0 ? ` (${values.join(', ')})` : ''} = ${result}`
    this.#push(result)
    return result
  }

  #perform(
    name: string,
    array: Int32Array | BigInt64Array,
    index: number,
    location: string,
    values: unknown[],
  ): unknown {
    if (name === 'notify') {
      const sleeping = this.#others.filter((side) => side.sleepsOn === location && !side.isWoken)
      for (const side of sleeping) side.isWoken = true
      return sleeping.length
    }
    if (name !== 'wait') return (real[name] as (...all: unknown[]) => unknown)(array, index, ...values)
    if (this.#resumed !== undefined) return this.#resumed
    if (array[index] !== values[0]) return 'not-equal'
    this.#side.sleepsOn = location
    this.#side.hasTimeout = values[1] !== undefined && values[1] !== Number.POSITIVE_INFINITY
    this.description = `sleeps on ${location}`
    throw HALT
  }

  load(key: number): number {
    const { record } = this.#side
    if (this.#replayed < record.length) return record[this.#replayed++] as number
    const value = this.#pending.get(key) ?? this.#load(key)
    this.#push(value)
    return value
  }

  #load(key: number): number {
    return key < 0 ? this.#exploration.plain![indexOf(key)] : this.#exploration.region![key]
  }

  #store(key: number, value: number): void {
    if (key < 0) this.#exploration.plain![indexOf(key)] = value
    else this.#exploration.region![key] = value
  }

  store(key: number, value: number): void {
    const { record } = this.#side
    // Stores are recorded too, so that a replay does not repeat them.
    if (this.#replayed < record.length) {
      this.#replayed++
      return
    }
    if (this.#exploration.stores === 'late') this.#pending.set(key, value)
    else this.#store(key, value)
    this.#push('stored')
  }

  #push(value: unknown): void {
    this.#side.record.push(value)
    this.#replayed++
  }

  #flush(): void {
    for (const [key, value] of this.#pending) this.#store(key, value)
    this.#pending.clear()
  }

  finish(): void {
    this.#side.pending = this.#pending
  }
}

/** Visits every state, and returns their number. Throws the first failure, with the steps that led to it. */
export function explore(exploration: Exploration): number {
  const seen = new Set<string>()
  const first: SideState = {
    record: [],
    pending: new Map(),
    past: ';',
    sleepsOn: undefined,
    hasTimeout: false,
    isWoken: false,
    hasEnded: false,
    result: undefined,
  }
  const start: State = { ...copyMemory(exploration), sides: exploration.sides.map(() => first), path: undefined }
  const stack = [start]
  const restore = install()
  try {
    while (stack.length > 0) visit(exploration, stack.pop()!, stack, seen)
  } finally {
    restore()
    current = undefined
    loadMemory(exploration, start)
  }
  return seen.size
}

function visit(exploration: Exploration, state: State, stack: State[], seen: Set<string>): void {
  const key = keyOf(state)
  if (seen.has(key)) return
  seen.add(key)
  if (seen.size > (exploration.statesMax ?? 400_000)) throw new Error('too many states: make the scenario smaller')
  let canStep = false
  try {
    loadMemory(exploration, state)
    exploration.always?.()
    state.sides.forEach((side, index) => {
      for (const resumed of continuations(side)) {
        canStep = true
        stack.push(step(exploration, state, index, resumed))
      }
    })
    if (canStep) return
    if (!state.sides.every(({ hasEnded }) => hasEnded)) throw new Error('no side can continue: a wake-up is lost')
    loadMemory(exploration, state)
    exploration.atEnd?.(state.sides.map(({ result }) => result))
  } catch (error) {
    if (error instanceof InterleavingError) throw error
    throw new InterleavingError(error, state.path)
  }
}

/** Lists the ways in which a side can continue: by making its next access, or by returning from its wait. The list may be empty. */
function continuations(side: SideState): (string | undefined)[] {
  if (side.hasEnded) return []
  if (side.sleepsOn === undefined) return [undefined]
  if (side.isWoken) return ['ok']
  return side.hasTimeout ? ['timed-out'] : []
}

function step(exploration: Exploration, state: State, index: number, resumed: string | undefined): State {
  loadMemory(exploration, state)
  const sides = state.sides.map((side) => ({ ...side }))
  const side = sides[index]
  side.record = [...side.record]
  if (resumed !== undefined) side.sleepsOn = undefined
  side.isWoken = false
  const stepper = new Stepper(
    exploration,
    side,
    sides.filter((other) => other !== side),
    resumed,
  )
  current = stepper
  let failure: unknown
  try {
    side.result = exploration.sides[index].run()
    side.hasEnded = true
  } catch (error) {
    if (error !== HALT) failure = error
  }
  current = undefined
  stepper.finish()
  side.past = `${side.record};${[...side.pending]}`
  const path = { step: `${exploration.sides[index].name}: ${stepper.description}`, before: state.path }
  if (failure !== undefined) throw new InterleavingError(failure, path)
  return { ...copyMemory(exploration), sides, path }
}

class InterleavingError extends Error {
  constructor(cause: unknown, path: Trace | undefined) {
    const steps: string[] = []
    for (let trace = path; trace !== undefined; trace = trace.before) steps.unshift(trace.step)
    super(`${cause instanceof Error ? cause.message : String(cause)}\nafter\n  ${steps.join('\n  ')}`, { cause })
  }
}

function keyOf({ words, region, sides }: State): string {
  const parts: unknown[] = [...words.map(String), region === undefined ? '' : String(region)]
  for (const side of sides) parts.push(side.past, side.sleepsOn, side.isWoken, side.hasEnded)
  return parts.join(';')
}

function copyMemory({ words, region }: Exploration): Pick<State, 'words' | 'region'> {
  return { words: words.map((array) => array.slice()), region: region?.slice() }
}

function loadMemory(exploration: Exploration, state: State): void {
  exploration.words.forEach((array, index) => {
    array.set(state.words[index] as never)
  })
  if (state.region !== undefined) exploration.region!.set(state.region)
}

/** Replaces the `Atomics` functions with stepped versions, which call the originals outside a step. */
function install(): () => void {
  for (const name of Object.keys(real)) {
    if (name === 'isLockFree' || name === 'waitAsync') continue
    const stepped = (given: Int32Array, index: number, ...values: unknown[]): unknown => {
      const array = wordsOf.get(given) ?? given
      return current === undefined
        ? (real[name] as (...all: unknown[]) => unknown)(array, index, ...values)
        : current.atomic(name, array, index, values)
    }
    Object.assign(Atomics, { [name]: stepped })
  }
  return () => Object.assign(Atomics, real)
}

/** A region whose 32-bit accesses are part of the exploration. Lane code uses no other view of a region. */
export function steppedRegion(memory: Uint32Array): Region {
  const u32 = new Proxy(memory, {
    get: (target, index) => (current === undefined ? target[Number(index)] : current.load(Number(index))),
    set(target, index, value: number) {
      if (current === undefined) target[Number(index)] = value
      else current.store(Number(index), value >>> 0)
      return true
    },
  })
  return { u32 } as Region
}

/** The array that backs each stepped array of words. */
const wordsOf = new WeakMap<Int32Array, Int32Array>()

/** Words have negative keys, to distinguish them from indexes into the region. */
const keyOfWord = (index: number): number => -1 - index
const indexOf = (key: number): number => -1 - key

/** Words whose plain accesses are also part of the exploration. `memory` must be the exploration's `plain`. */
export function steppedWords(memory: Int32Array): Int32Array {
  const words = new Proxy(memory, {
    get: (target, index) => {
      if (current === undefined) return target[Number(index)]
      return current.load(keyOfWord(Number(index)))
    },
    set(target, index, value: number) {
      if (current === undefined) target[Number(index)] = value
      else current.store(keyOfWord(Number(index)), value | 0)
      return true
    },
  })
  wordsOf.set(words, memory)
  return words
}

/** Lets code that refuses to block the main thread run here. Its waits must be stepped by the explorer, or end by themselves. */
export function pretendWorkerThread(): () => void {
  const threads = createRequire(import.meta.url)('node:worker_threads') as { isMainThread: boolean }
  const before = threads.isMainThread
  const set = (value: boolean): void => {
    threads.isMainThread = value
    syncBuiltinESMExports()
  }
  set(false)
  return () => set(before)
}
