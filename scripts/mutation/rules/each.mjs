// Mutation rules for `consumer.each`.

import { foundIn } from './world-rule.mjs'

const story = foundIn('@core/cursor/deliveries', 'each: ')
const guard = foundIn('@core/cursor/crash-guard', 'each: ')
const limits = foundIn('@actors/group/each-limits', 'each: ')
const crash = foundIn('@actors/group/each-crash', 'each: ')
const shutdown = foundIn('@actors/group/each-shutdown', 'each: ')
const GUARD = 'cursor/crash-guard'

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const EACH_RULES = [
  story('for any seed', 'a crash mark is durable before its call starts', [
    GUARD,
    'if («!delivery.of.isSettled»)',
    'false',
  ]),
  guard('calls before it', 'a marked record waits for running calls', [
    GUARD,
    'if («running > 0» && !isExpired',
    'false',
  ]),
  story('for any seed', 'no call starts while a mark is being removed', [
    GUARD,
    '|| «this.#unmarked !== undefined»)',
    'false',
  ]),
  guard('dead-lettered if the process', 'a single crash does not dead-letter a record', [
    GUARD,
    'suspect(delivery, «delivery.level» | MARKED)',
    '2',
  ]),
  guard('only record that is dead-lettered', 'the first calls after a crash are marked', [
    GUARD,
    'return «watch?.isMarking === true» &&',
    'false',
  ]),
  guard('records of a commit', 'many suspects are narrowed down', [
    GUARD,
    'Math.ceil(«suspects.length / GROUPS»)',
    'suspects.length',
  ]),
  guard('whatever their keys', 'a group covers the records that wait for their keys', [
    GUARD,
    '«index < lasts.length» &&',
    'false',
  ]),
  guard('30 s in all', 'consecutive holds share their limit', [GUARD, '«Math.max(this.#restedMs - nowMs, 0)»', '0']),
  guard('later calls complete', 'a watch lasts until its calls have finished', [GUARD, '«watch.running > 0»', 'false']),
  guard('an outage', 'losing a partition does not count as a crash', [GUARD, 'if («wasLost»)', 'false']),
  guard('accumulates no credit', 'idle time does not allow a burst', [
    'cursor/rate-limit',
    'this.#sinceMs = «nowMs»',
    'Math.max(this.nextMs, 0)',
  ]),
  guard('commits of 40 ms', 'a backlog catches up with its rate', [
    'cursor/rate-limit',
    'this.#hasBacklog = «hasBacklog»',
    'false',
  ]),
  limits('aborts the others', 'a stop does not count as a crash', [
    'log/groups/each/each-run',
    '«this.deliveries.stop()»',
    'undefined',
  ]),
  shutdown('starts no more calls', 'a closing log stops its handlers first', [
    'log/groups/group-client',
    '«consumer.abortHandler?.()» ??',
    'undefined',
  ]),
  shutdown('has attached', 'a failure while the log closes does not count', [
    'log/handlers/verdict',
    'if («isLogClosing») return true',
    'false',
  ]),
  shutdown('as soon as it has none', 'a leaving consumer releases its idle partitions', [
    'log/groups/coordinator/cluster-groups',
    'if («isLeaving» &&',
    'false',
  ]),
  crash('retry of a record', 'a suspect record pauses the other consumers', [
    'log/groups/each/each-exclusion',
    '«running === 0»',
    'true',
  ]),
]
