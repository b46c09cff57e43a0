// The rules of entities' trimming and of a following reader's prefetch.

import { inTest, rule } from './world-rule.mjs'

const TRIMMING = '@actors/entities/trimming'

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const ENTITY_RULES = [
  inTest(
    TRIMMING,
    'trimmed by their bytes',
    rule('large messages bring a checkpoint', [
      'entities/storage/partition-store',
      '|| «this.#trimmer.wantsCheckpoint»',
      'false',
    ]),
  ),
  inTest(
    TRIMMING,
    'stands still',
    rule('answers are kept for slow senders', [
      'entities/storage/trimming',
      '«this.bytes - bytes >= this.#keepBytes»',
      'true',
    ]),
  ),
  inTest(
    'programs/prefetch',
    'without the reader',
    rule('a following reader prefetches', ['log/read/reader', '«readers.length === 1»', 'false']),
  ),
]
