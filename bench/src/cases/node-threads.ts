import { join } from 'node:path'
import type { Walrus } from 'walrus-log'
import { atMost, type Figure, figureOf } from '../figure.js'
import { threadUsageSince } from '../machine.js'
import { type ServedCluster, withCluster } from '../nodes.js'
import { type Settings, scaled } from '../settings.js'
import { makeValues } from '../values.js'
import type { Case } from './case.js'

const NAME = 'node-threads'
const PARTITIONS = 8
const RECORD_BYTES = 1024
const WINDOW_MS = 1_000
const SHARE_MAX = 0.35
/** How long the nodes may take to spread their partitions over their threads, in a full-scale run. */
const SPREAD_SECONDS_MAX = 15
const WARM_UP_MS = 4_000

interface Load {
  perSecond: number
  /** CPU time per record, summed over all nodes. */
  cpuMicroseconds: number
  /** The fraction of a node's CPU time that its busiest thread used. This is the maximum over all nodes. */
  share: number
}

type Run = (ms: number) => Promise<Load>

const sum = (values: readonly number[]): number => values.reduce((all, value) => all + value, 0)

/** Returns a function that keeps the lanes of all partitions full for `ms`. */
async function loadOf(walrus: Walrus, { processIds }: ServedCluster): Promise<Run> {
  const topic = await walrus.topic<Uint8Array>('busy', { partitions: PARTITIONS })
  const producers = Array.from({ length: PARTITIONS }, (_, partition) => topic.producer({ partition, onFull: 'drop' }))
  const values = makeValues(RECORD_BYTES)
  return async (ms) => {
    const meters = processIds.map(threadUsageSince)
    const startMs = performance.now()
    let count = 0
    await Promise.all(
      producers.map(async (producer) => {
        while (performance.now() - startMs < ms) {
          while (producer.send(values[count % values.length])) count++
          await producer.ready()
        }
        await producer.flush()
      }),
    )
    const seconds = (performance.now() - startMs) / 1000
    const spent = meters.map((usage) => usage().map(({ nanoseconds }) => nanoseconds))
    return {
      perSecond: count / seconds,
      cpuMicroseconds: sum(spent.flat()) / 1000 / count,
      share: Math.max(...spent.map((times) => Math.max(...times) / sum(times))),
    }
  }
}

async function measure(settings: Settings, one: Run, four: Run): Promise<Figure[]> {
  const note = (what: string, load: Load): Load => {
    const cost = `${load.cpuMicroseconds.toFixed(1)} µs each, busiest thread ${load.share.toFixed(2)}`
    settings.progress(`${NAME} ${what}: ${Math.round(load.perSecond)}/s, ${cost}`)
    return load
  }
  const warmUpMs = scaled(settings, WARM_UP_MS)
  await one(warmUpMs)
  const startMs = performance.now()
  let seconds = 0
  let share: number
  do {
    share = note(`after ${seconds.toFixed(0)} s`, await four(WINDOW_MS)).share
    seconds = (performance.now() - startMs) / 1000
  } while (share > SHARE_MAX && seconds + WINDOW_MS / 1000 < SPREAD_SECONDS_MAX * Math.min(settings.scale, 1))
  // Warm up the JIT of the threads that have just started.
  await four(warmUpMs)
  const [ones, fours]: Load[][] = [[], []]
  for (let round = 1; round <= settings.rounds; round++) {
    ones.push(note(`round ${round}/${settings.rounds}, 1 thread`, await one(WINDOW_MS)))
    fours.push(note(`round ${round}/${settings.rounds}, 4 threads`, await four(WINDOW_MS)))
  }
  const compared = (field: keyof Load) => ({
    against: '--threads 1',
    values: fours.map((load) => load[field]),
    baselines: ones.map((load) => load[field]),
  })
  const target = atMost(SHARE_MAX)
  return [
    figureOf({
      name: `${NAME}/busiest-at-first`,
      unit: 'of a node',
      against: null,
      values: [share],
      target,
      note: `measured once, in the second that ended ${seconds.toFixed(1)} s after the load began`,
    }),
    figureOf({ ...compared('share'), name: `${NAME}/busiest`, unit: 'of a node', on: 'value', target }),
    figureOf({ ...compared('cpuMicroseconds'), name: `${NAME}/cpu`, unit: 'µs/record', target: atMost(1.25) }),
    figureOf({ ...compared('perSecond'), name: `${NAME}/records`, unit: 'records/s' }),
  ]
}

export const nodeThreads: Case = {
  name: NAME,
  about:
    "eight partitions at full rate on nodes with --threads 4: the busiest thread's share, and processor time against --threads 1",
  async run(settings) {
    if (process.platform !== 'linux') {
      settings.progress(`${NAME} is skipped: it needs /proc`)
      return []
    }
    const withThreads = (threads: number, use: (run: Run) => Promise<Figure[]>): Promise<Figure[]> =>
      withCluster(
        join(settings.directory, `${NAME}-${threads}`),
        ['--threads', `${threads}`],
        async (walrus, cluster) => use(await loadOf(walrus, cluster)),
      )
    return withThreads(1, (one) => withThreads(4, (four) => measure(settings, one, four)))
  },
}
