import assert from 'node:assert'
import { runCommandLine } from '../../../../dist/command/command-line.js'

/** Requires that `walrus verify` finds nothing. @param {string} directory */
export async function verify(directory, namespace = 'default') {
  const status = await runCommandLine(['node', 'walrus', 'verify', '--dir', directory, '--namespace', namespace])
  assert(status === 0, `walrus verify finds damage in ${directory}`)
}
