// Mutation rules for securing a running cluster.

import { foundIn, rule } from './world-rule.mjs'

const scripted = foundIn('world/token-changes', 'securing: ')
/** @param {string} name @param {...import('./world-rule.mjs').Place} places @returns {import('./world-rule.mjs').WorldRule} */
const seeded = (name, ...places) => ({ ...rule(`securing: ${name}`, ...places), story: 'securing' })

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const SECURING_RULES = [
  scripted('has missed a new token', 'a node refreshes before it refuses a token', [
    'node/security/node-security',
    'this.state, () => «this.refresh()»',
    'Promise.resolve()',
  ]),
  scripted('starts from a snapshot', 'a starting node waits for the newest tokens', [
    'node/security/node-security',
    'const isCurrent = «this.#isCurrent»',
    'true',
  ]),
  seeded('changing a token closes its connections', [
    'security/authenticator',
    'this.#state = state;\n        «this.#review()»',
    'undefined',
  ]),
  seeded("a change reaches the data threads' ports", [
    'node/security/node-security',
    '«threads.secure(this.state)»',
    'undefined',
  ]),
  seeded('plain links close when the migration ends', ['node/assemble', '«links.recheck()»;', 'undefined']),
  seeded('a secured node accepts no plain peer', ['net/link-guard', '|| «allowPlain»', 'true']),
  seeded('a plain peer cannot retire a node', ['net/link-guard', '«!hasSecret»', 'true']),
  seeded('a node with a secret can reach a node without one', ['net/dialler', '&& «proofs.allowPlain»', 'false']),
  seeded('a changed secret takes effect', ['node/security/node-secret', 'if («isNew»)', 'false']),
  seeded('the log shows key ids, not secrets', [
    'node/security/node-security',
    '«this.secret.keyIds».join',
    'this.secret.lines',
  ]),
]
