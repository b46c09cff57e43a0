// Mutation rules for timeouts that must not blame a member for a pause of their own process.

import { foundIn } from './world-rule.mjs'

const coordinator = foundIn('groups/coordinator', 'pauses: ')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const PAUSE_RULES = [
  coordinator('does not count its own pause', "a session leaves out the coordinator's pause", [
    'groups/coordinator',
    '«this.#clock».after(SESSION_TIMEOUT_MS',
    'this.#options.machine',
  ]),
  coordinator('honors the claims that were waiting', 'grants wait for the claims that have arrived', [
    'groups/coordinator',
    'Promise.all(«this.#claims»)',
    '[]',
  ]),
]
