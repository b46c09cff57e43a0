import path from 'node:path'
import { type FileSystem, missingFeatures, publishFile, readWholeFile, TopicStore, WalrusError } from '@walrus-log/core'
import type { Machine, NodeMachine } from '../../machine.js'
import type { SecurityNote } from '../../metadata/catalog.js'
import type { NodeAddresses } from '../../net/wire/messages.js'
import { isAdopted, refuseBackupAsDataDir } from './adoption.js'

const IDENTITY_FILE = 'node.json'
const IDENTITY_BYTES_MAX = 64 * 1024

/** A node's identity, as stored in its `node.json`. */
export interface NodeIdentity {
  node: number
  /** A random id chosen at the node's first start, so that an empty directory with an old node id counts as a different node. */
  disk: string
  /** The cluster id, or empty until the node has joined one. */
  cluster: string
  /** Whether this node founded the cluster. */
  isFounder: boolean
  /** Set by `walrus cluster create`, until the node has founded its cluster. */
  mayFound?: true | undefined
  /** Incremented at each start. */
  generation: number
  /** The last known addresses of the nodes. */
  places: NodeAddresses
  /** The reason why the node is permanently excluded from its cluster, or empty. */
  excluded: string
  /** The newest known security mode of the cluster. Omitted if the cluster was never secure. */
  security?: SecurityNote
  store?: NodeStoreNote | undefined
  /** See `disk-stamp.ts`. Omitted if the node has never registered, or last ran an earlier release. */
  stamp?: number
  /** The features that the cluster was last known to use. */
  features?: readonly string[]
  /** The node founded a cluster, but a node of another cluster then addressed it as a member. Its real disk may not be mounted. */
  isContested?: boolean
}

/** The object store that the node was last started with. */
export interface NodeStoreNote {
  id: string
  url: string
  endpoint?: string | undefined
  /** Whether the cluster depends on the store. */
  isActive: boolean
}

/** Releases up to 0.9.0 stored these texts as `excluded`, to stop yet older ones. They exclude nothing. */
const ROLLBACK_NOTES = [
  "this node's cluster keeps records in an object store, which this release cannot read; run the newer release again",
  "this node's cluster has pruned its metadata, which this release cannot read; run the newer release again",
  "this node's cluster uses features that this release lacks; run the newer release again",
]

/** Returns a fatal error if this release lacks any of the features that the node's cluster uses. */
export function featureError(used: Iterable<string>): WalrusError | undefined {
  const missing = missingFeatures(used)
  if (missing.length === 0) return undefined
  const message = `this node's cluster uses features that this release lacks (${missing.join(', ')}); run the newer release again`
  return new WalrusError('FORMAT_VERSION', message)
}

/** Reads the node's identity and durably increments its generation, so that messages from earlier incarnations are recognized as stale. */
export function beginIncarnation(machine: Machine, directory: string, node: number, hasSecret: boolean): NodeIdentity {
  const { fs } = machine
  const identity = readIdentity(fs, directory) ?? newIdentity(machine, directory, node)
  if (identity.node !== node) {
    const message = `${directory} belongs to node ${identity.node}; start it with that id, or choose another directory`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'nodeId' })
  }
  if (identity.excluded !== '') throw new WalrusError('INVALID_ARGUMENT', identity.excluded, { field: 'dataDir' })
  const error = featureError(identity.features ?? [])
  if (error !== undefined) throw error
  if (!hasSecret) refuseIfSecure(identity, directory)
  const next = { ...identity, generation: identity.generation + 1 }
  writeIdentity(fs, directory, next)
  return next
}

/**
 * Lets the node's next start found a cluster, even if it has an address to join. That permission is on the disk, and is lost with the disk,
 * so the same command line never founds a second cluster. Throws if the node already has a cluster.
 */
export function prepareFounder(machine: NodeMachine, dataDir: string, node: number): void {
  const { fs } = machine
  const directory = path.join(dataDir, `node-${node}`)
  refuseBackupAsDataDir(fs, directory)
  fs.makeDirectory(directory)
  const lock = machine.lock(directory)
  try {
    machine.ignoreInGitIfNew?.(directory)
    const identity = readIdentity(fs, directory) ?? newIdentity(machine, directory, node)
    if (identity.cluster !== '') {
      const message = `${directory} already belongs to a cluster; start its node, or choose another directory`
      throw new WalrusError('INVALID_ARGUMENT', message, { field: 'dataDir' })
    }
    writeIdentity(fs, directory, { ...identity, mayFound: true })
  } finally {
    lock.release()
  }
}

/** Throws if the node's cluster is secure. Call this if the node was started without a secret. */
export function refuseIfSecure(identity: NodeIdentity | undefined, directory: string): void {
  if (identity?.security?.isSecure) throw secretMissing(directory)
}

export function secretMissing(directory: string): WalrusError {
  const message = `${directory} belongs to a secure cluster; start the node with its secret (--secret-file, the option secretFile, or WALRUS_SECRET_FILE). To run without a secret, first run 'walrus cluster secure --undo' while this node is up. If that was done while it was down, start it and one other node with the same secret file and --allow-plain`
  return new WalrusError('INVALID_ARGUMENT', message, { field: 'secretFile' })
}

function newIdentity({ fs, randomBytes }: Machine, directory: string, node: number): NodeIdentity {
  // Refuse a directory that already has topics. The leases that wrote their records are unknown, so no leader could continue the log.
  if (!isAdopted(fs, directory) && new TopicStore(fs, directory).list().length > 0) {
    const message = `${directory} has topics that do not belong to a node, such as those of a backup; start the node with an empty directory and load the records with 'walrus restore TOPIC --dir BACKUP', or rename the folder and start a cluster from it with 'walrus cluster adopt --dir DIR --namespace NAME'`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'dataDir' })
  }
  const disk = randomBytes(8).toString('hex')
  return { node, disk, cluster: '', isFounder: false, generation: 0, places: {}, excluded: '' }
}

export function writeIdentity(fs: FileSystem, directory: string, identity: NodeIdentity): void {
  publishFile(fs, directory, IDENTITY_FILE, Buffer.from(`${JSON.stringify(identity)}\n`))
}

export function readIdentity(fs: FileSystem, directory: string): NodeIdentity | undefined {
  const file = path.join(directory, IDENTITY_FILE)
  if (!fs.exists(file)) return undefined
  const text = new TextDecoder().decode(readWholeFile(fs, file, IDENTITY_BYTES_MAX))
  try {
    const {
      node,
      disk,
      cluster,
      isFounder,
      generation,
      places = {},
      excluded = '',
      security,
      store,
      stamp,
      // 0.5.0 records only this feature.
      isPruned,
      features = isPruned === true ? ['pruning'] : undefined,
      isContested,
      mayFound,
    } = JSON.parse(text) as NodeIdentity & { isPruned?: boolean }
    if (Number.isSafeInteger(node) && Number.isSafeInteger(generation) && typeof disk === 'string') {
      const identity = {
        node,
        disk,
        cluster: String(cluster),
        isFounder: isFounder === true,
        generation,
        places,
        excluded: ROLLBACK_NOTES.includes(excluded) ? '' : excluded,
        ...(store && { store }),
        ...(Number.isSafeInteger(stamp) && { stamp: stamp! }),
        ...(Array.isArray(features) && { features }),
        ...(isContested === true && { isContested }),
        ...(mayFound === true && { mayFound }),
      }
      if (security === undefined) return identity
      if (typeof security.isSecure === 'boolean' && Number.isSafeInteger(security.version))
        return { ...identity, security }
    }
  } catch {
    // Fall through to the error below.
  }
  const message = `${file} is not a valid identity file; replace the node by one with a new id, an empty directory and --join`
  throw new WalrusError('SEGMENT_CORRUPT', message, { file })
}
