// Reports the public API with API Extractor: every declaration that a user of the built `walrus-log` can reach, sorted and without comments.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { extract } from './build/declarations.mjs'
import { cacheDirectory, root } from './prepare.mjs'

const NAME = 'walrus-log.api.md'
const REPORT = `api/${NAME}`
const scratch = join(cacheDirectory, 'api')

/** Notes that a declaration is public, which all are, or lacks a comment. Without them, a new comment does not change the report. */
const NOISE = /^ *\/\/( @public)?( \(undocumented\))?\n| @public(?= @)| \(undocumented\)$/gm

function report() {
  mkdirSync(scratch, { recursive: true })
  const apiReport = {
    enabled: true,
    reportFileName: NAME,
    reportFolder: scratch,
    reportTempFolder: scratch,
    includeForgottenExports: true,
  }
  extract(root, join(root, 'dist/index.d.ts'), { apiReport })
  return readFileSync(join(scratch, NAME), 'utf8').replace(NOISE, '')
}

export function writeApiReport() {
  writeFileSync(join(root, REPORT), report())
  return 0
}

/** Returns the exit code. */
export function checkApiReport() {
  const file = join(root, REPORT)
  if (existsSync(file) && readFileSync(file, 'utf8') === report()) return 0
  process.stderr.write(`The public API differs from ${REPORT}. Run 'npm run api', review the diff, and commit it\n`)
  return 1
}
