import path from 'node:path'
import { type FileSystem, publishFile, readWholeFile, TopicStore, WalrusError } from '@walrus-log/core'
import type { Machine } from '../../machine.js'
import type { SecurityNote } from '../../metadata/catalog.js'
import type { Places } from '../../net/wire/messages.js'
import { isAdopted } from './adoption.js'

const IDENTITY_FILE = 'node.json'
const IDENTITY_BYTES_MAX = 64 * 1024

/** Who a node is, by its own disk. */
export interface Identity {
  node: number
  /** A random name that the disk got when the node was new: an empty directory under an old id is another node. */
  disk: string
  /** Of the cluster that it belongs to; empty until it does. */
  cluster: string
  /** Whether it began that cluster. */
  isFounder: boolean
  /** Counts the starts. */
  generation: number
  /** Where the others were last. */
  places: Places
  /** Why it can never be a part of its cluster again; empty while it can. */
  excluded: string
  /** The newest state of its cluster that it has learned. Left out: the cluster was never secure. */
  security?: SecurityNote
  store?: StoreNote | undefined
  /** See `disk-stamp.ts`. Left out: an earlier release has run last, or the node has never registered. */
  stamp?: number
  /** See `PrunedEntry.isFinal`. */
  isPruned?: boolean
  /** It began a cluster, and then another cluster's node took it for a member: its own disk may not be mounted. */
  isContested?: boolean
}

/** The object store that the node was last started with. */
export interface StoreNote {
  id: string
  url: string
  endpoint?: string | undefined
  /** The cluster depends on it. */
  isActive: boolean
}

/** Stored as `excluded` beside an active store. An earlier release prints it and ends, instead of taking the store's records for lost. */
const NO_ROLLBACK =
  "this node's cluster keeps records in an object store, which this release cannot read; run the newer release again"
/** The same beside `isPruned`. */
const NO_ROLLBACK_PRUNED =
  "this node's cluster has pruned its metadata, which this release cannot read; run the newer release again"

/** Reads who the node is, and counts this start, durably: what an earlier incarnation has said is never taken for this one's. */
export function beginLife(machine: Machine, directory: string, node: number, hasSecret: boolean): Identity {
  const { fs } = machine
  const identity = readIdentity(fs, directory) ?? newIdentity(machine, directory, node)
  if (identity.node !== node) {
    const message = `${directory} belongs to node ${identity.node}; start it with that id, or choose another directory`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'nodeId' })
  }
  if (identity.excluded !== '') throw new WalrusError('INVALID_ARGUMENT', identity.excluded, { field: 'dataDir' })
  if (!hasSecret) refuseIfSecure(identity, directory)
  const next = { ...identity, generation: identity.generation + 1 }
  writeIdentity(fs, directory, next)
  return next
}

/** For a node that was started without a secret. */
export function refuseIfSecure(identity: Identity | undefined, directory: string): void {
  if (identity?.security?.isSecure) throw secretMissing(directory)
}

export function secretMissing(directory: string): WalrusError {
  const message = `${directory} belongs to a secure cluster; start the node with its secret (--secret-file, the option secretFile, or WALRUS_SECRET_FILE). To run without a secret, first run 'walrus cluster secure --undo' while this node is up. If that was done while it was down, start it and one other node with the same secret file and --allow-plain`
  return new WalrusError('INVALID_ARGUMENT', message, { field: 'secretFile' })
}

function newIdentity({ fs, randomBytes }: Machine, directory: string, node: number): Identity {
  // The leases under which the records were written are unknown here, so no leader could continue after them.
  if (!isAdopted(fs, directory) && new TopicStore(fs, directory).list().length > 0) {
    const message = `${directory} has topics that do not belong to a node, such as those of a backup; start the node with an empty directory and load the records with 'walrus restore', or rename the folder and start a cluster from it with 'walrus cluster adopt'`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'dataDir' })
  }
  const disk = randomBytes(8).toString('hex')
  return { node, disk, cluster: '', isFounder: false, generation: 0, places: {}, excluded: '' }
}

export function writeIdentity(fs: FileSystem, directory: string, identity: Identity): void {
  const excluded =
    identity.excluded || (identity.isPruned ? NO_ROLLBACK_PRUNED : identity.store?.isActive ? NO_ROLLBACK : '')
  publishFile(fs, directory, IDENTITY_FILE, Buffer.from(`${JSON.stringify({ ...identity, excluded })}\n`))
}

export function readIdentity(fs: FileSystem, directory: string): Identity | undefined {
  const file = path.join(directory, IDENTITY_FILE)
  if (!fs.exists(file)) return undefined
  const text = Buffer.from(readWholeFile(fs, file, IDENTITY_BYTES_MAX)).toString()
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
      isPruned,
      isContested,
    } = JSON.parse(text) as Identity
    if (Number.isSafeInteger(node) && Number.isSafeInteger(generation) && typeof disk === 'string') {
      const identity = {
        node,
        disk,
        cluster: String(cluster),
        isFounder: isFounder === true,
        generation,
        places,
        excluded: [NO_ROLLBACK, NO_ROLLBACK_PRUNED].includes(excluded) ? '' : excluded,
        ...(store && { store }),
        ...(Number.isSafeInteger(stamp) && { stamp: stamp! }),
        ...(isPruned === true && { isPruned }),
        ...(isContested === true && { isContested }),
      }
      if (security === undefined) return identity
      if (typeof security.isSecure === 'boolean' && Number.isSafeInteger(security.version))
        return { ...identity, security }
    }
  } catch {
    // Said below.
  }
  const message = `${file} is not a valid identity file; replace the node by one with a new id, an empty directory and --join`
  throw new WalrusError('SEGMENT_CORRUPT', message, { file })
}
