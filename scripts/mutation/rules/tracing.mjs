// The rules of tracing.

import { foundIn } from './world-rule.mjs'

const ofTracing = foundIn('@actors/tracing/tracing', 'tracing: ')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const TRACING_RULES = [
  ofTracing('hooks and timers in none', 'a run of the kernel inherits no trace', [
    'system/kernel/kernel',
    'if («isTracing()»)',
    'false',
  ]),
  ofTracing('not even its own', 'a record without a trace inherits none', [
    'runtime/tracing/records',
    'return «outsideTrace(handle)»',
    'handle()',
  ]),
  ofTracing('only if they all share it', 'a mixed batch continues no trace', [
    'runtime/tracing/records',
    '«trace?.traceparent !== shared?.traceparent»',
    'false',
  ]),
  ofTracing('the application has set', "the application's header is kept", [
    'runtime/tracing/records',
    "«headers['traceparent'] !== undefined»",
    'false',
  ]),
  ofTracing('durable together', "a command's continuation keeps its trace", [
    'journal/incarnation',
    'if («propagation.isOn»)',
    'false',
  ]),
]
