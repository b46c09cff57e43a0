import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { onTestFinished } from 'vitest'

const ROOT = fileURLToPath(new URL('../../../../', import.meta.url))

/** Creates a user's project: a directory with the package in `node_modules`, and the given files. */
export function program(files: Record<string, string>): (name: string) => URL {
  const directory = mkdtempSync(path.join(tmpdir(), 'walrus-actors-'))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  mkdirSync(path.join(directory, 'node_modules'))
  symlinkSync(ROOT, path.join(directory, 'node_modules/walrus-log'), 'junction')
  writeFileSync(path.join(directory, 'package.json'), '{ "type": "module" }')
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(path.dirname(path.join(directory, name)), { recursive: true })
    writeFileSync(path.join(directory, name), text)
  }
  return (name) => pathToFileURL(path.join(directory, name))
}

/** Runs a script in its own directory. */
export function run(
  flags: readonly string[],
  url: URL,
  args: readonly string[] = [],
): [stdout: string, stderr: string] {
  const file = fileURLToPath(url)
  const { stdout, stderr } = spawnSync(process.execPath, [...flags, file, ...args], {
    cwd: path.dirname(file),
    encoding: 'utf8',
  })
  return [stdout.trim(), stderr]
}
