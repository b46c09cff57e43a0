import type { Peer } from '../peer.js'
import { kafka } from './kafka.js'
import { nodePackages } from './node-packages.js'
import { rocksdb } from './rocksdb.js'
import { walrusNode } from './walrus-node.js'
import { walrusRust } from './walrus-rust.js'

/** The peers, in the order in which they run. The first is the reference for all comparisons. */
export const PEERS: readonly Peer[] = [...walrusNode, ...walrusRust, kafka, ...rocksdb, ...nodePackages]
