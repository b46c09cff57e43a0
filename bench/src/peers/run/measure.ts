import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, statfsSync } from 'node:fs'
import { join } from 'node:path'
import { removeTree, warmMemory } from '../../disk.js'
import { type Disturbance, watchDisturbance } from '../../machine.js'
import { type Figures, figuresOf } from '../figures.js'
import type { InstalledPeer, ServerPlan } from '../peer.js'
import type { Assignment, Replayed } from '../protocol.js'
import { topicNames, type Workload } from '../workload.js'
import { type Child, freePort, startServer } from './child.js'
import { type Moment, watchCourse } from './course.js'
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
  /** For workloads that measure something other than a rate. */
  figures?: Figures
  /** For a long run: resource usage over time. */
  course?: Moment[]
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

/** Observes a run from outside. */
export interface Probe {
  /** Wraps a command line. */
  wrap(words: string[]): string[]
  /** Called after the warm-up, before the first record. */
  begin(): void
  /** Called after the last acknowledgement. */
  end(): void
}

const NO_PROBE: Probe = { wrap: (words) => words, begin() {}, end() {} }

/** Memory to warm as a multiple of the payload, allowing for headers and indexes. */
const WARM_FACTOR = 1.125
/** Disk space needed as a multiple of `bytesMax`, allowing for headers, write amplification (RocksDB, LMDB) and the warm-up. */
const SPACE_FACTOR = 3
const FREE_BYTES_MIN = 2 ** 30
const POLL_MS = 1000
/** A record limit that is never reached, but that fits into an integer in every driver's language. */
const RECORDS_MAX = 2 ** 50
/** This many samples are enough to plot a long run. */
const SAMPLES_MAX = 600

/** Runs one peer once: start, warm up, write, replay and verify, stop. Leaves no files or processes behind. */
export async function measure(
  name: string,
  installed: InstalledPeer,
  workload: Workload,
  settings: MeasureSettings,
  probe: Probe = NO_PROBE,
): Promise<Measurement> {
  requireSpace(settings)
  const beginMs = performance.now()
  const home = mkdtempSync(join(settings.directory, `${name}-`))
  const children: Child[] = []
  let found: Omit<Measurement, 'wholeSeconds'>
  try {
    found = await measureIn(home, name, installed, workload, settings, children, probe)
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
  probe: Probe,
): Promise<Omit<Measurement, 'wholeSeconds'>> {
  const startMs = performance.now()
  const starter = await makeStarter(home, name, installed, workload, probe)
  const assignment = assign(home, installed, workload, settings, starter.address)
  let driver = await starter.start(assignment, children)
  const startSeconds = (performance.now() - startMs) / 1000 - assignment.warmUpSeconds
  // Otherwise the kernel would write back what remains of the warm-up during the run.
  spawnSync('sync', ['-f', home])
  // This comes last, because a virtual machine's host may reclaim free pages within seconds.
  warmMemory(home, WARM_FACTOR * payloadBytesMax(workload, assignment))
  const processIds = children.map(({ id }) => id)
  const usageBefore = usageOf(processIds)
  const disturbanceSince = watchDisturbance(() => usageOf(processIds)?.cpuSeconds ?? 0)
  const courseUntilNow = workload.kind === 'steady' ? watchCourse(processIds, assignment.sampleMs) : undefined
  probe.begin()
  driver.order('write')
  const written = await unlessDiskFills(settings.directory, driver.receive('written'))
  probe.end()
  const usage = usageBetween(usageBefore, usageOf(processIds))
  if (usage !== undefined) usage.residentBytesMax += written.endedBytesMax ?? 0
  const disturbance = disturbanceSince()
  const course = courseUntilNow?.()
  let figures = figuresOf(written, course)
  if (workload.kind === 'kill') {
    for (const child of children.splice(0).reverse()) await child.kill()
    const restartMs = performance.now()
    driver = await starter.start({ ...assignment, written: written.records }, children)
    figures = { startSeconds: (performance.now() - restartMs) / 1000, mebibytes: written.bytes / 2 ** 20 }
  }
  const acknowledged = written.records.reduce((sum, count) => sum + count, 0)
  const { readers } = assignment
  const replayed =
    workload.kind === 'steady' ? { records: acknowledged, seconds: written.seconds } : await replay(driver)
  // Without fsync, closing would spend seconds on syncing files that are about to be deleted.
  if (workload.durability !== 'none') await driver.end()
  if (replayed.records !== acknowledged * readers)
    throw new Error(
      `${name}: ${replayed.records} records were read back by ${readers} readers, but ${acknowledged} were acknowledged`,
    )
  if (workload.kind === 'readers') figures = { readPerSecond: replayed.records / replayed.seconds }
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
    ...(figures === undefined ? {} : { figures }),
    ...(course === undefined ? {} : { course }),
  }
}

/** The most payload that a run may hold in its files. */
export function payloadBytesMax({ payload }: Pick<Workload, 'payload'>, assignment: Assignment): number {
  const { kind, loads, seconds, warmUpSeconds, recordsPerSecond, retainBytes, recordsMax, topics } = assignment
  if (retainBytes > 0) return retainBytes
  let records = recordsMax * topics.length
  if (kind === 'loop') records = Math.min(records, recordsPerSecond * seconds)
  if (kind === 'tail')
    records = Math.min(
      records,
      loads.reduce((sum, load) => sum + load * seconds, loads[0] * warmUpSeconds),
    )
  return (records * (payload.least + payload.most)) / 2
}

/** Rejects if the disk gets nearly full, so that a peer whose retention cannot keep up fails without filling the disk for the others. */
async function unlessDiskFills<Result>(directory: string, result: Promise<Result>): Promise<Result> {
  let timer: NodeJS.Timeout | undefined
  const full = new Promise<never>((_, reject) => {
    timer = setInterval(() => {
      if (freeBytes(directory) < FREE_BYTES_MIN) reject(new Error('the disk was nearly full'))
    }, POLL_MS)
  })
  try {
    return await Promise.race([result, full])
  } finally {
    clearInterval(timer)
  }
}

function freeBytes(directory: string): number {
  const { bavail, bsize } = statfsSync(directory)
  return bavail * bsize
}

function replay(driver: Driver): Promise<Replayed> {
  driver.order('replay')
  return driver.receive('replayed')
}

/** `start` launches the server, if any, and the driver. A second call restarts them on the same data. */
async function makeStarter(
  home: string,
  name: string,
  installed: InstalledPeer,
  workload: Workload,
  probe: Probe,
): Promise<{ address: string; start(assignment: Assignment, children: Child[]): Promise<Driver> }> {
  const directory = join(home, 'server')
  const command = typeof installed.driver === 'function' ? installed.driver(workload) : installed.driver
  const port = installed.server === undefined ? 0 : await freePort()
  let plan: ServerPlan | undefined
  if (installed.server !== undefined) {
    mkdirSync(directory)
    plan = installed.server(workload, directory, port)
    const [file, ...words] = probe.wrap([plan.command.file, ...plan.command.arguments])
    await plan.before?.()
    plan = { ...plan, command: { ...plan.command, file, arguments: words } }
  }
  return {
    address: plan === undefined ? '' : `127.0.0.1:${port}`,
    async start(assignment, children) {
      if (plan !== undefined) children.push(await startServer(name, plan, directory, port))
      const driver = new Driver(name, command, assignment, (words) => probe.wrap(words))
      children.push(driver.child)
      await driver.receive('ready')
      return driver
    },
  }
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
  const { kind, producers, durability, depth, payload, loads = [], recordsPerSecond = 0, retainBytes = 0 } = workload
  const { topicsEach = 1, readers = 1 } = workload
  const recordBytes = (payload.least + payload.most) / 2
  const bytesMax = Math.min(settings.bytesMax, workload.bytes ?? Number.POSITIVE_INFINITY)
  return {
    kind,
    loads,
    mostSeconds: settings.seconds,
    retainBytes,
    recordsPerSecond,
    written: [],
    directory,
    topics: topicNames(producers),
    topicsEach,
    readers,
    durability,
    depth,
    seconds: workload.seconds ?? settings.seconds,
    warmUpSeconds: workload.isCold ? 0 : warmUpOf(installed, settings),
    // With retention, disk usage is already bounded.
    recordsMax: retainBytes > 0 ? RECORDS_MAX : Math.ceil(bytesMax / recordBytes / producers),
    payloads: settings.payloads,
    sampleMs: sampleMsOf(workload, settings),
    address,
    packages: installed.packages ?? '',
  }
}

function sampleMsOf({ seconds = 0 }: Workload, settings: MeasureSettings): number {
  return Math.max(settings.sampleMs, Math.ceil((seconds * 1000) / SAMPLES_MAX))
}

function warmUpOf(installed: InstalledPeer, settings: MeasureSettings): number {
  return installed.warmUpSeconds ?? settings.warmUpSeconds
}

function requireSpace({ directory, bytesMax }: MeasureSettings): void {
  const free = freeBytes(directory)
  const wanted = bytesMax * SPACE_FACTOR
  if (free < wanted)
    throw new Error(
      `${directory} has ${Math.floor(free / 2 ** 20)} MiB free, but a run may need ${Math.ceil(wanted / 2 ** 20)}; ` +
        'choose another --dir, or lower --mebibytes-max',
    )
}
