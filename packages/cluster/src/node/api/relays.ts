// Runs the relays of the partitions that this node leads. See `relay/partition-relay.ts`.

import type { RelayRequest } from '@walrus-log/actors/internal/log/forward/protocol/relay.js'
import { Relays } from '../../relay/relays.js'
import type { QuorumRead } from '../membership/quorum-read.js'
import type { Part, PartDependencies } from '../part.js'
import { refusal } from './appends.js'

export interface RelayApiOptions extends PartDependencies<'catalog' | 'pools'> {
  quorumRead: QuorumRead
}

/**
 * Invariant: a relay exists only while this node holds the newest lease in its catalog, and ends with that lease. Handovers, failovers and
 * rescues all go through the metadata. So if the relay still exists once the catalog is known to be current, no other node has led since.
 */
export class RelayApi implements Part {
  readonly #options: RelayApiOptions
  readonly #relays: Relays
  #isClosed = false

  constructor(options: RelayApiOptions) {
    this.#options = options
    this.#relays = new Relays(options.machine, () => options.quorumRead.refresh())
    this.#relays.measure(options.pools)
  }

  readonly methods = {
    relay: (partition: string, request: RelayRequest) => {
      const { catalog, node, generation } = this.#options
      const lease = catalog.chains.get(partition)?.at(-1)
      if (this.#isClosed || lease?.holder !== node || lease.generation !== generation || catalog.isDeleted(partition))
        throw refusal(partition, 'not-holder')
      return this.#relays.call(partition, request)
    },
  }

  /** See `PartitionRelay.fence`. */
  fence(partition: string): void {
    this.#relays.fence(partition)
  }

  leased(partition: string): void {
    this.#relays.fence(partition)
  }

  dropDeleted(): void {
    this.#relays.fenceWhere((partition) => this.#options.catalog.isDeleted(partition))
  }

  close(): void {
    this.#isClosed = true
    this.#relays.close()
  }
}
