import type { Patience } from './machine.js'
import type { Profiler } from './profiler.js'

export interface Settings {
  /** This run's own directory, on the file system being measured. */
  directory: string
  rounds: number
  /** Multiplies the amount of data and the length of windows; 1 is the full run. */
  scale: number
  /** Prints a progress line to standard error. */
  progress: (line: string) => void
  /** Guards measurements against background load. */
  patience: Patience
  /** Only with `--profile`. */
  profiler: Profiler | undefined
}

/** Scales `count`, but not below `least`. */
export function scaled(settings: Pick<Settings, 'scale'>, count: number, least = 1): number {
  return Math.max(Math.round(count * settings.scale), least)
}
