import { threadId } from 'node:worker_threads'
import { defineActor } from 'walrus-log'

export interface Primes {
  /** Counts the primes from `from` up to, but not including, `to`. */
  count(from: number, to: number): Found
}

export interface Found {
  primes: number
  largest: number
  /** The thread that searched the range. */
  thread: number
}

export default defineActor<Primes>(() => ({
  count(from: number, to: number): Found {
    const isComposite = new Uint8Array(to - from)
    for (let factor = 2; factor * factor < to; factor++) {
      const first = Math.max(factor * factor, Math.ceil(from / factor) * factor)
      for (let multiple = first; multiple < to; multiple += factor) isComposite[multiple - from] = 1
    }
    let primes = 0
    let largest = 0
    for (let number = Math.max(from, 2); number < to; number++) {
      if (isComposite[number - from] === 1) continue
      primes++
      largest = number
    }
    return { primes, largest, thread: threadId }
  },
}))
