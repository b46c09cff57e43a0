import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { UsageError } from '../arguments.js'
import { type Machine, type PeerResults, RESULTS_VERSION, type Results } from './results.js'
import { WORKLOADS, type Workload } from './workload.js'

export function readResults(path: string): Results {
  const results: Results = JSON.parse(readFileSync(path, 'utf8'))
  if (results.version !== RESULTS_VERSION)
    throw new UsageError(`${path} was written by another version of this program; start a new run`)
  return results
}

/** Replaces the file atomically. */
export function writeResults(path: string, results: Results): void {
  const temporary = `${path}.beginning`
  writeFileSync(temporary, `${JSON.stringify(results)}\n`)
  renameSync(temporary, path)
}

/**
 * Merges `earlier` into `fresh`, which has no rounds yet. Rounds are compared by index, so all rounds of a workload must be measured alike.
 * Throws `UsageError` if the machine, the settings or a peer's version differ.
 */
export function resumeResults(fresh: Results, earlier: Results): Results {
  requireSame('the machine', describeHardware(fresh.machine), describeHardware(earlier.machine))
  requireSame('the settings', settingsOf(fresh), settingsOf(earlier))
  const earlierOnly = earlier.peers.filter(({ name }) => !fresh.peers.some((peer) => peer.name === name))
  const known = new Set(fresh.settings.workloads.map(({ name }) => name))
  const others = earlier.settings.workloads.filter(({ name }) => !known.has(name))
  const workloads = [...fresh.settings.workloads, ...others].sort((left, right) => orderOf(left) - orderOf(right))
  const peers = fresh.peers.map((peer) => {
    const before = earlier.peers.find(({ name }) => name === peer.name)
    return before === undefined ? peer : withEarlier(peer, before)
  })
  // Only `earlier` has the pipeline, the calls and the jobs.
  return { ...earlier, ...fresh, settings: { ...fresh.settings, workloads }, peers: [...peers, ...earlierOnly] }
}

/** Keeps the page in the order of a full run, regardless of what was measured last. */
const orderOf = ({ name }: Workload): number => WORKLOADS.findIndex((workload) => workload.name === name)

function withEarlier(peer: PeerResults, before: PeerResults): PeerResults {
  // A peer that can no longer be set up keeps its earlier results.
  if (peer.version === null) return before
  if (before.version !== null) requireSame(peer.name, peer.version, before.version)
  const workloads = peer.workloads.map((found) => {
    const same = before.workloads.find(({ workload }) => workload === found.workload)
    return same === undefined ? found : { ...found, rounds: same.rounds }
  })
  const others = before.workloads.filter(({ workload }) => !workloads.some((found) => found.workload === workload))
  return { ...peer, workloads: [...workloads, ...others] }
}

function requireSame(what: string, now: string, before: string): void {
  if (now !== before)
    throw new UsageError(`${what}: ${before} in the resumed results, but ${now} here; start a new run`)
}

const describeHardware = ({ processor, cores, system, fileSystem, node }: Machine): string =>
  [processor, `${cores} cores`, system, fileSystem, `Node ${node}`].join(', ')

const settingsOf = ({ settings: { seconds, warmUpSeconds, bytesMax, seed } }: Results): string =>
  `${seconds} s after a warm-up of ${warmUpSeconds} s, ${bytesMax / 2 ** 20} MiB at most, seed ${seed}`
