import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { UsageError } from '../arguments.js'
import { HELP, parseArguments } from './arguments.js'
import { compareClusters } from './clusters/main.js'
import { openPage } from './page/write-page.js'
import { PEERS } from './peer/peers.js'
import { readResults } from './resume.js'
import { runAll } from './run-all.js'
import { SetUpTools } from './set-up/tools.js'
import { formatList, formatResults } from './table.js'
import { WORKLOADS } from './workload.js'

const PARTIAL = 'benchmarks.partial.json'

async function main(): Promise<void> {
  if (process.argv[2] === 'clusters') return print(await compareClusters(process.argv.slice(3), progress))
  const names = { peers: PEERS.map(({ name }) => name), workloads: WORKLOADS.map(({ name }) => name) }
  const chosen = parseArguments(process.argv.slice(2), names)
  if (chosen.help) return print(HELP.trimEnd())
  if (chosen.list) return print(formatList(PEERS, WORKLOADS))
  const isMeasured = chosen.render === undefined
  const partial = chosen.out === undefined || !isMeasured ? undefined : join(chosen.out, PARTIAL)
  if (partial !== undefined && chosen.resume === undefined && existsSync(partial))
    throw new UsageError(`${partial} contains an interrupted run; continue with --resume ${partial}, or remove it`)
  const tools = new SetUpTools(progress)
  // Set up the renderer first, so that it cannot fail after the measuring.
  const page = chosen.out === undefined || chosen.plan ? undefined : await openPage(chosen.out, tools)
  const results =
    chosen.render === undefined
      ? await runAll(chosen, chosen.resume ?? partial, tools, progress)
      : readResults(chosen.render)
  if (results === undefined) return
  await page?.(results)
  if (partial !== undefined) rmSync(partial, { force: true })
  print(chosen.json ? JSON.stringify(results) : formatResults(results))
}

function progress(line: string): void {
  process.stderr.write(`${line}\n`)
}

function print(text: string): void {
  process.stdout.write(`${text}\n`)
}

try {
  await main()
} catch (error) {
  process.stderr.write(error instanceof UsageError ? `${error.message}\n` : `${(error as Error).stack}\n`)
  process.exitCode = error instanceof UsageError ? 2 : 1
}
