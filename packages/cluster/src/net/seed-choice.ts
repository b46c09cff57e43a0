import { WalrusError } from '@walrus-log/core'
import { nameOf } from './addresses.js'
import type { Address } from './wire/messages.js'

/**
 * Decides which of a client's addresses leads to its cluster. A node that is alone in its cluster may have founded it on an empty disk,
 * while the real cluster is down, and records that it acknowledged would never reach that cluster. So the client uses such a node only if
 * another of its addresses leads there too, or if none can. A node whose peers have all been removed says so, and needs no such check.
 *
 * The members' addresses are no evidence, because the client may reach the nodes under other names.
 */
export class SeedChoice {
  /** The addresses that may lead to the cluster. */
  readonly #seeds: Set<string>
  /** By address: the cluster of the lone node that last answered there. */
  readonly #lone = new Map<string, string>()

  constructor(seeds: readonly Address[]) {
    this.#seeds = new Set(seeds.map(nameOf))
  }

  /** Whether to use the node that has answered at this address. `members` is the size of its cluster, or 0 if it is still starting. */
  accepts(address: Address, cluster: string, members: number): boolean {
    const name = nameOf(address)
    this.#lone.delete(name)
    if (members !== 1) return members > 1
    const isConfirmed = this.#lone.values().some((other) => other === cluster)
    this.#lone.set(name, cluster)
    return isConfirmed || this.#othersThan(name).length === 0
  }

  /** Call if an address has not answered. `isForeign`: its server is not one that the client's credentials trust. */
  failed(address: Address, isForeign: boolean): void {
    this.#lone.delete(nameOf(address))
    if (isForeign) this.#seeds.delete(nameOf(address))
  }

  /** The error of a client that gives up, if a lone node is all that it has found. */
  get refusal(): WalrusError | undefined {
    const [name] = this.#lone.keys()
    if (name === undefined) return undefined
    const message = `the node at ${name} is alone in its cluster, which ${this.#othersThan(name).join(' and ')} did not confirm, so nothing was done; start the other nodes, and check that this one has its disk. If the cluster has only one node, pass only its address`
    return new WalrusError('INVALID_ARGUMENT', message, { field: 'addresses' })
  }

  #othersThan(name: string): string[] {
    return [...this.#seeds].filter((other) => other !== name)
  }
}
