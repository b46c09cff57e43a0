import type { Catalog } from '../../metadata/catalog.js'
import { type Hello, type LinkRefusal, OTHER_CLUSTER } from '../../net/wire/messages.js'
import type { NodeIdentity } from './identity.js'

/**
 * Returns a refusal if the node that sent `hello` must be rejected. `catalog` is undefined until this node knows its cluster.
 *
 * A node also checks its own greeting. A final refusal never becomes invalid, because removed nodes never return and generations never
 * decrease.
 */
export function refusalOf(hello: Hello, own: NodeIdentity, catalog: Catalog | undefined): LinkRefusal | undefined {
  const { node, generation, disk, cluster, at, start, stamp } = hello
  const forNow = (reason: string): LinkRefusal => ({ reason, isFinal: false })
  const forEver = (reason: string): LinkRefusal => ({ reason, isFinal: true })
  if (own.cluster !== '' && cluster !== '' && cluster !== own.cluster)
    return { ...forNow(`node ${own.node} ${OTHER_CLUSTER}`), isOtherCluster: true }
  // CLI commands identify themselves as node 0.
  if (catalog === undefined || node === 0) return undefined
  if (catalog.isRemoved(node))
    return forEver(`node ${node} was removed from this cluster; start it with a new id and an empty directory`)
  // Skip this check for a joining node, which learns of a mismatch from the answer to `join`.
  const mismatch = cluster === '' ? undefined : storeMismatch(hello, own, catalog)
  if (mismatch !== undefined) return forNow(mismatch)
  const known = catalog.nodes.get(node)
  if (known === undefined) return undefined
  if (known.disk !== disk) return forEver(otherDisk(node))
  const isOtherStart = start !== undefined && known.start !== undefined && start !== known.start
  if (isOtherStart && stamp !== undefined && stamp < (known.stamp ?? 0))
    return forEver(
      `node ${node} ${OLDER_COPY}, and has run since at ${known.host}:${known.port}; use that node's current directory. If it is lost, start a node with a new id and an empty directory, then 'walrus cluster remove ${node}'. To restore a backup, stop all nodes and restore them all`,
    )
  const isElsewhere = isOtherStart || (at !== undefined && (at.host !== known.host || at.port !== known.port))
  if (known.generation < generation || (known.generation === generation && !isElsewhere)) return undefined
  return forEver(
    `node ${node} was started from another copy of this directory, at ${known.host}:${known.port}, and may have newer records there; use that copy, and start any further node with a new id and an empty directory`,
  )
}

/** Explains why the node's store is unacceptable, if it is. A node without the cluster's store would treat the records there as lost. */
export function storeMismatch({ node, store }: Hello, own: NodeIdentity, catalog: Catalog): string | undefined {
  const active = catalog.store ?? (own.store?.isActive ? own.store : undefined)
  if (active !== undefined) return store === active.id ? undefined : storeNeeded(node, active.url)
  if (store === undefined || isStoreOf(String(store), own.cluster)) return undefined
  return `the store of node ${node} is another cluster's; start it with the same --store as this cluster's nodes`
}

/** A store's id consists of its cluster's id and a random suffix. */
export const isStoreOf = (store: string, cluster: string): boolean => store.startsWith(`${cluster}.`)

export const storeNeeded = (node: number, url: string): string =>
  `this cluster keeps records in the object store ${url}; start node ${node} with that store (--store, or the option store), and with a release that supports it`

export const OLDER_COPY = 'was started from an older copy of its directory'

export const otherDisk = (node: number): string =>
  `node ${node} has another disk in this cluster; mount that disk, or start it with a new id and an empty directory, then 'walrus cluster remove ${node}'`
