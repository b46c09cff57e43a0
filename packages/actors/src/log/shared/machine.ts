import { randomBytes } from 'node:crypto'
import type { Clock } from '@walrus-log/core'
import { waitWhile } from '../../runtime/lanes/doorbell.js'
import { after, performance } from '../../runtime/timers.js'

/** The clock, randomness and waits that a log's threads use. Simulations pass their own. */
export interface Machine extends Pick<Clock, 'nowMs' | 'after' | 'random'> {
  waitWhile: typeof waitWhile
}

/** The number of distinct values that `random` returns. A collision within one log is unlikely. */
const RANDOM_VALUES = 2 ** 48

export const thisMachine: Machine = {
  nowMs: () => performance.now(),
  after,
  random: () => randomBytes(6).readUIntBE(0, 6) / RANDOM_VALUES,
  waitWhile,
}

/** A random 48-bit integer. */
export const randomId = (machine: Machine): number => Math.floor(machine.random() * RANDOM_VALUES)
