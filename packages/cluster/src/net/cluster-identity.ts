import { nameOf } from './addresses.js'
import type { Address, Hello, LinkRefusal } from './wire/messages.js'

/** A generous limit: a cluster's id has only 16 characters. */
const ID_BYTES_MAX = 64
/** Two words: the lengths of the id and of the addresses. */
const LENGTHS_BYTES = 8
/** The maximum number of stored node addresses. `ADDRESSES_BYTES_MAX` has room for that many, even with the longest host names. */
const ADDRESSES_MAX = 16
const ADDRESSES_BYTES_MAX = 8 * 1024
/** How many addresses of other clusters are remembered for error messages. */
const OTHERS_MAX = 64

/**
 * The cluster that a client belongs to, which is that of the first greeting that it checks. Node ids and addresses cannot identify a cluster,
 * because most clusters have a node 1 on the default port.
 *
 * The id is kept in shared memory, so that it outlives the thread that owns the connections. It is written once, before a second thread
 * uses it. The nodes' latest addresses are kept there too, because the application's seed addresses may all be gone when that thread
 * restarts.
 */
export class ClusterIdentity {
  /** Pass this to the constructor to share the identity with another thread. */
  readonly memory: SharedArrayBuffer
  /** Called once, when another cluster first answers. */
  onOtherCluster: ((reason: string) => void) | undefined
  readonly #length: Int32Array
  readonly #bytes: Buffer
  readonly #addresses: Buffer
  /** For each address, the id of the other cluster that last answered there. */
  readonly #others = new Map<string, string>()

  constructor(memory: SharedArrayBuffer = new SharedArrayBuffer(LENGTHS_BYTES + ID_BYTES_MAX + ADDRESSES_BYTES_MAX)) {
    this.memory = memory
    this.#length = new Int32Array(memory, 0, 2)
    this.#bytes = Buffer.from(memory, LENGTHS_BYTES, ID_BYTES_MAX)
    this.#addresses = Buffer.from(memory, LENGTHS_BYTES + ID_BYTES_MAX)
  }

  /** Creates the identity for a client that knows its cluster before it connects. */
  static of(id: string): ClusterIdentity {
    const identity = new ClusterIdentity()
    identity.#adopt(id)
    return identity
  }

  #adopt(id: string): void {
    Atomics.store(this.#length, 0, this.#bytes.write(id))
  }

  /** Empty until the first greeting from a node arrives. */
  get id(): string {
    return this.#bytes.toString('utf8', 0, Atomics.load(this.#length, 0))
  }

  /** Empty if a thread is writing the addresses, or died while doing so. */
  get addresses(): Address[] {
    try {
      const pairs = JSON.parse(this.#addresses.toString('utf8', 0, Atomics.load(this.#length, 1))) as [string, number][]
      return pairs.map(([host, port]) => ({ host, port }))
    } catch {
      return []
    }
  }

  set addresses(addresses: readonly Address[]) {
    const text = JSON.stringify(addresses.slice(0, ADDRESSES_MAX).map(({ host, port }) => [host, port]))
    Atomics.store(this.#length, 1, 0)
    Atomics.store(this.#length, 1, this.#addresses.write(text))
  }

  /** Adopts the cluster named in the first greeting. From then on, refuses greetings from any other cluster. */
  check({ cluster }: Hello, address: Address): LinkRefusal | undefined {
    const id = typeof cluster === 'string' ? cluster.slice(0, ID_BYTES_MAX).replace(/[^\w-]/g, '?') : ''
    if (this.id === '') this.#adopt(id)
    this.#others.delete(nameOf(address))
    if (id === this.id) return undefined
    if (this.#others.size === OTHERS_MAX) this.#others.delete(this.#others.keys().next().value!)
    this.#others.set(nameOf(address), id)
    const reason = this.mismatchAt([address])!
    this.onOtherCluster?.(reason)
    this.onOtherCluster = undefined
    return { reason, isFinal: false }
  }

  /** An error message naming the other clusters that answered at these addresses, or undefined if none did. */
  mismatchAt(addresses: readonly Address[]): string | undefined {
    const names = [...new Set(addresses.map(nameOf))].filter((name) => this.#others.has(name))
    if (names.length === 0) return undefined
    const found = names.map((name) => `${name} belongs to another cluster (${this.#others.get(name)})`).join(', ')
    return `${found}, and this client uses cluster ${this.id}; give each node an address that reaches it from here with --client-advertise, or connect again to use the other cluster`
  }
}
