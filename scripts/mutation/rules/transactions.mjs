// The rules of native transactions, numbered as in docs/internals/testing.md.

import { foundIn, rule } from './world-rule.mjs'

/** @param {string} name @param {...import('./world-rule.mjs').Place} places @returns {import('./world-rule.mjs').WorldRule} */
const inSeeds = (name, ...places) => ({ ...rule(`transactions, ${name}`, ...places), story: 'transactions' })
const inStory = foundIn('applications/transactions/stories', 'transactions, ')
const inLimits = foundIn('@actors/transaction/ledger-limits', 'transactions, ')
const inShapes = foundIn('@actors/transaction/shapes', 'transactions, ')

const CLIENT = 'log/transaction/transaction-client'
const COORDINATOR = 'log/transaction/coordinator'
const LEDGER = 'log/transaction/ledger'
const APPLIER = 'log/transaction/applier'
const STAGING = 'log/transaction/staging'

export const TRANSACTION_RULES = [
  inSeeds('rule 1: a new coordinator applies what its predecessor has committed', [
    LEDGER,
    'return «token === plan?.token»',
    'false',
  ]),
  inStory('although no client calls', 'rule 1: a coordinator starts without a call', [
    'node/api/groups',
    '«!catalog.topics.has(STAGING_TOPIC)»',
    'true',
  ]),
  inStory('forwarding thread was restarted', 'rule 1: a resent transaction is not reported as refused', [
    'log/host/remote/forwarding-host',
    '«this.#starts === starts»',
    'true',
  ]),
  inShapes('recovery takes', 'rule 1: recovery takes a transaction of very many batches', [
    LEDGER,
    '«pushAll»(dues,',
    '((list, items) => list.push(...items))',
  ]),
  inSeeds('rule 1: a transaction of very many batches reaches the coordinator', [
    'net/calls/packed-batches',
    '«batches.length > LISTED_BATCHES_MAX»',
    'false',
  ]),
  inSeeds('rule 2: the cursors are part of the commit', [LEDGER, '[...«cursors», ...outputEntries', '[]']),
  inLimits('one atomic write', 'rule 2: a large commit is not torn', [
    'cursor/cursor-rounds',
    '(index === 0 || «!isWhole»)',
    'true',
  ]),
  inStory('next grant appends nothing', "rule 3: a former owner's commit is refused", [
    COORDINATOR,
    '«log.table.isCurrent(cursor)»',
    'true',
  ]),
  inStory('fails after the commit', "rule 3: a grant waits for the former owner's output", [
    COORDINATOR,
    '«this.#groups.has(group)»',
    'false',
  ]),
  inSeeds('rule 4: batches are appended in the order of their commits', [
    APPLIER,
    '«batches.push(batch)»',
    'batches.unshift(batch)',
  ]),
  inSeeds('rule 5: a commit reserves its sequences', [
    APPLIER,
    '«Math.max(this.#sequenceNext, endOf(due))»',
    'Math.max(this.#sequenceNext, this.#appliedTo)',
  ]),
  inSeeds('rule 5: reserved sequences have no gap', [
    LEDGER,
    '= «this.#applier(target).sequenceNext»',
    'this.#applier(target).sequenceNext + 1',
  ]),
  inSeeds('rule 7: a repeated request is not committed again', [
    COORDINATOR,
    'number <= «(name.stored?.number ?? -1)»',
    '-1',
  ]),
  inStory('a deposed coordinator', 'rule 7: a deposed coordinator refuses nothing', [
    'node/api/groups',
    '«await cursors.catchUp()»;\n            throw error',
    'undefined',
  ]),
  inStory('unknown for', 'rule 7: a client stops repeating before its name expires', [
    'client/cluster-destination',
    '«ageMs > TRANSACTION_REPEAT_MS_MAX»',
    'false',
  ]),
  inSeeds('rule 9: a value that is still needed is not trimmed', [
    STAGING,
    '«this.#needed.keys().next().value?.offset»',
    'undefined',
  ]),
  inSeeds('rule 9: stuck values are copied forward', [STAGING, '«!this.#isCopying» &&', 'false']),
  inShapes('recovery takes', 'rule 9: a copy replaces its original only once it is durable', [
    STAGING,
    'await «this.#append(copy, batch)»',
    'undefined',
  ]),
  inShapes('an idle staging topic', 'rule 9: an idle staging topic is trimmed', [
    STAGING,
    'if («this.#needed.size === 0»)',
    'false',
  ]),
  inShapes('an idle staging topic', 'rule 9: a failed trim is repeated', [
    LEDGER,
    '«this.#staging.trim()»; this.#expireNames()',
    'undefined',
  ]),
  inStory('a rescue that has lost nothing', 'rule 9: trims continue after a rescue', [
    STAGING,
    "«systemErrorCode(error) === 'LOG_DIVERGED'»",
    'false',
  ]),
  inStory('cut between a commit', 'rule 10: a backup includes the staging topic', [
    'backup/cluster-cut',
    '«unlessDeleted(readOwnTopic(cluster, STAGING_TOPIC, STAGING_TOPIC_REQUEST))»',
    'undefined',
  ]),
  inStory('fails after the commit', "rule 11: a grant waits only for its own group's output", [
    LEDGER,
    '«name.group === group»',
    'name.applying.size > 0',
  ]),
  inSeeds('rule 11: the commits to one topic do not take the senders of the others', [
    CLIENT,
    'const topics = «[...new Set(batches.map(({ topic }) => topic))]»',
    '[]',
  ]),
  inSeeds('rule 11: a commit that is aborted before it is sent is dropped', [
    CLIENT,
    'this.#commit(records, «signal»)',
    'undefined',
  ]),
]
