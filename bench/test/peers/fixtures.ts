import { type JobResults, RESULTS_VERSION, type Results } from '../../dist/peers/results.js'
import type { Measurement } from '../../dist/peers/run/measure.js'
import { WORKLOADS } from '../../dist/peers/workload.js'

export function measurement(recordsPerSecond: number, parts: Partial<Measurement> = {}): Measurement {
  return {
    recordsPerSecond,
    records: recordsPerSecond * 2,
    bytes: recordsPerSecond * 2 * 762,
    seconds: 2,
    sampleMs: 1000,
    samples: [recordsPerSecond, recordsPerSecond * 2],
    replayPerSecond: recordsPerSecond * 3,
    startSeconds: 0.1,
    wholeSeconds: 5,
    usage: { cpuSeconds: 2, bytesWritten: 1e6, bytesDirtied: 2e6, residentBytesMax: 100 * 2 ** 20 },
    disturbance: { others: 0, stolen: 0 },
    ...parts,
  }
}

/** Results of one workload, from each peer's rounds. A peer's title is its name. */
export function resultsOf(workload: string, rounds: Record<string, Measurement[]>): Results {
  const results = someResults()
  results.settings.workloads = WORKLOADS.filter(({ name }) => name === workload)
  results.peers = Object.entries(rounds).map(([name, measured]) => ({
    name,
    title: name,
    about: '',
    version: '1',
    workloads: [{ workload, settings: '', rounds: measured }],
  }))
  return results
}

/** Three rounds at the same rate. */
export const steadily = (recordsPerSecond: number, parts: Partial<Measurement> = {}): Measurement[] =>
  [0, 1, 2].map(() => measurement(recordsPerSecond, parts))

/** Results for the log and four peers: one slower, one faster, one unable to run, and one not installed. */
export function someResults(): Results {
  const workload = WORKLOADS[0]
  const peer = (name: string, title: string, rounds: (Measurement | null)[], unable?: string) => ({
    name,
    title,
    about: `About ${title}.`,
    version: '1.2.3',
    workloads: [{ workload: workload.name, settings: `${name}'s settings`, rounds, ...(unable ? { unable } : {}) }],
  })
  return {
    version: RESULTS_VERSION,
    machine: {
      date: '2026-01-02',
      processor: 'A processor',
      cores: 2,
      memoryBytes: 24 * 2 ** 30,
      system: 'Linux 6',
      fileSystem: 'ext4',
      node: 'v20.20.2',
    },
    settings: { rounds: 3, seconds: 2, warmUpSeconds: 1, bytesMax: 2 ** 30, seed: 1, workloads: [workload] },
    peers: [
      peer('walrus-node', 'Walrus for Node', [measurement(100), measurement(200), measurement(400)]),
      peer('kafka-tuned', 'Kafka', [measurement(50), measurement(100), measurement(100)]),
      peer('write-stream', 'fs.WriteStream', [measurement(200), null, measurement(1200)]),
      peer('better-sqlite3', 'better-sqlite3', [], 'it cannot'),
      { name: 'rocksdb', title: 'RocksDB', about: '', version: null, missing: 'there is no micromamba', workloads: [] },
    ],
  }
}

/** Jobs in which Walrus is always faster than BullMQ, and slower than SQLite with one caller in each process. */
export function someJobs(): JobResults {
  const turns = (jobsPerSecond: number, stallMs: number) =>
    [0, 1, 2].map(() => ({ jobsPerSecond, stallMs, switches: 1, cpuMicroseconds: 1, slowestPercent: 100 }))
  const run = (processes: number, callers: number, rate: number) => ({
    processes,
    callers,
    turns: { 'walrus-queue': turns(rate, 7), 'bullmq-ids': turns(1000, 9), 'better-sqlite3-ids': turns(4000, 900) },
  })
  const runs = [run(1, 1, 2000), run(1, 100, 20_000), run(4, 1, 3000), run(4, 25, 12_000)]
  return partOf(runs)
}

const partOf = <Runs>(runs: Runs) => ({ machine: someResults().machine, versions: { Walrus: '1.2.3' }, runs })

/** A pipeline that accepts faster than Redis, but stores more slowly with one visit per request. */
export function somePipeline(): NonNullable<Results['pipeline']> {
  const cpu = { client: 1, web: 2, main: 3, redis: 4 }
  const runs = (storedRate: number, acceptedRate: number) =>
    [0, 1, 2].map(() => ({ storedRate, acceptedRate, cpu, serial: { sink: 1.5 } }))
  const paced = (cpuPercent: number) => [0, 1, 2].map(() => ({ cpuPercent, answerMs: 2 }))
  const ceiling = runs(5000, 5000)
  return partOf({
    full: [
      { visitsPerRequest: 1, rounds: { walrus: runs(500, 4000), redis: runs(1000, 2000), ceiling } },
      { visitsPerRequest: 100, rounds: { walrus: runs(3000, 4000), redis: runs(1000, 2000), ceiling } },
    ],
    light: [{ rate: 10, rounds: { walrus: paced(12), redis: paced(4) } }],
  })
}

/** Calls in which Walrus's figure is twice piscina's, except for the rate beside a busy process. */
export function someCalls(): NonNullable<Results['calls']> {
  const pools = { walrus: [200, 200, 200], piscina: [100, 100, 100] }
  const all = { ...pools, comlink: [50, 50, 50] }
  const names = ['quiet-rate', 'quiet-latency', 'quiet-cpu', 'in-flight', 'paced-cpu', 'busy-cpu', 'buffer-latency']
  return partOf({
    ...Object.fromEntries(names.map((name) => [name, all])),
    'busy-rate': { ...all, walrus: [80, 80, 80] },
    'short-behind-long': pools,
    'abort-cpu': pools,
  })
}
