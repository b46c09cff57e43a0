// Mutation rules for a cluster's security modes (node/security/securing.ts).

import { foundIn } from './world-rule.mjs'

const story = foundIn('world/secure-states', 'secure states: ')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const SECURE_STATES_RULES = [
  story('is founded with a secret', 'a cluster founded with a secret is secure', [
    'node/membership/joining',
    '«isTlsOnly(options)» &&',
    'false',
  ]),
  story('is founded with a secret', 'a secured node needs its secret', [
    'node/membership/identity',
    'if («identity?.security?.isSecure»)',
    'false',
  ]),
  story('is founded with a secret', '--allow-plain has no effect in a secure cluster', [
    'node/security/node-security',
    '&& «!this.#isSecure»',
    'true',
  ]),
  story('secret is reported as', 'every member needs a secret', [
    'node/security/securing',
    'isSecure ? «this.#obstacle()» :',
    'undefined',
  ]),
  story('in common', 'members need the same secret', ['node/security/securing', '«keyIds.some(isEverywhere)»', 'true']),
  story('in common', "a node's metadata entry tracks its secret", [
    'node/security/securing',
    'while («this.#isRegistered»)',
    'false',
  ]),
  story('was down when', 'plain clients wait for the first refresh', [
    'node/security/node-security',
    '(«isCurrent» || !this.#hasSecret)',
    'true',
  ]),
  story('cluster can stop using', 'replayed modes are ignored', [
    'node/security/securing',
    'if («!this.#isCurrent»)',
    'false',
  ]),
  story('was down during secure --undo', 'greetings carry the mode', [
    'node/security/securing',
    '«security !== undefined» && cluster',
    'false',
  ]),
  story('drops --allow-plain', 'the last restart secures the cluster', [
    'node/security/securing',
    '&& «isDue()»',
    'false',
  ]),
  story('drops --allow-plain', 'a restart does not cancel an undo', [
    'node/security/securing',
    '«this.#wasTlsOnly === false»',
    'true',
  ]),
  story('missing or malformed', 'a bad secret file is reported once', [
    'node/security/node-secret',
    '«problem !== this.#problem»',
    'true',
  ]),
  story('a revocation waits', 'a revocation waits for the threads', [
    'node/security/node-security',
    'await «this.#published»',
    '0',
  ]),
]
