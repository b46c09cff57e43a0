import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, statfsSync } from 'node:fs'
import { join } from 'node:path'
import { removeTree, warmMemory } from '../../disk.js'
import { type Disturbance, watchDisturbance } from '../../machine.js'
import type { InstalledPeer } from '../peer.js'
import type { Assignment } from '../protocol.js'
import { topicNames, type Workload } from '../workload.js'
import { type Child, freePort, startServer } from './child.js'
import { Driver } from './driver.js'
import { type Usage, usageBetween, usageOf } from './processes.js'

/** One run of one peer. */
export interface Measurement {
  /** Counts only records that were acknowledged and read back. */
  recordsPerSecond: number
  records: number
  /** Payload bytes. */
  bytes: number
  seconds: number
  sampleMs: number
  /** Cumulative count of submitted records, sampled every `sampleMs`. */
  samples: number[]
  replayPerSecond: number
  /** The time from starting the processes to the end of the warm-up. */
  startSeconds: number
  /** The run's total duration, including setup and cleanup. */
  wholeSeconds: number
  /** Resource usage of driver and server together, while writing. */
  usage: Usage | null
  /** Background load while writing. */
  disturbance: Disturbance
}

export interface MeasureSettings {
  /** A directory on the file system being measured. */
  directory: string
  payloads: string
  seconds: number
  warmUpSeconds: number
  /** Limit on payload bytes per run. */
  bytesMax: number
  sampleMs: number
}

/** Memory to warm as a multiple of the payload, allowing for headers and indexes. */
const WARM_FACTOR = 1.125
/** Disk space needed as a multiple of `bytesMax`, allowing for headers, write amplification (RocksDB) and the warm-up. */
const SPACE_FACTOR = 3

/** Runs one peer once: start, warm up, write, replay and verify, stop. Leaves no files or processes behind. */
export async function measure(
  name: string,
  installed: InstalledPeer,
  workload: Workload,
  settings: MeasureSettings,
): Promise<Measurement> {
  requireSpace(settings)
  const beginMs = performance.now()
  const home = mkdtempSync(join(settings.directory, `${name}-`))
  const children: Child[] = []
  let found: Omit<Measurement, 'wholeSeconds'>
  try {
    found = await measureIn(home, name, installed, workload, settings, children)
  } finally {
    for (const child of children.reverse()) await child.kill()
    removeTree(home)
  }
  return { ...found, wholeSeconds: (performance.now() - beginMs) / 1000 }
}

async function measureIn(
  home: string,
  name: string,
  installed: InstalledPeer,
  workload: Workload,
  settings: MeasureSettings,
  children: Child[],
): Promise<Omit<Measurement, 'wholeSeconds'>> {
  const startMs = performance.now()
  let address = ''
  if (installed.server !== undefined) {
    const directory = join(home, 'server')
    const port = await freePort()
    mkdirSync(directory)
    const plan = installed.server(workload, directory, port)
    await plan.before?.()
    children.push(await startServer(name, plan, directory, port))
    address = `127.0.0.1:${port}`
  }
  const assignment = assign(home, installed, workload, settings, address)
  const command = typeof installed.driver === 'function' ? installed.driver(workload) : installed.driver
  const driver = new Driver(name, command, assignment)
  children.push(driver.child)
  await driver.receive('ready')
  const startSeconds = (performance.now() - startMs) / 1000 - assignment.warmUpSeconds
  // Otherwise the kernel would write back what remains of the warm-up during the run.
  spawnSync('sync', ['-f', home])
  // This comes last, because a virtual machine's host may reclaim free pages within seconds.
  warmMemory(home, WARM_FACTOR * payloadBytesMax(workload, assignment))
  const processIds = children.map(({ id }) => id)
  const usageBefore = usageOf(processIds)
  const disturbanceSince = watchDisturbance(() => usageOf(processIds)?.cpuSeconds ?? 0)
  driver.order('write')
  const written = await driver.receive('written')
  const usage = usageBetween(usageBefore, usageOf(processIds))
  const disturbance = disturbanceSince()
  const acknowledged = written.records.reduce((sum, count) => sum + count, 0)
  driver.order('replay')
  const replayed = await driver.receive('replayed')
  // Without fsync, closing would spend seconds on syncing files that are about to be deleted.
  if (workload.durability !== 'none') await driver.end()
  if (replayed.records !== acknowledged)
    throw new Error(`${name}: ${replayed.records} records were read back, but ${acknowledged} were acknowledged`)
  const records = acknowledged - (written.earlier ?? 0)
  return {
    recordsPerSecond: records / written.seconds,
    records,
    bytes: written.bytes,
    seconds: written.seconds,
    sampleMs: assignment.sampleMs,
    samples: written.samples,
    replayPerSecond: replayed.records / replayed.seconds,
    startSeconds,
    usage: usage ?? null,
    disturbance,
  }
}

/** The most payload that a run may hold in its files. */
export function payloadBytesMax({ payload }: Pick<Workload, 'payload'>, { recordsMax, topics }: Assignment): number {
  return (recordsMax * topics.length * (payload.least + payload.most)) / 2
}

function assign(
  home: string,
  installed: InstalledPeer,
  workload: Workload,
  settings: MeasureSettings,
  address: string,
): Assignment {
  const directory = join(home, 'driver')
  mkdirSync(directory)
  const { producers, durability, depth, payload } = workload
  const recordBytes = (payload.least + payload.most) / 2
  const bytesMax = Math.min(settings.bytesMax, workload.bytes ?? Number.POSITIVE_INFINITY)
  return {
    directory,
    topics: topicNames(producers),
    durability,
    depth,
    seconds: settings.seconds,
    warmUpSeconds: installed.warmUpSeconds ?? settings.warmUpSeconds,
    recordsMax: Math.ceil(bytesMax / recordBytes / producers),
    payloads: settings.payloads,
    sampleMs: settings.sampleMs,
    address,
    packages: installed.packages ?? '',
  }
}

function requireSpace({ directory, bytesMax }: MeasureSettings): void {
  const { bavail, bsize } = statfsSync(directory)
  const free = bavail * bsize
  const wanted = bytesMax * SPACE_FACTOR
  if (free < wanted)
    throw new Error(
      `${directory} has ${Math.floor(free / 2 ** 20)} MiB free, but a run may need ${Math.ceil(wanted / 2 ** 20)}; ` +
        'choose another --dir, or lower --mebibytes-max',
    )
}
