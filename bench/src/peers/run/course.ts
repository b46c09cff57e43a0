import { readdirSync, readFileSync } from 'node:fs'

/** A sample of the processes' resource usage during a long run. */
export interface Moment {
  /** Since the run began. */
  seconds: number
  residentBytes: number
  descriptors: number
}

/** Samples every `everyMs`. The returned function stops sampling and returns the samples, which are empty without /proc. */
export function watchCourse(processIds: readonly number[], everyMs: number): () => Moment[] {
  const startMs = performance.now()
  const moments: Moment[] = []
  const sample = (): void => {
    try {
      const held = processIds.map(heldBy)
      moments.push({
        seconds: (performance.now() - startMs) / 1000,
        residentBytes: held.reduce((sum, { residentBytes }) => sum + residentBytes, 0),
        descriptors: held.reduce((sum, { descriptors }) => sum + descriptors, 0),
      })
    } catch {
      // A process has exited, or there is no /proc.
    }
  }
  const timer = setInterval(sample, everyMs)
  return () => {
    clearInterval(timer)
    return moments
  }
}

function heldBy(processId: number): { residentBytes: number; descriptors: number } {
  const status = readFileSync(`/proc/${processId}/status`, 'utf8')
  return {
    residentBytes: Number.parseInt(status.slice(status.indexOf('VmRSS:') + 6), 10) * 1024,
    descriptors: readdirSync(`/proc/${processId}/fd`).length,
  }
}
