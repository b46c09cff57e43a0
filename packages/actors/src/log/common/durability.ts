import type { Durability } from '@walrus-log/core'

/** Durability levels, from weakest to strongest. The level is stored in a batch's attributes. */
export const LEVEL_NONE = 1
export const LEVEL_OS = 2
export const LEVEL_DISK = 3

/** The worst failure that a record survives: a process crash (`'os'`), a power failure (`'disk'`) or the loss of the host (`'store'`). */
export type Survival = Exclude<Durability, object>

const SURVIVALS: readonly Survival[] = ['none', 'none', 'os', 'disk']

export const survivalOf = (level: number): Survival => SURVIVALS[level]

/** The one that loses less. */
export function strongerOf(one: Durability, other: Durability): Durability {
  return rankOf(other) > rankOf(one) ? other : one
}

/** Shorter intervals rank higher, between `'os'` and `'disk'`. */
const rankOf = (durability: Durability): number =>
  typeof durability === 'object'
    ? 1 + 1 / (1 + durability.everyMs)
    : ['none', 'os', 'disk', 'store'].indexOf(durability)

/** `everyMs` is acknowledged like `'os'`, with periodic syncs by the sync thread. `'store'` is enforced per partition, not per batch. */
export function durabilityLevel(durability: Durability): number {
  if (durability === 'none') return LEVEL_NONE
  if (durability === 'disk') return LEVEL_DISK
  return LEVEL_OS
}
