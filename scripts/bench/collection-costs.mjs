// Counts the major garbage collections of a workload in collection-workloads.mjs.

import assert from 'node:assert'
import { execFile } from 'node:child_process'
import { mkdtempDisposableSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

const PROGRAM = fileURLToPath(new URL('./collection-workloads.mjs', import.meta.url))
/** These only serve the count. The memory reducer collects after a delay, so the count would otherwise depend on the machine's speed. */
const FLAGS = ['--trace-gc', '--no-memory-reducer', '--expose-gc']

/** @param {string} build @param {string} name @returns {Promise<Record<'collections', number>>} */
export async function collectionCosts(build, name) {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'walrus-collections-'))
  const words = [...FLAGS, PROGRAM, build, name, directory.path]
  const { stdout } = await promisify(execFile)(process.execPath, words, { maxBuffer: 64 * 1024 * 1024 })
  const [, trace, rest] = stdout.split(/^(?:BEGIN|END)$/m)
  const countIn = (/** @type {string} */ text) => text.split('Mark-Compact').length - 1
  assert(countIn(rest) > 0, 'the trace shows the collection that follows the workload')
  return { collections: countIn(trace) }
}
