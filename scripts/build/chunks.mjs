// Decides which modules share a file. Left alone, the bundler makes a file for each set of entries that share a module, and an open would
// load 180 files. Here, the modules that the same starts need form a chunk. Two chunks are then merged if that saves the starts more in
// files than it costs them in code that they never run. scripts/test/loaded-code.test.ts limits the result.
//
// Invariant: a chunk's starts are among those of each chunk that it imports, and no two chunks have the same starts. So there is no cycle.

import assert from 'node:assert'
import { existsSync, readFileSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'

const INDEX = 'entry/index'
const ATTACH = [INDEX, 'actors/walrus/open-walrus']
const OPEN = [...ATTACH, 'actors/walrus/hosting', 'actors/log/whole-log']
const QUEUE = 'actors/log/queue/job-queue'
const QUEUE_SERVICE = 'actors/log/host/services/host-queues'
const ACTOR = 'actors/walrus/system-thread'
const FORWARDING = 'actors/log/forward/forwarding.actor'
const COMMAND = ['command/main', 'command/command-line']

/**
 * What one thread loads to do one thing: its entry, and the modules that it always imports lazily. A start that most programs make has a
 * greater weight.
 *
 * @type {Start[]}
 */
const STARTS = [
  { weight: 20, modules: [INDEX] },
  { weight: 20, modules: OPEN },
  { weight: 4, modules: [INDEX, 'actors/system/start-system'] },
  { weight: 2, modules: [...OPEN, QUEUE, 'actors/log/host/remote/shared-host', 'cluster/shared/local-socket'] },
  { weight: 2, modules: COMMAND },
  ...[
    [ACTOR, INDEX],
    [ACTOR, ...ATTACH, 'actors/system/system-member', 'actors/entities/runner.actor'],
    [...OPEN, 'actors/log/host/writable/inline-hosting'],
    [...OPEN, QUEUE, QUEUE_SERVICE],
    [...OPEN, 'actors/log/host/remote/cluster-hosting', 'cluster/client/cluster'],
    [...OPEN, 'actors/log/host/read-only/read-only-host', ...COMMAND],
    [...OPEN, 'store/index'],
    ['actors/log/read/scan-task'],
    [FORWARDING, 'cluster/shared/destination'],
    [FORWARDING, 'cluster/shared/destination', QUEUE_SERVICE],
    [FORWARDING, 'cluster/client/destination'],
    ['store/opening/store-thread', 'actors/log/commit/store-link'],
    ['kafka/embedded/listener.worker'],
    [ACTOR, 'cluster/client/node.actor'],
    [ACTOR, 'cluster/controller/raft.actor'],
    [ACTOR, 'cluster/node/threads/data-thread.actor'],
    ['ingest/produce/producer.worker'],
  ].map((modules) => ({ weight: 1, modules })),
]

/** Node takes as long to find, read and link a file as to parse the code in this much source text. */
const FILE_BYTES = 15_000

/**
 * @typedef {{ weight: number, modules: string[] }} Start
 * @typedef {{ starts: number, imports: Module[], bytes: number | undefined, id: string }} Module `starts` has a bit for each start that
 *   loads it. `bytes` is undefined outside the bundle.
 * @typedef {{ starts: number, bytes: number, modules: Module[] }} Chunk
 */

/** @param {Module[]} modules @returns {Chunk[]} */
function chunksOf(modules) {
  /** @type {Map<number, Chunk>} */
  const chunks = new Map()
  for (const module of modules) {
    if (module.bytes === undefined) continue
    const chunk = chunks.get(module.starts) ?? { starts: module.starts, bytes: 0, modules: [] }
    chunks.set(module.starts, chunk)
    chunk.bytes += module.bytes
    chunk.modules.push(module)
  }
  return [...chunks.values()]
}

/** A merge must not make a start load anything else. @param {Chunk} left @param {Chunk} right */
function mayMerge(left, right) {
  const both = left.starts | right.starts
  const isLoaded = (/** @type {Module} */ { starts, bytes }) =>
    (starts & both) === both || (bytes !== undefined && (starts === left.starts || starts === right.starts))
  return [left, right].every(({ modules }) => modules.every(({ imports }) => imports.every(isLoaded)))
}

/**
 * Returns the modules of each chunk.
 *
 * @param {Start[]} starts
 * @param {(id: string) => string[]} importsOf
 * @param {(id: string) => number | undefined} bytesOf
 */
export function planChunks(starts, importsOf, bytesOf) {
  assert(starts.length <= 31, 'the starts fit the bits of an integer')
  /** @type {Map<string, Module>} */
  const modules = new Map()
  /** @param {string} id @returns {Module} */
  function moduleOf(id) {
    const known = modules.get(id)
    if (known !== undefined) return known
    /** @type {Module} */
    const module = { id, starts: 0, imports: [], bytes: bytesOf(id) }
    modules.set(id, module)
    module.imports = importsOf(id).map(moduleOf)
    return module
  }
  for (const [index, start] of starts.entries()) {
    const needed = new Set(start.modules.map(moduleOf))
    for (const module of needed) {
      module.starts |= 1 << index
      for (const imported of module.imports) needed.add(imported)
    }
  }
  /** @param {number} bits */
  function weightOf(bits) {
    let weight = 0
    for (let left = bits; left !== 0; left &= left - 1) weight += starts[31 - Math.clz32(left & -left)].weight
    return weight
  }
  for (;;) {
    const chunks = chunksOf([...modules.values()])
    let best = { gain: 0, pair: /** @type {Chunk[]} */ ([]) }
    for (const left of chunks)
      for (const right of chunks) {
        if (left.starts >= right.starts) continue
        const unused =
          left.bytes * weightOf(right.starts & ~left.starts) + right.bytes * weightOf(left.starts & ~right.starts)
        const gain = FILE_BYTES * weightOf(left.starts & right.starts) - unused
        if (gain > best.gain && mayMerge(left, right)) best = { gain, pair: [left, right] }
      }
    if (best.gain === 0) return chunks.map((chunk) => chunk.modules)
    const [left, right] = best.pair
    for (const module of [...left.modules, ...right.modules]) module.starts = left.starts | right.starts
  }
}

/** The modules of Node that nearly every start loads, so they need not prevent a merge. */
const ALWAYS_LOADED =
  /^node:(async_hooks|buffer|events|fs|module|os|path|perf_hooks|timers|url|util|vm|worker_threads|zlib)$/

/** Matches the names that a module imports or re-exports, and the path that they come from. */
const NAMED = /^(?:import|export) \{([^}]*)\} from '([^']+)'/gm

/** @param {string} file */
const namesIn = (file) =>
  [...readFileSync(file, 'utf8').matchAll(NAMED)].flatMap(([, names, path]) =>
    (names.match(/\w[\w ]*\w/g) ?? []).flatMap((name) => (name.startsWith('type ') ? [] : { name, path })),
  )

/**
 * Returns the function that lists a module's imports. An import from the index of core or actors counts only for the modules that define
 * its names.
 *
 * @param {(module: string) => string} sourceOf
 * @param {import('rolldown').ChunkingContext} graph
 * @returns {(id: string) => string[]}
 */
function importsIn(sourceOf, graph) {
  const importedBy = (/** @type {string} */ id) => graph.getModuleInfo(id)?.importedIds ?? []
  /** The module that defines each name of an index, which may export it with `*` or under another name. @param {string} file */
  const definitionsOf = (file) =>
    new Map([
      ...importedBy(file).flatMap((id) =>
        (graph.getModuleInfo(id)?.exports ?? []).map((name) => /** @type {const} */ ([name, id])),
      ),
      ...namesIn(file).map(
        ({ name, path }) =>
          /** @type {const} */ ([name.split(' as ').at(-1), join(dirname(file), path.replace(/js$/, 'ts'))]),
      ),
    ])
  const indexes = new Map(['core', 'actors'].map((library) => [sourceOf(`${library}/index`), `@walrus-log/${library}`]))
  const [core, actors] = [...indexes.keys()].map(definitionsOf)
  return (id) =>
    importedBy(id).flatMap((imported) => {
      if (ALWAYS_LOADED.test(imported)) return []
      const specifier = indexes.get(imported)
      if (specifier === undefined || id === sourceOf(INDEX)) return imported
      return namesIn(id).flatMap(({ name, path }) => {
        const [exported] = name.split(' as ')
        return (path === specifier && (core.get(exported) ?? actors.get(exported))) || []
      })
    })
}

/**
 * Throws if chunks import each other, because one would then run before what it needs. That means that `importsIn` has missed an import.
 *
 * @param {{ fileName: string, imports: string[] }[]} chunks
 */
export function requireNoCycle(chunks) {
  const left = new Map(chunks.map(({ fileName, imports }) => [fileName, imports]))
  for (let size = -1; size !== left.size;) {
    size = left.size
    for (const [name, imports] of left) if (!imports.some((imported) => left.has(imported))) left.delete(name)
  }
  if (left.size > 0) throw new Error(`these chunks are in a cycle, or import one: ${[...left.keys()].join(', ')}`)
}

/**
 * Names a chunk after its largest module, which is the likeliest to appear in a stack trace. The name does not depend on the other chunks, so
 * it seldom changes between releases.
 *
 * @param {Module[]} modules
 */
function nameOf(modules) {
  const [{ id }] = modules.toSorted((a, b) => Number(b.bytes) - Number(a.bytes))
  const [path, variant] = id.replaceAll('\\', '/').split('?')
  const parts = path.replace(/^.*\/(node_modules|packages)\/|\.\w+$/g, '').split('/')
  return [...new Set([parts[0], ...parts.slice(-2), variant])].filter((part) => part && part !== 'src').join('-')
}

/**
 * The bundler's group for these chunks.
 *
 * @param {(module: string) => string} sourceOf the file of a module, given as `PACKAGE/PATH`
 * @returns {import('rolldown').CodeSplittingGroup}
 */
export function chunkGroup(sourceOf) {
  const starts = STARTS.map(({ weight, modules }) => ({ weight, modules: modules.map(sourceOf) }))
  // The plan would take a missing module for one outside the bundle, and its start would silently load more files.
  for (const file of starts.flatMap(({ modules }) => modules))
    if (!existsSync(file))
      throw new Error(`scripts/build/chunks.mjs names ${file}, which does not exist; correct its name there`)
  const bytesOf = (/** @type {string} */ id) => statSync(id.split('?')[0], { throwIfNoEntry: false })?.size
  /** @param {import('rolldown').ChunkingContext} graph */
  function namesOf(graph) {
    const chunks = planChunks(starts, importsIn(sourceOf, graph), bytesOf)
    const named = new Map(chunks.map((modules) => [nameOf(modules), modules]))
    assert(named.size === chunks.length, 'chunks have distinct names, or the bundler would merge them')
    return new Map([...named].flatMap(([name, modules]) => modules.map(({ id }) => [id, name])))
  }
  /** @type {Map<string, string> | undefined} */
  let names
  return {
    debugName: 'starts',
    includeDependenciesRecursively: false,
    name(id, graph) {
      names ??= namesOf(graph)
      // An entry may run a thread, or look at its own URL, so it stays in its own file.
      return graph.getModuleInfo(id)?.isEntry ? undefined : names.get(id)
    },
  }
}
