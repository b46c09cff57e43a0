// Mutation rules for metadata pruning, older builds, wrong data directories and nearly full disks.

import { foundIn } from './world-rule.mjs'

const pruning = foundIn('operations/pruning')
const directories = foundIn('operations/wrong-directories')
const olderBuilds = foundIn('world/older-builds')

export const NODE_RULES = [
  olderBuilds('older than 0.9.0', 'a node before 0.9.0 is refused', ['net/links', '«!isTooOld(other)»', 'true']),
  olderBuilds('has been down since', 'the entry of a node before 0.9.0 delays no feature', [
    'metadata/features',
    '«!isTooOld(entry)»',
    'true',
  ]),
  pruning('a proposal made before pruning', 'a proposal made before pruning is rejected', [
    'controller/metadata',
    '«isPrunable(key)»',
    'false',
  ]),
  pruning('discards its uncommitted tail', 'an outdated replica starts over', [
    'replication/truncation',
    '«epochLast > 0» &&',
    'false',
  ]),
  olderBuilds('under faults', 'a node that lacks a feature in use is refused', [
    'node/membership/membership',
    '«this.#checkFeatures(hello)» ??',
    'undefined',
  ]),
  olderBuilds('delays the first use', 'a feature is first used only when all nodes support it', [
    'metadata/features',
    '«older.length === 0»',
    'true',
  ]),
  directories('copy of a node', 'a directory with an older stamp is refused', [
    'node/membership/node-admission',
    '«stamp < (known.stamp ?? 0)»',
    'false',
  ]),
  directories('started from a copy', 'a copied directory cannot join while its original runs', [
    'node/membership/membership',
    '«this.#besideOriginal(hello)»;',
    'undefined',
  ]),
  directories('founded a new cluster', 'a node that founded a cluster by mistake exits', [
    'node/membership/membership',
    'if («isMistaken»',
    'false',
  ]),
  foundIn('operations/nearly-full')('take few leases', 'a leader without disk space writes nothing', [
    'replication/replica',
    '&& «!isRefusing»',
    'true',
  ]),
]
