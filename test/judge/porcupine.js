// Checks with Porcupine, a Go library, that the cells are linearizable.

import { execFile } from 'node:child_process'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

/** @typedef {Record<'Ok' | 'Illegal' | 'Unknown', string[]>} CellVerdicts the keys by result; `Unknown` means that the search timed out */
/** @typedef {(cells: import('./history.js').CellCall[], drawingDirectory?: string) => Promise<CellVerdicts>} CellChecker */

const SOURCES = fileURLToPath(new URL('./porcupine', import.meta.url))
const run = promisify(execFile)

/**
 * Builds the checker. With a `drawingDirectory`, the checker draws the history of each illegal cell there, as HTML.
 *
 * @param {string} directory
 * @param {AbortSignal} signal ends the compiler or the checker
 * @returns {Promise<CellChecker>}
 */
export async function buildCellChecker(directory, signal) {
  const binary = path.join(directory, 'porcupine')
  const env = { ...process.env, GOTOOLCHAIN: 'local' }
  await run('go', ['build', '-buildvcs=false', '-o', binary, '.'], { cwd: SOURCES, env, signal }).catch((cause) => {
    throw new Error('Porcupine could not be built; it needs Go 1.27 or later', { cause })
  })
  return async (cells, drawingDirectory) => {
    // A refused call and an unanswered read have no effect.
    const calls = cells
      .filter(({ outcome, f }) => outcome === 'ok' || (outcome === 'unknown' && f !== 'read'))
      .map((call) => ({ ...call, isUnknown: call.outcome === 'unknown' }))
    const checking = run(binary, drawingDirectory === undefined ? [] : [drawingDirectory], { signal })
    checking.child.stdin?.end(JSON.stringify(calls))
    return JSON.parse((await checking).stdout)
  }
}
