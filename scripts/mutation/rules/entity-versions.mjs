// The rules of entities' versions, ids and turns.

import { foundIn } from './world-rule.mjs'

const inVersions = foundIn('@actors/entities/versions')
const inTurns = foundIn('@actors/entities/one-at-a-time')
const inIds = foundIn('@actors/entities/remembered-answers')
const inStored = foundIn('@actors/entities/stored-entities')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const ENTITY_VERSION_RULES = [
  inVersions('gets a newer partition', 'versions: a partition takes the version of its writer', [
    'entities/storage/entity-loader',
    'return «this.#claimVersion()»',
    'undefined',
  ]),
  inVersions('gets a newer partition', 'versions: an old runner leaves the group', [
    'entities/runner',
    'this.#isSuperseded = «true»',
    'false',
  ]),
  inVersions('also without the states', 'versions: newer events are refused at the opening', [
    'entities/storage/partition-store',
    '«versionOf(headers)»',
    '1',
  ]),
  inVersions('neither reads nor fences', 'versions: an old actor does not fence a newer one', [
    'journal/journal-log',
    'if («first === next»)',
    'true',
  ]),
  inTurns('keep their order', 'versions: commands take turns', [
    'entities/shard',
    'reentrant: «kind.options.reentrant ?? true»',
    'true',
  ]),
  inTurns('is no cycle', 'versions: only an ask that closes a cycle is refused', [
    'entities/deadlocks',
    "«awaited.get(this.#waiting.get(ask) ?? '')»",
    '[]',
  ]),
  inIds('among the last ones or young', 'versions: young ids are kept', [
    'entities/storage/remembered-answers',
    'if («idsMs > 0»',
    'false',
  ]),
  inStored('could not be stored', 'versions: a reader finds the events of a key that was left behind', [
    'entities/storage/stored-entities',
    '«Math.min(lowest, at.events)»',
    'lowest',
  ]),
]
