import assert from 'node:assert'

// Imported by URL, because the built command has no type declarations.
const { runCommandLine } = await import(new URL('../../packages/command/dist/command-line.js', import.meta.url).href)

/** Requires that `walrus verify` finds nothing. @param {string} directory */
export async function verify(directory, namespace = 'default') {
  const status = await runCommandLine(['node', 'walrus', 'verify', '--dir', directory, '--namespace', namespace])
  assert(status === 0, `walrus verify finds damage in ${directory}`)
}
