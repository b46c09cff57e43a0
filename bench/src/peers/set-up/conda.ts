import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { SetUpTools } from './tools.js'

/** Where the package of a peer's folder is installed. */
export const condaPrefix = (folder: string): string => join(folder, 'prefix')

/** The package that a peer's `conda.txt` pins, as `NAME=VERSION`. */
const pinOf = (folder: string): string => readFileSync(join(folder, 'conda.txt'), 'utf8').trim()

export const condaVersion = (folder: string): string => pinOf(folder).split('=')[1]

/** Installs the pinned package from conda-forge, whose releases are newer than Debian's. Needs no privileges. */
export async function installCondaPackage(tools: SetUpTools, folder: string): Promise<void> {
  const channel = ['--override-channels', '--channel', 'conda-forge']
  await tools.run('micromamba', ['create', '--yes', '--prefix', condaPrefix(folder), ...channel, pinOf(folder)], {
    cwd: folder,
  })
}
