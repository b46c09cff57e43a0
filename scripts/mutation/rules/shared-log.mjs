// Mutation rules for what a shared log keeps through a takeover.

import { foundIn } from './world-rule.mjs'

const simulated = foundIn('shared/simulation', 'shared log: ').bind(undefined, 'loses, doubles and reorders nothing')
const scripted = foundIn('shared/simulation/stories', 'shared log: ')
const opening = foundIn('shared/opening', 'shared log: ')
const takeover = foundIn('shared/takeover', 'shared log: ')

/** @type {import('./world-rule.mjs').Place} */
const NOTICES_NO_LOSS = ['log/forward/loss-watch', 'const loss = «divergences».find(', '[]']

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const SHARED_LOG_RULES = [
  simulated('recovery rebuilds the sequences of other processes', [
    'log/raw/served-topic',
    '«await this.#hooks.prepare(place)»',
    'undefined',
  ]),
  simulated('a survivor forgets the end of a truncated partition', NOTICES_NO_LOSS),
  // Either rule alone protects the survivor. The seeds would find the first through an outage, and the second through a truncation.
  scripted(
    'no survivor skips a record',
    'a survivor does not keep its positions in a log that a standby has had',
    ['log/raw/served-log', "resumption = «mirroring === 'mirrored'» ?", 'false'],
    NOTICES_NO_LOSS,
  ),
  simulated('an owner that is not the last process keeps the lease', ['shared/owner', '&& «this.#isLast()»', 'true']),
  simulated("a paused owner takes no healthy member's partitions", [
    'groups/coordinator',
    '«this.#clock».after(SESSION_TIMEOUT_MS',
    'this.#options.machine',
  ]),
  takeover('keep their offsets', 'a resent batch gets its offset from the files', [
    'log/raw/served-topic',
    'stored(«offset ?? outcome»)',
    'outcome',
  ]),
  opening('a batch that follows a missing one', 'only a batch with none in flight before it may skip sequences', [
    'log/raw/served-topic',
    'maySkip: «isFirst» &&',
    'true',
  ]),
  takeover('a fence outlasts its owner', 'fences are stored for each partition', [
    'log/producers/producer-registry',
    '«!offsets.includes(null)»',
    'true',
  ]),
  takeover('has not heard of a deletion', 'a reader checks the topic of each file that it opens', [
    'log/pool/segment-readers',
    '«topics.get(topic).createdMs !== createdMs»',
    'false',
  ]),
]
