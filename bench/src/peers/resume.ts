import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { UsageError } from '../arguments.js'
import { type Machine, type PeerResults, RESULTS_VERSION, type Results } from './results.js'
import { workloadOf } from './statistics.js'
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

/** Returns the results without the measurements of these workloads. */
export function without(results: Results, workloads: readonly string[]): Results {
  const peers = results.peers.map((peer) => ({
    ...peer,
    workloads: peer.workloads.filter(({ workload }) => !workloads.includes(workload)),
  }))
  return { ...results, peers }
}

/**
 * Merges `earlier` into `fresh`, which has no rounds yet. Rounds are compared by index, so all rounds of a workload must be measured alike.
 * Throws `UsageError` if the machine, the settings or a peer's version differ.
 */
export function resumeResults(fresh: Results, earlier: Results): Results {
  const machines = machinesOf(fresh, earlier)
  requireSame('the settings', settingsOf(fresh), settingsOf(earlier))
  const earlierOnly = earlier.peers.filter(({ name }) => !fresh.peers.some((peer) => peer.name === name))
  const known = new Set(fresh.settings.workloads.map(({ name }) => name))
  const others = earlier.settings.workloads.filter(({ name }) => !known.has(name))
  const workloads = [...fresh.settings.workloads, ...others].sort((left, right) => orderOf(left) - orderOf(right))
  const peers = fresh.peers.map((peer) => {
    const before = earlier.peers.find(({ name }) => name === peer.name)
    return before === undefined ? peer : withEarlier(peer, before)
  })
  const all = { ...fresh, settings: { ...fresh.settings, workloads }, peers: [...peers, ...earlierOnly] }
  return Object.keys(machines).length === 0 ? all : { ...all, machines }
}

/** Keeps the page in the order of a full run, regardless of what was measured last. */
const orderOf = ({ name }: Workload): number => WORKLOADS.findIndex((workload) => workload.name === name)

/** Maps each workload that ran earlier on different hardware to its machine. Throws if such a workload is being resumed. */
function machinesOf(fresh: Results, earlier: Results): Record<string, Machine> {
  const now = describeHardware(fresh.machine)
  const measured = earlier.settings.workloads
    .map(({ name }) => name)
    .filter((name) => earlier.peers.some((peer) => (workloadOf(peer, name)?.rounds.length ?? 0) > 0))
  const machines: Record<string, Machine> = {}
  for (const name of measured) {
    const machine = earlier.machines?.[name] ?? earlier.machine
    if (describeHardware(machine) === now) continue
    if (fresh.settings.workloads.some((workload) => workload.name === name))
      requireSame('the machine', now, describeHardware(machine))
    machines[name] = machine
  }
  return machines
}

function withEarlier(peer: PeerResults, before: PeerResults): PeerResults {
  // A peer that can no longer be set up keeps its earlier results.
  if (peer.version === null) return before
  if (before.version !== null) requireSame(peer.name, peer.version, before.version)
  const workloads = peer.workloads.map((found) => {
    const same = before.workloads.find(({ workload }) => workload === found.workload)
    if (same === undefined) return found
    const { rounds, syncs } = same
    return { ...found, rounds, ...(syncs === undefined ? {} : { syncs }) }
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
