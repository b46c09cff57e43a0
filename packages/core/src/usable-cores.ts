// Determines the number of cores on which default thread counts are based. A container often has far fewer than its host.

import { readFileSync } from 'node:fs'
import { availableParallelism, totalmem } from 'node:os'
import { posix } from 'node:path'

/** The memory needed per core. A core may run five threads of at least 10 to 15 MiB each: a writer, a reader, two for syncs and one for actors. */
const BYTES_PER_CORE = 128 * 2 ** 20
const CGROUPS = '/sys/fs/cgroup'

/** Returns '' for a file that cannot be read. */
type ReadText = (file: string) => string

/** The host's memory, or the container's limit if that is lower. Without a limit, `constrainedMemory` returns 0 or 2 ** 64. */
export const usableMemoryBytes = (): number => Math.min(process.constrainedMemory() || Infinity, totalmem())

let cores: number | undefined

/** The number of usable cores, capped by the process's CPU quota and by its memory limit (one core per 128 MiB). */
export function usableCores(): number {
  cores ??= coresWithin(availableParallelism(), usableMemoryBytes(), readText)
  return cores
}

export function coresWithin(hostCores: number, memoryBytes: number, read: ReadText): number {
  return Math.max(1, Math.min(hostCores, Math.ceil(cpuQuota(read)), Math.round(memoryBytes / BYTES_PER_CORE)))
}

/** The process's CPU quota, in cores. `availableParallelism` misses a container's quota under cgroup v1. */
function cpuQuota(read: ReadText): number {
  const [, path] = /^0::(\/.*)$/m.exec(read('/proc/self/cgroup')) ?? []
  const ofVersion1 = (name: string): string => read(`${CGROUPS}/cpu/cpu.cfs_${name}_us`)
  let quota = shareOf(ofVersion1('quota'), ofVersion1('period'))
  // In cgroup v2, the limit of every ancestor group also applies.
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
