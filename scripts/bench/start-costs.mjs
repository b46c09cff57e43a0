// Counts what a start costs in all its threads, until its process has ended.

import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { argumentsOf } from './starts.mjs'
import { countersEnv, readCounts } from './thread-counters.mjs'

/** A log starts more threads if it has several cores. A CPU quota lowers this number, but only a quota of one core changes a count. */
const CORES = 4

/** @param {string} build the root of a built tree @param {string} name a key of `STARTS` */
export function startCosts(build, name) {
  const directory = mkdtempSync(join(tmpdir(), 'walrus-costs-'))
  /** @param {string} start @param {NodeJS.ProcessEnv} env */
  const run = (start, env) =>
    execFileSync(process.execPath, argumentsOf(build, start, join(directory, 'data')), {
      env: { ...process.env, NODE_COMPILE_CACHE: undefined, ...env },
    })
  try {
    if (name === 'walrus topics') run('the first inline append', {})
    // V8 lists the scripts that a thread has compiled when the thread ends.
    const lists = join(directory, 'lists')
    run(name, { ...countersEnv(directory, CORES), NODE_V8_COVERAGE: lists })
    const files = readdirSync(lists)
      .flatMap((file) => JSON.parse(readFileSync(join(lists, file), 'utf8')).result)
      .filter(({ url }) => /^file:.*\/dist\/(index|lib\/|command\/)/.test(url) && !url.includes('/.pnpm/'))
    const bytes = files.reduce((sum, { url }) => sum + statSync(new URL(url)).size, 0)
    const { threads, syncs } = readCounts(directory)
    return { threads, syncs, files: files.length, kilobytes: bytes / 1000 }
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}
