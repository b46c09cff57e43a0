// Explains a test that hangs. A test that times out or fails prints its pending waits and the last output of its file's child processes.
// If the main thread is stuck, the watchdog names the test and the seed. This module is loaded once per test process.

import { subscribe } from 'node:diagnostics_channel'
import { renameSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { Worker } from 'node:worker_threads'
import { afterAll, beforeEach, expect, TestRunner } from 'vitest'
import { pendingWaits, SEED_CHANNEL } from '../packages/core/test/support/waiting.ts'
import { testLimitMs, USUAL_LIMIT_MS } from './test-limits.mjs'

/**
 * @import { ChildProcess } from 'node:child_process'
 * @import { RunnerTask } from 'vitest'
 * @import { SeedProgress } from '../packages/core/test/support/waiting.ts'
 */

const TAIL_BYTES = 4096
const TAIL_LINES = 20
const ENDED_CHILDREN_KEPT = 5
/** Only the watchdog's own test sets this variable. */
const SEED_LIMIT_MS = Number(process.env['WALRUS_SEED_LIMIT_MS'] ?? USUAL_LIMIT_MS)

const watchdog = new Worker(new URL('./vitest-watchdog.mjs', import.meta.url), { execArgv: [] })
watchdog.unref()

/** The running test, or else its file. */
let place = ''
/** @type {string | undefined} */
let runningSeed
/** The child processes, each with the last bytes of its output. @type {Map<ChildProcess, Buffer>} */
const tails = new Map()

/** The margin lets Vitest's own limit expire first, since Vitest can continue with the next test. @param {string} what */
function enter(what, limitMs = testLimitMs(process.env)) {
  place = what
  watchdog.postMessage({ what, limitMs: limitMs + USUAL_LIMIT_MS })
}

subscribe(SEED_CHANNEL, (message) => {
  runningSeed = /** @type {SeedProgress} */ (message).running
  if (runningSeed === undefined) enter(place)
  else watchdog.postMessage({ what: `${place}, ${runningSeed}`, limitMs: SEED_LIMIT_MS })
})

// `npm run faults torture -- --minutes` reads each simulation's progress from a file, which outlasts a crash of this process.
const progressFolder = process.env['WALRUS_TORTURE_PROGRESS']
if (progressFolder !== undefined)
  subscribe(SEED_CHANNEL, (progress) => {
    const { id, file, fullTestName } = /** @type {RunnerTask} */ (TestRunner.getCurrentTest())
    const path = join(progressFolder, id)
    writeFileSync(
      path,
      JSON.stringify({ .../** @type {SeedProgress} */ (progress), file: file.name, title: fullTestName }),
    )
    renameSync(path, `${path}.json`)
  })

/** @param {ChildProcess} child */
const isRunning = (child) => child.exitCode === null && child.signalCode === null

/** @param {number} endedKept */
function updateChildren(endedKept) {
  const children = [...tails.keys()]
  const ended = children.filter((child) => !isRunning(child))
  for (const child of ended.reverse().slice(endedKept)) tails.delete(child)
  watchdog.postMessage(children.filter(isRunning).map(({ pid }) => pid))
}

// Node announces every child process here, whichever code starts it.
subscribe('child_process', (message) => {
  const child = /** @type {{ process: ChildProcess }} */ (message).process
  child.once('spawn', () => {
    tails.set(child, Buffer.alloc(0))
    updateChildren(ENDED_CHILDREN_KEPT)
    child.once('exit', () => updateChildren(ENDED_CHILDREN_KEPT))
    for (const stream of [child.stdout, child.stderr]) {
      if (!stream) continue
      // A 'data' listener would start the flow, and so take output from a test that reads it later or never.
      const push = stream.push.bind(stream)
      stream.push = (chunk, encoding) => {
        const tail = tails.get(child)
        if (tail && Buffer.isBuffer(chunk))
          tails.set(child, Buffer.concat([tail, chunk.subarray(-TAIL_BYTES)]).subarray(-TAIL_BYTES))
        return push(chunk, encoding)
      }
    }
  })
})

/** Prints the seed, waits and child processes, if there are any. @param {string} heading */
function report(heading) {
  const lines = runningSeed === undefined ? [] : [`running ${runningSeed}`]
  for (const { message, stack = '' } of pendingWaits) {
    const frames = stack.split('\n').filter((line) => /^\s+at /.test(line) && !/node_modules|node:/.test(line))
    lines.push(`waiting until ${message}`, ...frames)
  }
  for (const [child, tail] of tails) {
    const state = isRunning(child) ? 'running' : `ended with ${child.exitCode ?? child.signalCode}`
    const output = tail.toString().split('\n').filter(Boolean).slice(-TAIL_LINES)
    lines.push(`process ${child.pid} (${state}): ${child.spawnargs.join(' ')}`, ...output.map((line) => `    ${line}`))
  }
  if (lines.length > 0) process.stderr.write(`\n${heading}\n${lines.map((line) => `  ${line}\n`).join('')}`)
}

/** @param {RunnerTask} task @returns {boolean} */
const hasFailedHook = (task) =>
  task.type === 'suite' && (task.result?.errors !== undefined || task.tasks.some(hasFailedHook))

/** Adds the hooks to the test file that is about to load. */
export function watchFile() {
  const file = relative(process.cwd(), expect.getState().testPath ?? '')
  enter(file)
  pendingWaits.clear()
  updateChildren(0)

  beforeEach(({ task, signal, onTestFailed, onTestFinished }) => {
    const name = `${file} > ${task.fullTestName}`
    runningSeed = undefined
    enter(name, task.timeout)
    // The signal fires at the limit, before any cleanup has ended the waits and the processes.
    signal.addEventListener('abort', () => report(`Timed out: ${name}`))
    // A wait with a limit of its own, such as `expect.poll`, fails the test earlier, and its error has the call site.
    onTestFailed(() => void (signal.aborted || report(`Failed: ${name}`)))
    onTestFinished(() => enter(file))
  })

  // biome-ignore lint/correctness/noEmptyPattern: Vitest requires a pattern as the first parameter.
  afterAll(({}, suite) => {
    if (hasFailedHook(suite)) report(`A hook failed: ${file}`)
  })
}
