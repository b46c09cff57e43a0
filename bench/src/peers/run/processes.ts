import { readFileSync } from 'node:fs'

/** Cumulative resource usage of some processes, including their exited children. */
export interface Usage {
  /** User and system time. */
  cpuSeconds: number
  /** Bytes passed to write system calls. */
  bytesWritten: number
  /** Bytes of dirtied pages, including writes through mmap. They reach the disk unless the file is deleted first. */
  bytesDirtied: number
  /** Sum of each process's peak RSS, excluding children. */
  residentBytesMax: number
}

/** Linux's USER_HZ, which does not depend on the kernel's tick rate. */
const TICKS_PER_SECOND = 100

/** Sums over the processes. Returns undefined if there is no /proc, or if a process has exited. */
export function usageOf(processIds: readonly number[]): Usage | undefined {
  try {
    const usages = processIds.map(usageOfOne)
    const sum = (of: (usage: Usage) => number): number => usages.reduce((total, usage) => total + of(usage), 0)
    return {
      cpuSeconds: sum(({ cpuSeconds }) => cpuSeconds),
      bytesWritten: sum(({ bytesWritten }) => bytesWritten),
      bytesDirtied: sum(({ bytesDirtied }) => bytesDirtied),
      residentBytesMax: sum(({ residentBytesMax }) => residentBytesMax),
    }
  } catch {
    return undefined
  }
}

function usageOfOne(processId: number): Usage {
  const read = (name: string): string => readFileSync(`/proc/${processId}/${name}`, 'utf8')
  return parseUsage(read('stat'), read('io'), read('status'))
}

/** Parses the three files from `/proc/<pid>`. */
export function parseUsage(stat: string, io: string, status: string): Usage {
  // The command name, in parentheses, may contain any character.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  // utime, stime, cutime and cstime. The I/O counters already include reaped children.
  const ticks = fields.slice(11, 15).reduce((sum, field) => sum + Number(field), 0)
  return {
    cpuSeconds: ticks / TICKS_PER_SECOND,
    bytesWritten: numberAfter(io, 'wchar:'),
    bytesDirtied: numberAfter(io, '\nwrite_bytes:'),
    residentBytesMax: numberAfter(status, 'VmHWM:') * 1024,
  }
}

function numberAfter(text: string, label: string): number {
  const at = text.indexOf(label)
  if (at < 0) throw new Error(`${label.trim()} is missing from /proc`)
  return Number.parseInt(text.slice(at + label.length), 10)
}

export function usageBetween(before: Usage | undefined, after: Usage | undefined): Usage | undefined {
  if (before === undefined || after === undefined) return undefined
  return {
    cpuSeconds: after.cpuSeconds - before.cpuSeconds,
    bytesWritten: after.bytesWritten - before.bytesWritten,
    bytesDirtied: after.bytesDirtied - before.bytesDirtied,
    residentBytesMax: after.residentBytesMax,
  }
}
