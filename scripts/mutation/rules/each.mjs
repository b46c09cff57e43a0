// The rules of `consumer.each`.

import { foundIn } from './world-rule.mjs'

const story = foundIn('@core/cursor/deliveries', 'each: ')
const guard = foundIn('@core/cursor/crash-guard', 'each: ')
const limits = foundIn('@actors/group/each-limits', 'each: ')
const crash = foundIn('@actors/group/each-crash', 'each: ')
const GUARD = 'cursor/crash-guard'

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const EACH_RULES = [
  story('whatever the seed', 'a mark is durable before its call', [GUARD, 'if («!delivery.of.isSettled»)', 'false']),
  guard('calls before it', 'a marked record waits for running calls', [GUARD, '(«running > 0» || !this', 'false']),
  story('whatever the seed', 'nothing starts until a mark is removed', [
    GUARD,
    '|| «this.#unmarked !== undefined»)',
    'false',
  ]),
  guard('two kills', 'one crash is no proof', [GUARD, 'else if («delivery.hasCrashed»)', 'true']),
  guard('later calls end', 'a watch outlasts its calls', [GUARD, '«watch.running > 0»', 'false']),
  guard('an outage', 'a lost partition is no crash', [GUARD, 'if («wasLost»)', 'false']),
  guard('saves up nothing', 'idle time allows no burst', [
    'cursor/rate-limit',
    'this.#sinceMs = «nowMs»',
    'Math.max(this.nextMs, 0)',
  ]),
  limits('aborts the signal', 'a late outcome is ignored', [
    'log/groups/each/each-run',
    '«this.#deadlines?.end(call) === false»',
    '(this.#deadlines?.end(call), false)',
  ]),
  limits('cuts off the others', 'a stop is no crash', [
    'log/groups/each/each-run',
    '«this.deliveries.stop()»',
    'undefined',
  ]),
  crash('takes turns', 'a suspect excludes the other consumers', [
    'log/groups/each/each-exclusion',
    '«running === 0»',
    'true',
  ]),
]
