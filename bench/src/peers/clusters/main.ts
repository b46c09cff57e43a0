import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { UsageError } from '../../arguments.js'
import { makeRunDirectory, removeTree, warmMemory } from '../../disk.js'
import { parseArguments } from '../arguments.js'
import { describeMachine } from '../machine.js'
import { SetUpTools } from '../set-up/tools.js'
import { CONTENDERS, WORKLOADS, type Workload } from './contenders.js'
import { type ClusterResults, pageOf, type RunResults } from './page.js'
import { type Figures, RunningCluster } from './running-cluster.js'

const HELP = `Usage: npm run bench peers -- clusters [options]

Compares three-node clusters on this machine, in interleaved rounds, and prints the page.

  --only NAME...       only these: ${CONTENDERS.map(({ name }) => name).join(', ')}
  --workload NAME...   only these: ${WORKLOADS.join(', ')}
  --rounds N           rounds (5)
  --seconds N          how long each run writes (2)
  --dir PATH           measure on this directory's file system
  --out DIR            write benchmarks-clusters.md and .json there (docs/internals, for the repository's own page).
                       'topics' runs separately from the other workloads; a run that is not selected keeps its results
  --render FILE        regenerate the page from these results, without measuring`

const OPTIONS = /^--(only|workload|rounds|seconds|dir|out|render|help)(=|$)/
/** Roughly how many bytes three replicas write per second at the highest rate. */
const WARM_BYTES_PER_SECOND = 512 * 2 ** 20
/** One warm-up topic per node. Topics are assigned round-robin, so each node leads one topic and warms up its leader code. */
const WARM_TOPICS = 3

type Progress = (line: string) => void
type Chosen = ReturnType<typeof parseArguments>

/** Implements `npm run bench peers -- clusters`. Resolves to the text to print. */
export async function compareClusters(words: readonly string[], progress: Progress): Promise<string> {
  const other = words.find((word) => word.startsWith('--') && !OPTIONS.test(word))
  if (other !== undefined) throw new UsageError(`clusters does not accept ${other}; see clusters --help`)
  const names = { peers: CONTENDERS.map(({ name }) => name), workloads: [...WORKLOADS] }
  const chosen = parseArguments(['--rounds', '5', ...words], names)
  if (chosen.help) return HELP
  const file = chosen.out === undefined ? undefined : join(chosen.out, 'benchmarks-clusters.json')
  const results = chosen.render === undefined ? await measureAll(chosen, file, progress) : readResults(chosen.render)
  const page = pageOf(results)
  if (file !== undefined) {
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, `${JSON.stringify(results)}\n`)
    writeFileSync(file.replace(/json$/, 'md'), `${page}\n`)
  }
  return page
}

const readResults = (file: string): ClusterResults => JSON.parse(readFileSync(file, 'utf8'))

/** Measures the single-topic and many-topic workloads in two runs, on separate clusters. If a run is skipped, its results come from `file`. */
async function measureAll(chosen: Chosen, file: string | undefined, progress: Progress): Promise<ClusterResults> {
  const directory = makeRunDirectory(chosen.dir)
  process.on('exit', () => removeTree(directory))
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))
  const workloads = WORKLOADS.filter((each) => chosen.workloads.length === 0 || chosen.workloads.includes(each))
  const others = workloads.filter((each) => each !== 'topics')
  const newRun = (name: string, wanted: Workload[]) => new Run(chosen, wanted, join(directory, name), progress)
  let results = file !== undefined && existsSync(file) ? readResults(file) : undefined
  if (others.length > 0) results = { ...results, ...(await measureOneTopic(newRun('one', others))) }
  if (!workloads.includes('topics')) return results!
  const manyTopics = await measureManyTopics(newRun('many', ['topics']))
  return { ...(results ?? { ...manyTopics, rounds: {}, failures: {} }), manyTopics }
}

async function measureOneTopic(run: Run): Promise<RunResults> {
  const { seconds } = run.results
  await run.start(async (cluster, own) => {
    for (const workload of own.filter((each) => each !== 'kill'))
      for (let topic = 0; topic < WARM_TOPICS; topic++) await cluster.measure(workload, cluster.contender.warmUpSeconds)
  })
  // A restarted node has a cold JIT, so the workloads that kill a node run last.
  for (const isKill of [false, true]) {
    await run.inRounds(isKill ? 'kill' : 'round', async (cluster, own, keep) => {
      for (const workload of own.filter((each) => (each === 'kill') === isKill)) {
        if (workload === 'pipelined') warmMemory(run.directory, seconds * WARM_BYTES_PER_SECOND)
        keep(await cluster.measure(workload, seconds))
      }
    })
  }
  return run.end()
}

async function measureManyTopics(run: Run): Promise<RunResults> {
  await run.start(async (cluster) => {
    await cluster.createManyTopics()
    // Each node leads some of the topics, so a single run warms up all three nodes.
    await cluster.writeManyTopics(run.results.seconds * cluster.contender.warmUpSeconds)
  })
  await run.inRounds('many topics, round', async (cluster, _, keep) =>
    keep(await cluster.writeManyTopics(run.results.seconds)),
  )
  await run.withEach((cluster) => {
    run.progress(`reading ${cluster.contender.name} back`)
    return cluster.readManyTopics()
  })
  // Discard the rates of contenders that failed, because their entries were not verified.
  for (const name of Object.keys(run.results.failures)) delete run.results.rounds[name]
  return run.end()
}

/** `own` lists the selected workloads that this contender supports. */
type Work = (cluster: RunningCluster, own: Workload[]) => Promise<unknown>

/** Holds the clusters and results of one run. Contenders that support none of its workloads are left out. */
class Run {
  readonly directory: string
  readonly results: RunResults
  readonly progress: Progress
  readonly #rounds: number
  readonly #clusters = new Map<RunningCluster, Workload[]>()

  constructor({ only, rounds, seconds = 2 }: Chosen, workloads: Workload[], directory: string, progress: Progress) {
    mkdirSync(directory)
    this.directory = directory
    const versions = Object.fromEntries(CONTENDERS.map(({ name, version }) => [name, version]))
    this.results = { machine: describeMachine(directory), versions, seconds, rounds: {}, failures: {} }
    this.#rounds = rounds
    this.progress = progress
    for (const contender of CONTENDERS.filter(({ name }) => only.length === 0 || only.includes(name))) {
      const own = contender.workloads.filter((workload) => workloads.includes(workload))
      if (own.length > 0) this.#clusters.set(new RunningCluster(contender, join(directory, contender.name)), own)
    }
  }

  /** Runs `work` on each cluster. If `work` fails, that cluster is stopped and the reason is recorded for the page. */
  async withEach(work: Work): Promise<void> {
    for (const [cluster, own] of this.#clusters) {
      const { name } = cluster.contender
      if (name in this.results.failures) continue
      await work(cluster, own).catch(({ message }: Error) => {
        this.results.failures[name] = message
        this.progress(`${name} is skipped: ${message}`)
        return cluster.end()
      })
    }
  }

  start(warmUp: Work): Promise<void> {
    const tools = new SetUpTools(this.progress)
    return this.withEach(async (cluster, own) => {
      this.progress(`starting ${cluster.contender.name}`)
      await cluster.start(tools)
      await warmUp(cluster, own)
    })
  }

  async inRounds(
    title: string,
    work: (cluster: RunningCluster, own: Workload[], keep: (figures: Figures) => void) => Promise<void>,
  ): Promise<void> {
    const { rounds } = this.results
    for (let round = 0; round < this.#rounds; round++) {
      this.progress(`${title} ${round + 1} of ${this.#rounds}`)
      await this.withEach((cluster, own) =>
        work(cluster, own, (figures) => {
          const { name } = cluster.contender
          rounds[name] ??= []
          rounds[name][round] = { ...rounds[name][round], ...figures }
          const text = JSON.stringify(figures, (_, value) => (value.toPrecision ? +value.toPrecision(3) : value))
          this.progress(`  ${name} ${text}`)
        }),
      )
    }
  }

  async end(): Promise<RunResults> {
    await Promise.all([...this.#clusters.keys()].map((cluster) => cluster.end()))
    return this.results
  }
}
