import { randomBytes } from 'node:crypto'
import type { Clock } from '@walrus-log/core'
import { waitWhile } from '../../runtime/lanes/doorbell.js'
import { after, performance } from '../../runtime/timers.js'

/** What a thread of a log needs of its host. Simulations pass their own. */
export interface Machine extends Pick<Clock, 'nowMs' | 'after' | 'random'> {
  waitWhile: typeof waitWhile
}

/** The number of values that `random` returns: two of them in a log's life hardly meet. */
const RANDOM_VALUES = 2 ** 48

export const thisMachine: Machine = {
  nowMs: () => performance.now(),
  after,
  random: () => randomBytes(6).readUIntBE(0, 6) / RANDOM_VALUES,
  waitWhile,
}

/** A whole number of 48 bits, for what has no other name. */
export const randomId = (machine: Machine): number => Math.floor(machine.random() * RANDOM_VALUES)
