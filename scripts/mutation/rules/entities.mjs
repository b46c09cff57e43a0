// Mutation rules for trimming entities' topics, and for a following reader's prefetch.

import { inTest, rule } from './world-rule.mjs'

const TRIMMING = '@actors/entities/trimming'

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const ENTITY_RULES = [
  inTest(
    TRIMMING,
    'trimmed by size',
    rule('large messages trigger a checkpoint', [
      'entities/storage/partition-store',
      '|| «this.#trimmer.wantsCheckpoint»',
      'false',
    ]),
  ),
  inTest(
    TRIMMING,
    'a sender that stalls',
    rule('replies are kept for slow senders', [
      'entities/storage/trimming',
      '«this.bytes - bytes >= this.#keepBytes»',
      'true',
    ]),
  ),
  inTest(
    'programs/prefetch',
    "reader's thread is blocked",
    rule('a following reader prefetches', ['log/read/reader', '«readers.length === 1»', 'false']),
  ),
  inTest(
    'applications/relay-faults',
    'before the disk filled up',
    rule('a delivered tell waits for room on the disk', [
      'entities/routing/inbox-route',
      "«isInDoubt || TRANSIENT.test(code ?? '')»",
      "code === 'NO_QUORUM'",
    ]),
  ),
  inTest(
    'applications/relay-faults',
    'first append finds the disk full',
    rule('a new tell waits for room on the disk', [
      'entities/routing/inbox-route',
      "«TRANSIENT.test(code ?? '')»",
      "code === 'NO_QUORUM'",
    ]),
  ),
]
