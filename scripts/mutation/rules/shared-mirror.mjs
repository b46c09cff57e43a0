// Mutation rules for the mirror of a shared log, which belongs to the host and not to one owner.

import { foundIn } from './world-rule.mjs'

const mirror = foundIn('shared/mirror', 'shared mirror: ')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const SHARED_MIRROR_RULES = [
  mirror('ends up fenced if the store', 'a new owner never takes the log back', [
    'log/raw/served-log',
    '«{ isLastResort }» : undefined',
    'undefined',
  ]),
  mirror('only the last process', 'only the last process releases the lease', [
    'shared/owner',
    '«this.#isLast()»)',
    'true',
  ]),
  mirror('close rejects in each process', 'close waits for the store in every process', [
    'shared/host-mirror',
    '(«hasChanged» || election',
    'false',
  ]),
  mirror('is refused between two owners', "a new owner's options are compared", [
    'log/raw/served-log',
    '«requireMirroring(mirroring, options)»;',
    'undefined',
  ]),
]
