import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { makeRunDirectory, removeTree } from '../disk.js'
import type { Arguments } from './arguments.js'
import { limitToHeadline, measureParts } from './headline.js'
import { describeMachine } from './machine.js'
import { encodePayloads, makePayloads } from './payloads.js'
import { PEERS } from './peer/peers.js'
import { RESULTS_VERSION, type Results } from './results.js'
import { readResults, resumeResults, writeResults } from './resume.js'
import { type Progress, setUpAll } from './run/contenders.js'
import { planOf, type RoundSettings, runRounds } from './run/rounds.js'
import type { SetUpTools } from './set-up/tools.js'
import { WORKLOADS, type Workload } from './workload.js'

const SEED = 1
const WARM_UP_SECONDS = 1
const SAMPLE_MS = 100
const SECONDS = 5
const BYTES_MAX = 4 * 2 ** 30
const EXIT_INTERRUPTED = 130

/** Sets up and measures the peers, saving each completed round to the file `kept`. Returns undefined for `--plan`. */
export async function runAll(
  chosen: Arguments,
  kept: string | undefined,
  tools: SetUpTools,
  progress: Progress,
): Promise<Results | undefined> {
  const earlier = chosen.resume === undefined ? undefined : readResults(chosen.resume)
  const directory = makeRunDirectory(chosen.dir)
  process.on('exit', () => removeTree(directory))
  endAtSignals(kept, progress)

  const workloads = chosenOf(WORKLOADS, chosen.workloads, earlier?.settings.workloads)
  // The log always runs, because it is the reference.
  const peers = [PEERS[0], ...chosenOf(PEERS.slice(1), chosen.only, earlier?.peers)]
  const { contenders, results: found } = await setUpAll(peers, workloads, tools, progress)
  if (chosen.headline) limitToHeadline(found)
  const seconds = chosen.seconds ?? earlier?.settings.seconds ?? SECONDS
  const bytesMax = chosen.bytesMax ?? earlier?.settings.bytesMax ?? BYTES_MAX
  const fresh: Results = {
    version: RESULTS_VERSION,
    machine: describeMachine(directory),
    settings: { rounds: chosen.rounds, seconds, warmUpSeconds: WARM_UP_SECONDS, bytesMax, seed: SEED, workloads },
    peers: found,
  }
  const results = earlier === undefined ? fresh : resumeResults(fresh, earlier)
  for (const contender of contenders)
    contender.results = results.peers.find(({ name }) => name === contender.peer.name) ?? contender.results

  if (chosen.plan) return undefined
  const keep = (): void => void (kept !== undefined && writeResults(kept, results))
  if (chosen.headline) await measureParts(results, directory, keep, progress)
  await runRounds(contenders, planOf(results, workloads), settingsOf(results, directory), keep, progress)
  keep()
  return results
}

/** Selects the items listed in `names`. If there are no names, selects the items that are in the earlier results, or else all items. */
function chosenOf<Named extends { name: string }>(
  all: readonly Named[],
  names: readonly string[],
  earlier: readonly { name: string }[] | undefined,
): Named[] {
  const wanted = names.length > 0 ? names : earlier?.map(({ name }) => name)
  return all.filter(({ name }) => wanted === undefined || wanted.includes(name))
}

function settingsOf({ settings }: Results, directory: string): RoundSettings {
  const { seconds, warmUpSeconds, bytesMax } = settings
  return {
    directory,
    payloads: '',
    seconds,
    warmUpSeconds,
    bytesMax,
    sampleMs: SAMPLE_MS,
    payloadsOf: ({ name, payload }: Workload): string => {
      const path = join(directory, `${name}.payloads`)
      if (!existsSync(path)) writeFileSync(path, encodePayloads(makePayloads(SEED, payload)))
      return path
    },
  }
}

function endAtSignals(kept: string | undefined, progress: Progress): void {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
    process.on(signal, () => {
      if (kept !== undefined && existsSync(kept)) progress(`completed rounds are saved; continue with --resume ${kept}`)
      process.exit(EXIT_INTERRUPTED)
    })
}
