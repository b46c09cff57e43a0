import {
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  writeSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const IN_MEMORY = new Set(['tmpfs', 'ramfs'])
const CHUNK_BYTES = 1024 * 1024

/** Creates this run's directory in `parent`. Defaults to the system's temp directory, or to the repository's cache if temp is in memory. */
export function makeRunDirectory(parent: string | undefined): string {
  const where = parent ?? (IN_MEMORY.has(fileSystemName(tmpdir())) ? repositoryCache() : tmpdir())
  mkdirSync(where, { recursive: true })
  return mkdtempSync(join(where, 'walrus-bench-'))
}

function repositoryCache(): string {
  return fileURLToPath(new URL('../../node_modules/.cache/bench/', import.meta.url))
}

export function removeTree(directory: string): void {
  rmSync(directory, { recursive: true, force: true, maxRetries: 3 })
}

/** The file system type of `directory` according to the mount table, or 'unknown' if there is no mount table. */
export function fileSystemName(directory: string): string {
  let table: string
  try {
    table = readFileSync('/proc/self/mounts', 'utf8')
  } catch {
    return 'unknown'
  }
  const path = realpathSync(directory)
  let name = 'unknown'
  let longest = -1
  for (const line of table.split('\n')) {
    const [, mount, type] = line.split(' ')
    if (mount === undefined || mount.length <= longest) continue
    if (path !== mount && !path.startsWith(mount.endsWith('/') ? mount : `${mount}/`)) continue
    name = type
    longest = mount.length
  }
  return name
}

/**
 * Warms the page cache by writing and deleting a file of size `bytes`. A hypervisor may have reclaimed unused memory, and the first run to
 * touch it would pay for the page faults.
 */
export function warmMemory(directory: string, bytes: number): void {
  const file = join(directory, 'warm')
  const chunk = Buffer.alloc(CHUNK_BYTES, 1)
  const descriptor = openSync(file, 'w')
  for (let at = 0; at < bytes; at += CHUNK_BYTES) writeSync(descriptor, chunk, 0, CHUNK_BYTES, at)
  closeSync(descriptor)
  rmSync(file)
}

/** Lists the files under `directory` whose names end in one of `endings`, with their sizes, sorted by name. */
export function filesBelow(directory: string, endings: readonly string[]): { path: string; bytes: number }[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => endings.some((ending) => name.endsWith(ending)))
    .sort()
    .map((name) => ({ path: join(directory, name), bytes: statSync(join(directory, name)).size }))
}
