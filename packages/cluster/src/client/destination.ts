import type { MakeDestination } from '@walrus-log/actors/internal/log/forward/protocol/destination.js'
import { processWarning } from '@walrus-log/core'
import { thisMachine } from '../machine.js'
import { nameOf } from '../net/addresses.js'
import { ClusterIdentity } from '../net/cluster-identity.js'
import type { Address } from '../net/wire/messages.js'
import { ClusterDestination, type DestinationData } from './cluster-destination.js'

// The module that a client's forwarding thread loads: see `Cluster.connect`.

export type { DestinationData }

const makeDestination: MakeDestination = (data) => {
  const { seeds, timeoutMs, identity: memory, credentials: given, plainAllowed } = data as DestinationData
  const identity = new ClusterIdentity(memory)
  // Emit a warning, because consumers and readers with `follow` wait out any outage and would never see an error.
  identity.onOtherCluster = (reason) => processWarning(reason, 'WALRUS_OTHER_CLUSTER')
  const credentials = {
    ...given,
    get allowPlain() {
      return plainAllowed !== undefined && Atomics.load(plainAllowed, 0) === 1
    },
  }
  return new ClusterDestination(thisMachine, seeds, timeoutMs, identity, warnOfPort, credentials)
}

let hasWarnedOfPort = false

function warnOfPort(node: number, address: Address): void {
  if (hasWarnedOfPort) return
  hasWarnedOfPort = true
  const message = `a data thread of node ${node} is not reachable at ${nameOf(address)}, so this client uses the node's client port, which is slower; open the ports that --client-thread-port sets`
  processWarning(message, 'WALRUS_THREAD_PORT')
}

export default makeDestination
