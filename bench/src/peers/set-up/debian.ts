import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { SetUpError, type SetUpTools } from './tools.js'

/** Where a 64-bit Debian keeps its libraries. */
const LIBRARIES = 'usr/lib/x86_64-linux-gnu'

/** Unpacks the Debian packages pinned in `packages.txt` into `<folder>/root`. Installs nothing system-wide, and needs no privileges. */
export async function unpackDebianPackages(tools: SetUpTools, folder: string): Promise<void> {
  if (!existsSync('/usr/bin/apt-get'))
    throw new SetUpError('it comes from Debian packages, and there is no apt-get here')
  const names = readFileSync(join(folder, 'packages.txt'), 'utf8').trim().split('\n')
  const downloads = join(folder, 'downloads')
  mkdirSync(downloads)
  await tools.run('apt-get', ['download', ...names], { cwd: downloads })
  for (const file of readdirSync(downloads))
    await tools.run('dpkg', ['-x', file, join(folder, 'root')], { cwd: downloads })
}

export const debianRoot = (folder: string): string => join(folder, 'root')
export const debianLibraries = (folder: string): string => join(folder, 'root', LIBRARIES)

/** The version of a package that `packages.txt` pins. */
export function debianVersion(folder: string, name: string): string {
  const line = readFileSync(join(folder, 'packages.txt'), 'utf8')
    .split('\n')
    .find((candidate) => candidate.startsWith(`${name}=`))
  if (line === undefined) throw new SetUpError(`packages.txt does not name ${name}`)
  return line.slice(name.length + 1)
}
