import { decodeRelayedBatch } from '@walrus-log/actors/internal/log/forward/protocol/relayed-messages.js'
import type { ClusterDestination } from '#cluster/client/cluster-destination.js'

/** Counts how messages to entities leave their processes, and how often a process changes ways for a partition. */
export class MessageWays {
  readonly counts = {
    'batches through the relay': 0,
    'batches through the inbox': 0,
    'changes to the relay': 0,
    'changes to the inbox': 0,
  }

  readonly watch = (destination: ClusterDestination): void => {
    const { append, relay } = destination
    const lastWays: string[] = []
    const count = (partition: number, way: 'relay' | 'inbox'): void => {
      this.counts[`batches through the ${way}`]++
      if ((lastWays[partition] ?? way) !== way) this.counts[`changes to the ${way}`]++
      lastWays[partition] = way
    }
    destination.append = (to, batch) => {
      if (to.topic.endsWith('.inbox')) count(to.partition, 'inbox')
      return append.call(destination, to, batch)
    }
    destination.relay = (to, request) => {
      if (request[0] === 'send' && request[3] && decodeRelayedBatch(request[3])!.messages.length > 0)
        count(to.partition, 'relay')
      return relay.call(destination, to, request)
    }
  }
}
