// Runs the steps of the deep tier, one at a time, and keeps the output of each step that does not pass.

import { appendFileSync, closeSync, mkdirSync, openSync, readSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { EXIT_INTERRUPTED, runChild } from './child.mjs'
import { root } from './prepare.mjs'

const ECHO_MS = 200
const CHUNK_BYTES = 1 << 16

/**
 * Runs a step, and prints its output as it grows. The step writes to the file itself, because a pipe would lose the end of its output
 * when it exits, and would stay open in any process that it leaves behind.
 *
 * @param {string} step @param {string} logFile
 */
async function runLogged(step, logFile) {
  const log = openSync(logFile, 'a+')
  let position = 0
  function echo() {
    for (let bytes = CHUNK_BYTES; bytes === CHUNK_BYTES; position += bytes) {
      const chunk = Buffer.allocUnsafe(CHUNK_BYTES)
      bytes = readSync(log, chunk, { position })
      process.stdout.write(chunk.subarray(0, bytes))
    }
  }
  const timer = setInterval(echo, ECHO_MS)
  try {
    return await runChild(process.execPath, `scripts/${step}`.split(' '), { cwd: root, stdio: ['ignore', log, log] })
  } finally {
    clearInterval(timer)
    echo()
    closeSync(log)
  }
}

/**
 * Continues after a failure, and stops at a signal. Ends with a line for each step, which `summary.txt` has as soon as that step ends.
 *
 * @param {string[]} steps each a script in this folder, with its arguments
 * @param {string} logs the folder for the summary and the logs
 * @returns {Promise<number>} the exit code
 */
export async function runSteps(steps, logs) {
  mkdirSync(logs, { recursive: true })
  process.stdout.write(`The summary and the logs of failed steps go to ${logs}\n`)
  let summary = ''
  let exitCode = 0
  for (const step of steps) {
    process.stdout.write(`== node scripts/${step}\n`)
    const logFile = join(logs, `${step.replace('.mjs', '').replace(/\W+/g, '-')}.log`)
    const startMs = performance.now()
    const { status, isStopped } = await runLogged(step, logFile)
    const minutes = ((performance.now() - startMs) / 60_000).toFixed(1)
    // A signal from the terminal may end the step before this process receives it.
    const isInterrupted = isStopped || status === EXIT_INTERRUPTED
    const result = isInterrupted ? 'STOPPED' : status === 0 ? 'passed' : 'FAILED'
    let entry = `${result.padEnd(7)} ${minutes.padStart(6)} min  node scripts/${step}\n`
    if (result === 'passed') rmSync(logFile)
    else {
      entry += `${'log:'.padStart(18)}  ${logFile}\n`
      exitCode = isInterrupted ? EXIT_INTERRUPTED : 1
    }
    summary += entry
    appendFileSync(join(logs, 'summary.txt'), entry)
    if (isInterrupted) break
  }
  process.stdout.write(`\n${summary}`)
  return exitCode
}
