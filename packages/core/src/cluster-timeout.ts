import { WalrusError } from './errors.js'

/** The nodes of a cluster that do not respond. */
export interface MissingNodes {
  /** Some or all of their ids, in ascending order. */
  nodes: readonly number[]
  hasOthers?: boolean
  /** Whether one of their addresses leads to a node of another cluster. */
  meetsOtherCluster?: boolean
  /** Whether one of the other nodes has a full disk. */
  isDiskFull?: boolean
}

/**
 * The error for a cluster operation that exceeded the client's time limit. `isInDoubt` means that a node may have received the request.
 * `remedy` says what to do once the nodes are back.
 */
export function clusterTimeoutError(
  what: string,
  missing: MissingNodes,
  isInDoubt: boolean,
  remedy: string,
): WalrusError {
  const names = [...missing.nodes.map(String), ...(missing.hasOthers ? ['others'] : [])]
  const last = names.pop()
  const who = names.length === 0 ? `node ${last} does` : `nodes ${names.join(', ')} and ${last} do`
  const reason = last === undefined ? 'all nodes answer, but too few of them can write' : `${who} not answer`
  const wrongCluster = missing.meetsOtherCluster ? ', and an address of this cluster leads to another cluster' : ''
  if (!missing.isDiskFull)
    return outageError(what, `${reason}${wrongCluster}; check 'walrus cluster status', then ${remedy}`, isInDoubt)
  const cause = new WalrusError('DISK_FULL', "a node's disk is full; free some space")
  const advice = `a node's disk is full, so free some space, then ${remedy}`
  return outageError(what, `${reason}${wrongCluster}; ${advice}`, isInDoubt, cause)
}

/** For a call that has timed out. The cause of an `UNKNOWN_OUTCOME` tells an outage from a failing disk. */
export function outageError(what: string, reason: string, isInDoubt: boolean, root?: Error): WalrusError {
  if (!isInDoubt) return new WalrusError('NO_QUORUM', `${what} was not done, because ${reason}`, { cause: root })
  const cause = new WalrusError('NO_QUORUM', 'the call got no answer in time', { cause: root })
  return new WalrusError('UNKNOWN_OUTCOME', `${what} may or may not have succeeded, because ${reason}`, { cause })
}
