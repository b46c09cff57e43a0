import { execFile } from 'node:child_process'
import { cpSync, existsSync, mkdtempSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { onTestFinished } from 'vitest'

/** Makes the packages installed in `from` available in `to`, with a symlink. */
function linkPackages(from: string, to: string): void {
  const packages = join(from, 'node_modules')
  if (existsSync(packages)) symlinkSync(packages, join(to, 'node_modules'), 'junction')
}

/**
 * Copies an example as a user would: into a folder that has `walrus-log` installed and nothing else from this repository.
 *
 * @param test the URL of a file in the example's folder
 * @returns the copy's folder, which is deleted after the test
 */
export function copied(test: string): string {
  const example = dirname(fileURLToPath(test))
  const place = realpathSync(mkdtempSync(join(tmpdir(), 'walrus-example-')))
  onTestFinished(() => rmSync(place, { recursive: true, force: true }))
  const copy = join(place, basename(example))
  cpSync(example, copy, { recursive: true, filter: (file) => !/node_modules|\.test\.ts$/.test(basename(file)) })
  linkPackages(dirname(example), place)
  linkPackages(example, copy)
  return copy
}

/** Runs a copy of the example, and returns its standard output. */
export async function outputOf(test: string, ...args: string[]): Promise<string> {
  const copy = copied(test)
  const { stdout } = await promisify(execFile)(process.execPath, [join(copy, 'main.js'), ...args], {
    cwd: dirname(copy),
  })
  return stdout
}
