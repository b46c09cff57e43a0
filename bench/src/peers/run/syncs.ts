import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Probe } from './measure.js'

/** System calls that make data durable. `sync_file_range` is excluded, because it guarantees nothing after a power loss. */
const CALLS = ['fsync', 'fdatasync', 'msync', 'syncfs', 'sync']

/** Runs commands under strace, and counts the sync calls of all their threads. */
export class SyncCounter implements Probe {
  readonly #directory: string
  readonly #files: string[] = []
  #before: Record<string, number> = {}
  #calls: Record<string, number> = {}

  /** Trace files are written to `directory`. */
  constructor(directory: string) {
    this.#directory = directory
  }

  wrap(words: string[]): string[] {
    const file = join(this.#directory, `calls-${this.#files.length}`)
    this.#files.push(file)
    return ['strace', '-f', '-qq', '-o', file, '-e', `trace=${CALLS.join(',')}`, ...words]
  }

  begin(): void {
    this.#before = this.#count()
  }

  /** Counts by system call, between `begin` and `end`. */
  get calls(): Record<string, number> {
    return this.#calls
  }

  end(): void {
    const after = this.#count()
    this.#calls = Object.fromEntries(
      Object.entries(after)
        .map(([name, count]) => [name, count - (this.#before[name] ?? 0)] as const)
        .filter(([, count]) => count > 0),
    )
  }

  #count(): Record<string, number> {
    return this.#files.map((file) => countCalls(readFileSync(file, 'utf8'))).reduce(add, {})
  }
}

/** Counts the calls in the output of `strace -f -o`. A call that strace splits into "unfinished" and "resumed" lines counts once. */
export function countCalls(text: string): Record<string, number> {
  const counts: Record<string, number> = {}
  for (const line of text.split('\n')) {
    const name = /^\d+\s+(\w+)\(/.exec(line)?.[1]
    if (name !== undefined) counts[name] = (counts[name] ?? 0) + 1
  }
  return counts
}

function add(left: Record<string, number>, right: Record<string, number>): Record<string, number> {
  const sum = { ...left }
  for (const [name, count] of Object.entries(right)) sum[name] = (sum[name] ?? 0) + count
  return sum
}
