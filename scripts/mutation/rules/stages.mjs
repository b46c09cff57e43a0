// Mutation rules for batches, and for stages on threads.

import { foundIn, rule } from './world-rule.mjs'

/** @param {string} name @param {...import('./world-rule.mjs').Place} places @returns {import('./world-rule.mjs').WorldRule} */
const inSinks = (name, ...places) => ({ ...rule(`sinks: ${name}`, ...places), story: 'sinks' })
const inStage = foundIn('@actors/simulation/stage', 'stages: ')
const inBatches = foundIn('@actors/simulation/batches', 'batches: ')
const inHandlers = foundIn('@actors/handlers/batches', 'batches: ')
const inDeliveries = foundIn('@core/cursor/deliveries', 'stages: ')

const CALLS = 'log/groups/each/sink-calls'
const POSITIONS = 'log/groups/each/sink-positions'
const SPLIT = 'log/handlers/split'
const BLAME = 'walrus/stage-blame'

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const STAGE_RULES = [
  inSinks('a failed batch is not committed', [CALLS, "if («'error' in outcome») return this.#failed", 'false']),
  inSinks('a batch that is given up is read again', [CALLS, '«this.#run.parts.session.putBack()»', 'undefined']),
  inSinks("the consumer continues at the sink's position", [
    POSITIONS,
    'if («Math.max(to, first) !== Math.max(next, first)»)',
    'false',
  ]),
  inSinks('a batch is formed again if the positions have moved', [POSITIONS, 'isChanged = «isMoved»', 'false']),
  inSinks("a position lies after its batch's last record", [CALLS, '«last.offset + 1»', 'last.offset']),
  inStage('no other record is blamed', 'one crash is no evidence against a record', [
    BLAME,
    '«suspect.strikes >= STRIKES_MAX»',
    'true',
  ]),
  inStage('no other record is blamed', 'a verdict spares the later attempts', [
    BLAME,
    '«attempt <= verdict.attempt»',
    'true',
  ]),
  inStage('is shown only if it is alone', 'a call that awaits beside others is not blamed', [
    'walrus/stage-words',
    '«this.#words[this.#at + STAGE_RUNNING_AT] > 1»',
    'false',
  ]),
  inBatches('only their bad records', 'a record that fails alone needs a witness', [
    SPLIT,
    "if («finding === 'witness'»)",
    'false',
  ]),
  inBatches('only their bad records', 'the output of a failed call is dropped', [
    'log/groups/each/transform-batch',
    '«OpenTransaction.clear(item.transaction)»',
    'undefined',
  ]),
  inHandlers('overtaken its own key runs again', 'a witness that has overtaken its key runs again', [
    SPLIT,
    '«follows(early, item)»',
    'false',
  ]),
  inBatches('only their bad records', "a sink's cursor stops at its first unresolved record", [
    'log/groups/each/sink-batch',
    '«ranges.get(partition)?.first.offset»',
    'undefined',
  ]),
  inDeliveries("in a stage's thread", 'no pause follows the commit of a lone record', [
    'cursor/retry-scheduler',
    '(«attempts - 1»)',
    'attempts',
  ]),
]
