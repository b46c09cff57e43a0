// Asks Git about this repository.

import { spawnSync } from 'node:child_process'
import { root } from './prepare.mjs'

/** The output, or `undefined` if the command fails, as it does without Git or the history. @param {string[]} words */
export function git(...words) {
  const { status, stdout } = spawnSync('git', words, { cwd: root, encoding: 'utf8', maxBuffer: 1 << 26 })
  return status === 0 ? stdout.trim() : undefined
}

/** The full hash, or `undefined` if the repository lacks the commit. @param {string} name */
export const fullHashOf = (name) => git('rev-parse', '--verify', '--quiet', '--end-of-options', `${name}^{commit}`)
