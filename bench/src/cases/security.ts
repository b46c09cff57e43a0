import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { Walrus } from 'walrus-log'
import { atLeast, type Figure, figureOf } from '../figure.js'
import { threadUsageSince } from '../machine.js'
import { COMMAND, type ServedCluster, withCluster } from '../nodes.js'
import { runWarmRounds } from '../rounds.js'
import { type Settings, scaled } from '../settings.js'
import { makeValues } from '../values.js'
import { closedLoop } from '../workers/closed-loop.js'
import type { Case } from './case.js'

const NAME = 'security'
const WAITING_BYTES = 200
const PIPELINE_BYTES = 1024
/** The number of stored records. The reader reads them repeatedly from the page cache. */
const STORED_RECORDS = 100_000
const WARM_UP_MS = 2_000

/** The fraction of the unsecured cluster's rate that each workload should reach. */
const AIMS = { 'waiting-1': 0.8, 'waiting-200': 0.8, pipeline: 0.5, reader: 0.5 }

interface Load {
  count: number
  perSecond: number
}

type Workloads = Record<keyof typeof AIMS, (ms: number) => Promise<Load>>

async function workloadsOf(settings: Settings, walrus: Walrus): Promise<Workloads> {
  const [waiting, pipeline, stored] = await Promise.all(
    ['waiting', 'pipeline', 'stored'].map((name) => walrus.topic<Uint8Array>(`bench-${name}`)),
  )
  const [small, large] = [makeValues(WAITING_BYTES), makeValues(PIPELINE_BYTES)]
  const [waiter, sender, filler] = [
    waiting.producer(),
    pipeline.producer({ onFull: 'drop' }),
    stored.producer({ onFull: 'drop' }),
  ]
  const send = async (producer: typeof sender, shouldContinue: (count: number) => boolean): Promise<number> => {
    let count = 0
    while (shouldContinue(count)) {
      while (producer.send(large[count % large.length])) count++
      await producer.ready()
    }
    await producer.flush()
    return count
  }
  const storedCount = await send(filler, (count) => count < scaled(settings, STORED_RECORDS))
  const read = async (isInTime: () => boolean): Promise<number> => {
    let total = 0
    while (isInTime()) {
      let count = 0
      for await (const batch of stored.read()) count += batch.count
      if (count !== storedCount) throw new Error(`${count} records were read, but ${storedCount} were acknowledged`)
      total += count
    }
    return total
  }
  const wait = (clients: number) => async (ms: number) => {
    let count = 0
    const { perSecond } = await closedLoop({ clients, ms }, () => waiter.append(small[count++ % small.length]))
    return { count, perSecond }
  }
  return {
    'waiting-1': wait(1),
    'waiting-200': wait(200),
    pipeline: (ms) => loadOf(ms, (isInTime) => send(sender, isInTime)),
    reader: (ms) => loadOf(ms, read),
  }
}

async function loadOf(ms: number, work: (isInTime: () => boolean) => Promise<number>): Promise<Load> {
  const startMs = performance.now()
  const count = await work(() => performance.now() - startMs < ms)
  return { count, perSecond: (1000 * count) / (performance.now() - startMs) }
}

/** Starts a CPU clock. The returned function reports the microseconds that the nodes and this process have used since. Requires /proc. */
function startCpuClock({ processIds }: ServedCluster): () => number {
  const meters = [process.pid, ...processIds].map(threadUsageSince)
  return () => meters.flatMap((usage) => usage()).reduce((sum, { nanoseconds }) => sum + nanoseconds, 0) / 1000
}

type Side = [walrus: Walrus, cluster: ServedCluster]

async function measure(settings: Settings, sides: Record<'plain' | 'secured', Side>): Promise<Figure[]> {
  const names = Object.keys(AIMS) as (keyof Workloads)[]
  const workloads = {
    plain: await workloadsOf(settings, sides.plain[0]),
    secured: await workloadsOf(settings, sides.secured[0]),
  }
  const hasCpu = process.platform === 'linux'
  const runs: Record<string, (ms: number) => Promise<number>> = {}
  /** Maps a run's rate to its CPU times. `runRounds` returns only rates, so this is how we find the runs that it kept. */
  const cpuOf = new Map<number, number>()
  for (const name of names) {
    for (const side of ['plain', 'secured'] as const) {
      runs[`${name}, ${side}`] = async (ms) => {
        const used = hasCpu ? startCpuClock(sides[side][1]) : undefined
        const { count, perSecond } = await workloads[side][name](ms)
        if (used !== undefined) cpuOf.set(perSecond, used() / count)
        return perSecond
      }
    }
  }
  const samples = await runWarmRounds(settings, NAME, runs, WARM_UP_MS)
  await settings.profiler?.stop()
  return names.flatMap((name) => {
    const compared = (of: (perSecond: number) => number) => ({
      against: 'a cluster without a secret',
      values: samples[`${name}, secured`].map(of),
      baselines: samples[`${name}, plain`].map(of),
    })
    const rate = figureOf({
      ...compared((rate) => rate),
      name: `${NAME}/${name}`,
      unit: 'records/s',
      target: atLeast(AIMS[name]),
    })
    if (!hasCpu) return [rate]
    return [rate, figureOf({ ...compared((rate) => cpuOf.get(rate)!), name: `${NAME}/${name}/cpu`, unit: 'µs/record' })]
  })
}

const command = async (...words: string[]): Promise<string> =>
  (await promisify(execFile)(process.execPath, [COMMAND, ...words])).stdout.trim()

export const security: Case = {
  name: NAME,
  about: 'waiting clients, a pipeline and a reader with TLS and a token: against a cluster without a secret',
  async run(settings) {
    const path = (name: string): string => join(settings.directory, `${NAME}-${name}`)
    const secret = ['--secret-file', path('secret')]
    await command('secret', 'create', path('secret'))
    // A token's permissions are checked on every call. The secret needs no such check.
    const rights = ['--produce', 'bench-*', '--consume', 'bench-*']
    const credentials = async ([address]: string[]) => ({
      token: await command('token', 'create', 'bench', ...rights, ...secret, '--cluster', address),
    })
    return withCluster(path('plain'), [], (...plain) =>
      withCluster(path('secured'), secret, (...secured) => measure(settings, { plain, secured }), credentials),
    )
  },
}
