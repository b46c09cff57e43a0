/**
 * The driver for RocksDB's `db_bench`. It runs the program once to write and once to read. Arguments: the program, the minimum and maximum
 * value size, and the path of the assignment. See `protocol.ts`.
 */
import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Conversation } from './conversation.js'
import { type BenchReport, parseReport } from './db-bench-report.js'

const RECORDS_FIRST = 100
/** A trial run that lasts this fraction of the warm-up time is enough to estimate the rate. */
const WARM_ENOUGH = 0.5
const MEMORY_POLL_MS = 50
/** A reporting interval large enough to disable progress reports. */
const QUIET = 1e15

const [program, least, most, assignmentPath] = process.argv.slice(2)
const conversation = new Conversation('db_bench', assignmentPath)
const { directory, topics, durability, seconds, warmUpSeconds, recordsMax } = conversation.assignment
const threads = topics.length
let residentBytesMax = 0

/** `records` is per thread. */
async function run(benchmark: string, name: string, records: number, more: string[] = []): Promise<BenchReport> {
  const child = spawn(
    program,
    [
      `--benchmarks=${benchmark}`,
      `--db=${join(directory, name)}`,
      `--threads=${threads}`,
      `--num=${records}`,
      '--value_size_distribution_type=uniform',
      `--value_size_min=${least}`,
      `--value_size_max=${most}`,
      `--sync=${durability === 'each' ? 1 : 0}`,
      `--stats_interval=${QUIET}`,
      ...more,
    ],
    { stdio: ['ignore', 'pipe', 'inherit'] },
  )
  let output = ''
  child.stdout.on('data', (chunk) => (output += chunk))
  const poller = setInterval(() => noteMemoryOf(child.pid), MEMORY_POLL_MS)
  const code = await new Promise((resolve, reject) => child.on('error', reject).on('close', resolve))
  clearInterval(poller)
  const report = parseReport(benchmark, output)
  if (code !== 0 || report === undefined) throw new Error(`db_bench ended with ${code}:\n${output}`)
  return report
}

function noteMemoryOf(processId: number | undefined): void {
  try {
    const kibibytes = /^VmHWM:\s+(\d+)/m.exec(readFileSync(`/proc/${processId}/status`, 'utf8'))?.[1]
    residentBytesMax = Math.max(residentBytesMax, Number(kibibytes ?? 0) * 1024)
  } catch {
    // The process has exited.
  }
}

/** Estimates total records per second. This is needed because `fillseq` stops at a record count, not after a duration. */
async function findRate(): Promise<number> {
  for (let records = RECORDS_FIRST; ; records *= 4) {
    const { operations, seconds } = await run('fillseq', 'warm-up', records)
    if (seconds >= warmUpSeconds * WARM_ENOUGH) return operations / seconds
  }
}

const rate = await findRate()
conversation.send({ event: 'ready' })
await conversation.ordered('write')
const records = Math.max(1, Math.min(recordsMax, Math.round((rate * seconds) / threads)))
residentBytesMax = 0
const written = await run('fillseq', 'log', records)
conversation.send({
  event: 'written',
  records: topics.map(() => records),
  // An estimate, since `db_bench` does not report exact bytes.
  bytes: written.operations * ((Number(least) + Number(most)) / 2),
  seconds: written.seconds,
  samples: [],
  endedBytesMax: residentBytesMax,
})
await conversation.ordered('replay')
const read = await run('readseq', 'log', records, ['--use_existing_db=1'])
conversation.send({ event: 'replayed', records: read.operations, seconds: read.seconds })
await conversation.ordered('end')
process.exit(0)
