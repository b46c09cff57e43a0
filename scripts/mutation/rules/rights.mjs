// The rules of authorization.

import { foundIn } from './world-rule.mjs'

const ofRights = foundIn('security/rights', 'rights: ')
const ofCallers = foundIn('security/authenticator', 'rights: ')
const ofTokens = foundIn('security/token-calls', 'rights: ')
const COMMITS = 'a batch is refused with'

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const RIGHTS_RULES = [
  ofRights('no client makes', 'clients make no calls of nodes', [
    'net/access/authorizer',
    "«need === 'node'»",
    'false',
  ]),
  ofRights('no client makes', 'only the secret manages tokens', [
    'net/access/authorizer',
    "«caller.kind !== 'secret'»",
    'false',
  ]),
  ofRights('a refusal names', 'a group needs its right', [
    'net/access/authorizer',
    '«line.group !== undefined»',
    'false',
  ]),
  ofRights('lists have only', 'lists are filtered', ['net/access/authorizer', '«filter === undefined»', 'true']),
  ofRights('no pattern covers', 'no pattern covers the cursors', [
    'security/rights',
    'if («isOwnTopic(topic)»)\n        return false',
    'false',
  ]),
  ofRights(COMMITS, 'a commit needs its group', [
    'net/access/commits',
    '«requireGroupRight(caller, cursor.group)»',
    'undefined',
  ]),
  ofRights(COMMITS, 'a commit has no receipt', ['net/access/commits', '«key !== null»', 'false']),
  ofRights(COMMITS, 'a commit has no copied version', ['net/access/commits', '«version !== NO_OFFSET»', 'false']),
  ofRights(COMMITS, 'a commit has no named producer', [
    'net/access/commits',
    '«batchProducerId(region, at) < UNNAMED_PRODUCER_ID_MIN»',
    'false',
  ]),
  ofRights('loses the race', 'each attempt to open is judged', [
    'node/topics',
    '«permit?.(config, known)»',
    'permit?.(config, undefined)',
  ]),
  ofRights('REGISTER needs', 'registering is judged by its effect', ['node/topics', '«permit?.()»', 'undefined']),
  ofRights('a member belongs', 'a member belongs to its token', [
    'groups/coordinator',
    '«owner.name === caller.name»',
    'true',
  ]),
  ofCallers('refused for good', 'a token needs TLS', ['security/authenticator', 'if («!isTls»)', 'false']),
  ofCallers('a new token works', 'an unknown token costs a refresh', [
    'security/authenticator',
    '«!verdict.mayBeNew»)',
    'true',
  ]),
  ofCallers('share few refreshes', 'refreshes are rationed', [
    'security/authenticator',
    '«this.#refreshedMs + REFRESH_PAUSE_MS»',
    '0',
  ]),
  ofCallers('a starting node', 'a starting node trusts no token', [
    'security/authenticator',
    '«!this.#state.isCurrent»',
    'false',
  ]),
  ofCallers('expires by the date', 'an expiry ends connections', [
    'security/authenticator',
    '«this.#reviewBy(verdict.expiresMs)»',
    'undefined',
  ]),
  ofCallers('removing a line', 'a token depends on its secret', [
    'security/authenticator',
    '«caKey === claim.hash.caKey»',
    'true',
  ]),
  ofTokens('never comes back', 'a hash is used once', [
    'node/api/tokens',
    '«metadata.registers.versionOf(usedKey) > 0»',
    'false',
  ]),
  ofTokens('a change is answered', 'a change reaches all nodes first', [
    'node/api/tokens',
    'await «this.#spread()»',
    'undefined',
  ]),
]
