// Mutation rules for entities' versions, message ids and command ordering.

import { foundIn } from './world-rule.mjs'

const inVersions = foundIn('@actors/entities/versions')
const inTurns = foundIn('@actors/entities/one-at-a-time')
const inIds = foundIn('@actors/entities/remembered-answers')
const inStored = foundIn('@actors/entities/stored-entities')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const ENTITY_VERSION_RULES = [
  inVersions('assigned a migrated partition', "versions: a partition records its writer's version", [
    'entities/storage/entity-loader',
    'return «this.#claimVersion()»',
    'undefined',
  ]),
  inVersions('assigned a migrated partition', 'versions: an old runner leaves the group', [
    'entities/runner',
    'this.#isSuperseded = «true»',
    'false',
  ]),
  inVersions('neither read nor fence', 'versions: an old actor does not fence a newer one', [
    'journal/journal-log',
    'if («first === next»)',
    'true',
  ]),
  inTurns('keep their order', 'versions: commands run one at a time', [
    'entities/shard',
    'reentrant: «kind.options.reentrant ?? true»',
    'true',
  ]),
  inTurns('waits for a slow', 'versions: only an ask that completes a cycle is refused', [
    'entities/deadlocks',
    "«awaited.get(this.#waiting.get(ask) ?? '')»",
    '[]',
  ]),
  inIds('message id is remembered', 'versions: ids within idsMs are kept', [
    'entities/storage/remembered-answers',
    'if («idsMs > 0»',
    'false',
  ]),
  inStored('could not be stored', 'versions: a reader finds the events of a key whose state was not stored', [
    'entities/storage/stored-entities',
    '«Math.min(lowest, at.events)»',
    'lowest',
  ]),
]
