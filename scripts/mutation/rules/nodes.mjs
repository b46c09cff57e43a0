// The rules of pruning, of wrong directories and of nearly full disks.

import { foundIn } from './world-rule.mjs'

const pruning = foundIn('operations/pruning')
const directories = foundIn('operations/wrong-directories')

export const NODE_RULES = [
  pruning('a proposal from before a pruning', 'a change does not outlast a pruning', [
    'controller/metadata',
    '«isPrunable(key)»',
    'false',
  ]),
  pruning('once no member runs an earlier release', 'nothing is pruned beside an earlier release', [
    'node/pruner',
    '«canPruneSinceMs !== undefined»',
    'true',
  ]),
  pruning('keeps nothing of its uncommitted tail', 'an outdated replica starts over', [
    'replication/truncation',
    '«epochLast > 0» &&',
    'false',
  ]),
  directories('however often it is started', 'a lower stamp is refused', [
    'node/membership/node-admission',
    '«stamp < (known.stamp ?? 0)»',
    'false',
  ]),
  directories('beside its running original', 'a copy waits for its original', [
    'node/membership/membership',
    '«this.#besideOriginal(hello)»;',
    'undefined',
  ]),
  directories('in its mount point', 'a lone founder gives way', [
    'node/membership/membership',
    'if («isMistaken»',
    'false',
  ]),
  foundIn('operations/nearly-full')('take few leases', 'a leader without room writes nothing', [
    'replication/replica',
    '&& «!isRefusing»',
    'true',
  ]),
]
