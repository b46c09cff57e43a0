// Times new Node processes from launch to their first durable write, with an empty process as the baseline.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** One number per round. */
interface Starts {
  ms: number[]
  peakBytes: number[]
}

/** The name under which the empty process appears in the results. That process is timed from launch to exit. */
export const EMPTY = 'an empty process'

/** This program uses the published package with its defaults. Like every program here, it writes under `process.argv[2]`. */
export const WALRUS_PROGRAM = `
import { Walrus } from '${new URL('../../dist/index.js', import.meta.url).href.replaceAll("'", '%27')}'
const walrus = await Walrus.open(process.argv[2])
const topic = await walrus.topic('records', { codec: 'json' })
await topic.producer().append({ id: 1 })`

/** Prints the peak memory in KiB. On Linux it reads /proc, because `maxRSS` would include the parent's memory. */
const REPORT = `
const fs = process.getBuiltinModule('node:fs')
const status = process.platform === 'linux' ? fs.readFileSync('/proc/self/status', 'latin1') : ''
fs.writeSync(1, /VmHWM:\\s*(\\d+)/.exec(status)?.[1] ?? String(process.resourceUsage().maxRSS))
`

/** Runs the programs (ES module sources, by name) in interleaved rounds, after one round that warms the page cache. Each run gets a new directory. */
export async function measureStarts(
  programs: Record<string, string>,
  directory: string,
  rounds: number,
): Promise<Record<string, Starts>> {
  const file = join(directory, 'start.mjs')
  const data = join(directory, 'start')
  const run = async (source: string): Promise<Run> => {
    writeFileSync(file, source)
    mkdirSync(data)
    try {
      return await runProgram(file, data)
    } finally {
      rmSync(data, { recursive: true })
    }
  }
  const starts: Record<string, Starts> = {}
  for (let round = -1; round < rounds; round++) {
    for (const [name, source] of Object.entries({ [EMPTY]: '', ...programs })) {
      const { reportMs, peakBytes } = await run(source + REPORT)
      const ms = name === EMPTY ? (await run('')).exitMs : reportMs
      if (round < 0) continue
      starts[name] ??= { ms: [], peakBytes: [] }
      starts[name].ms.push(ms)
      starts[name].peakBytes.push(peakBytes)
    }
  }
  return starts
}

interface Run {
  reportMs: number
  exitMs: number
  peakBytes: number
}

async function runProgram(file: string, data: string): Promise<Run> {
  // Drop environment variables that change the log's defaults, and those that slow down every process, which would skew the ratios.
  const env = Object.fromEntries(
    Object.entries(process.env).filter(([name]) => !/^(NODE_EXTRA_CA_CERTS$|NODE_OPTIONS$|WALRUS_)/.test(name)),
  )
  const run: Run = { reportMs: Number.NaN, exitMs: Number.NaN, peakBytes: Number.NaN }
  const startMs = performance.now()
  const child = spawn(process.execPath, [file, data], { env, stdio: ['ignore', 'pipe', 'inherit'] })
  child.stdout.once('data', (text: Buffer) => {
    run.reportMs = performance.now() - startMs
    run.peakBytes = Number(text) * 1024
  })
  const [code, signal] = await once(child, 'close')
  if (code !== 0) throw new Error(`a timed process exited with ${signal ?? code}`)
  return { ...run, exitMs: performance.now() - startMs }
}
