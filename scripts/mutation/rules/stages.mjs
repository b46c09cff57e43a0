// Mutation rules for `consumer.eachBatch`, and for stages on threads.

import { foundIn, rule } from './world-rule.mjs'

/** @param {string} name @param {...import('./world-rule.mjs').Place} places @returns {import('./world-rule.mjs').WorldRule} */
const inSinks = (name, ...places) => ({ ...rule(`sinks: ${name}`, ...places), story: 'sinks' })
const inStage = foundIn('@actors/simulation/stage', 'stages: ')
const inDeliveries = foundIn('@core/cursor/deliveries', 'stages: ')

const RUN = 'log/groups/each/batch-run'
const POSITIONS = 'log/groups/each/sink-positions'
const BLAME = 'walrus/stage-blame'

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const STAGE_RULES = [
  inSinks('a failed batch is not committed', [RUN, "if («!('error' in outcome)»)", 'true']),
  inSinks('a batch that is given up is read again', [RUN, '«this.#parts.session.putBack()»', 'undefined']),
  inSinks("the consumer continues at the sink's position", [
    RUN,
    'if («Math.max(to, first) !== Math.max(next, first)»)',
    'false',
  ]),
  inSinks('a batch is formed anew if the positions have moved', [POSITIONS, 'isChanged = «isMoved»', 'false']),
  inSinks("a position lies after its batch's last record", [POSITIONS, '«last.offset + 1»', 'last.offset']),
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
  inDeliveries("in a stage's thread", 'no pause follows the commit of a lone record', [
    'cursor/retry-scheduler',
    '(«attempts - 1»)',
    'attempts',
  ]),
]
