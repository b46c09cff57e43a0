import type { InstalledPeer, Peer } from '../peer.js'
import type { PeerResults, WorkloadResults } from '../results.js'
import type { SetUpTools } from '../set-up/tools.js'
import type { Workload } from '../workload.js'

export type Progress = (line: string) => void

/** An installed peer and its results. */
export interface Contender {
  peer: Peer
  installed: InstalledPeer
  results: PeerResults
}

/** Sets up all peers. A peer whose setup fails appears in the results with the reason, but is not a contender. */
export async function setUpAll(
  peers: readonly Peer[],
  workloads: readonly Workload[],
  tools: SetUpTools,
  progress: Progress,
): Promise<{ contenders: Contender[]; results: PeerResults[] }> {
  const contenders: Contender[] = []
  const results: PeerResults[] = []
  for (const peer of peers) {
    const { name, title, about } = peer
    try {
      const installed = await peer.setUp(tools)
      const found: PeerResults = { name, title, about, version: installed.version, workloads: [] }
      found.workloads = workloads.map((workload) => emptyResults(installed, workload))
      results.push(found)
      contenders.push({ peer, installed, results: found })
    } catch (error) {
      // One peer's failure must not abort the others.
      const { message } = error as Error
      progress(`${name} is skipped: ${message}`)
      results.push({ name, title, about, version: null, missing: message, workloads: [] })
    }
  }
  return { contenders, results }
}

function emptyResults(installed: InstalledPeer, workload: Workload): WorkloadResults {
  const unable = installed.unable?.(workload)
  const settings = installed.settings(workload)
  return { workload: workload.name, settings, rounds: [], ...(unable === undefined ? {} : { unable }) }
}
