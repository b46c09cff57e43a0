// Gives the deep tier of a release a clone of one commit, so that work in the checkout cannot change what is tested.

import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { chmodSync, mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { git } from '../git.mjs'
import { refuse } from '../options.mjs'
import { root } from '../prepare.mjs'

/** Exits if another release is being tested. The lock is the name of an abstract socket, which Linux frees however this process ends. */
export async function lockMachine() {
  const name = `\0walrus-release-${createHash('sha256').update(tmpdir()).digest('hex')}`
  try {
    await once(createServer().unref().listen(name), 'listening')
  } catch (error) {
    if (/** @type {NodeJS.ErrnoException} */ (error).code !== 'EADDRINUSE') throw error
    refuse('Another release is being tested on this machine, and the two would starve each other; wait until it ends')
  }
}

/** Returns the clone's folder, which is deleted when this process exits. @param {string} commit the full hash */
export function cloneAt(commit) {
  const folder = mkdtempSync(join(tmpdir(), 'walrus-clone-'))
  process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 10 }))
  // `mkdtempSync` keeps other users out, and some tests start processes as one.
  chmodSync(folder, 0o755)
  if (
    git('clone', '--no-checkout', root, folder) === undefined ||
    git('-C', folder, 'checkout', '--detach', commit) === undefined
  )
    refuse(`${commit} could not be cloned into ${folder}; check the free space there, and that the history is complete`)
  return folder
}
