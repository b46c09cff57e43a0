// The tests start thousands of threads and processes, and Node's cache of compiled code saves a fifth of the CPU time of each start.

import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { cacheDirectory } from './prepare.mjs'

/** The cache lasts for one run, because it also gets an entry for each temporary module. */
export default function setup() {
  mkdirSync(cacheDirectory, { recursive: true })
  const folder = mkdtempSync(join(cacheDirectory, 'compiled-'))
  process.env['NODE_COMPILE_CACHE'] = folder
  return () => rmSync(folder, { recursive: true, force: true, maxRetries: 10 })
}
