// The number of cores from which default thread counts are derived. In a container it is often far below the host's.

import { readFileSync } from 'node:fs'
import { availableParallelism, totalmem } from 'node:os'
import { posix } from 'node:path'

/** Each core may get five threads: a writer, two for syncs, a reader and one for actors. Each needs at least 10 to 15 MiB. */
const BYTES_PER_CORE = 128 * 2 ** 20
const CGROUPS = '/sys/fs/cgroup'

/** Returns '' for a file that cannot be read. */
type ReadText = (file: string) => string

let cores: number | undefined

/** The host's cores, within the process's CPU quota, and at most one for each 128 MiB of its memory limit. */
export function usableCores(): number {
  // Without a limit this is 0, undefined or 2 ** 64, depending on the version of Node.
  cores ??= coresWithin(
    availableParallelism(),
    Math.min(process.constrainedMemory?.() || Infinity, totalmem()),
    readText,
  )
  return cores
}

export function coresWithin(hostCores: number, memoryBytes: number, read: ReadText): number {
  return Math.max(1, Math.min(hostCores, Math.ceil(cpuQuota(read)), Math.round(memoryBytes / BYTES_PER_CORE)))
}

/** The process's CPU quota, in cores. Node 20's `availableParallelism` ignores this quota. */
function cpuQuota(read: ReadText): number {
  const [, path] = /^0::(\/.*)$/m.exec(read('/proc/self/cgroup')) ?? []
  const ofVersion1 = (name: string): string => read(`${CGROUPS}/cpu/cpu.cfs_${name}_us`)
  let quota = shareOf(ofVersion1('quota'), ofVersion1('period'))
  // In version 2, every ancestor's limit applies too.
  for (let group = path; group !== undefined; group = posix.dirname(group)) {
    const [max, period] = read(posix.join(CGROUPS, group, 'cpu.max')).split(' ')
    quota = Math.min(quota, shareOf(max, period))
    if (group === '/') break
  }
  return quota
}

/** `max` and -1 both mean unlimited. */
function shareOf(quota: string, period: string): number {
  const share = Number(quota) / Number(period)
  return share > 0 ? share : Infinity
}

function readText(file: string): string {
  try {
    return readFileSync(file, 'utf8')
  } catch {
    return ''
  }
}
