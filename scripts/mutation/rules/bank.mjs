// Faults that the bank's oracle has to notice in its first seeds.

import { rule } from './world-rule.mjs'

/** @param {string} name @param {...import('./world-rule.mjs').Place} places @returns {import('./world-rule.mjs').WorldRule} */
const ofOracle = (name, ...places) => ({ ...rule(`bank's oracle: ${name}`, ...places), story: 'bank' })

const REMINDERS = 'entities/entity-reminders'

export const BANK_RULES = [
  ofOracle('a reminder is not doubled', [REMINDERS, '«firing !== undefined && this.#isPending(firing)»', 'false']),
  ofOracle('a cancelled reminder does not run', [REMINDERS, '«this.#hold(cause, [name])»', 'undefined']),
  ofOracle('a reminder is not lost', [REMINDERS, '«this.#hold(cause, reminder)»', 'undefined']),
  ofOracle(
    'a scheduled record is not early',
    ['log/schedule/delivery', '«nextMs > this.#port.clock.dateMs()»', 'nextMs > this.#port.clock.dateMs() + 100'],
    ['log/schedule/delivery', 'firstDue(«nowMs»', '1e15'],
  ),
]
