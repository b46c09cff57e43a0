// Runs one of our programs as if it had been started directly, with the same streams, signals and exit code.

import { runChild } from './child.mjs'

/**
 * Exits with the program's exit code.
 *
 * @param {string} file
 * @param {string[]} commandArguments
 * @param {{ interruptMessage?: string }} [options] printed if a signal kills the program before it has installed its handlers
 */
export async function runCommand(file, commandArguments, { interruptMessage = '' } = {}) {
  // npm runs scripts in the repository root, but the user's paths are relative to the directory that npm was started in.
  const cwd = process.env['INIT_CWD'] ?? process.cwd()
  const { status, signal } = await runChild(process.execPath, [file, ...commandArguments], { cwd, stdio: 'inherit' })
  if (signal === 'SIGINT' || signal === 'SIGTERM') process.stderr.write(interruptMessage)
  process.exit(status)
}
