import { type CursorKey, inOrder, type Share, systemErrorCode, WalrusError } from '@walrus-log/core'
import type { GetRequest, GetResult } from '../net/calls/node-calls.js'
import { nextValue, type Values } from '../replication/values.js'
import type { CoordinatorCursors } from './coordinator-cursors.js'

export { GET_GROUP } from '../security/rights.js'

/** The size limit of a reply. The entry that reaches the limit is the last one included. */
const ANSWER_BYTES = 1024 * 1024

export interface GetMemberOptions {
  key: CursorKey
  cursors: Pick<CoordinatorCursors, 'commit' | 'receiptOf'>
  /** Resolves once the member has been assigned its partition. */
  join: () => Promise<Share>
  /** Resolves to the end offset. A cached value is used if it is at least `wanted`. */
  endOf: (wanted: number) => Promise<number>
  /** The offset below which records have been trimmed. */
  trimmed: () => number
  /** Reads at least one committed value, starting at `from`. */
  read: (from: number) => Promise<Values>
}

/** A node's newest request. */
interface NodeRequest extends Pick<GetRequest, 'generation' | 'request'> {
  /** The offsets of the request's entries, once they are chosen. The range is empty if there were none. */
  range?: readonly [first: number, next: number]
  /** Set while the request is in flight. */
  answer?: Promise<GetResult> | undefined
}

/**
 * Consumes one partition's entries as a topic's `GET` group, for the clients of all nodes. It runs with the group coordinator and
 * stops with it, so its commits either take effect or fail. It commits before any client sees an entry, so delivery is at most once,
 * whichever node dies. Each commit records its request, so a node that retries a request gets the same entries, even from the next
 * coordinator.
 *
 * Invariant: `#committed` resolves once the log has the cursor at `#share.offset`. After one commit fails, all later commits fail.
 */
export class GetMember {
  readonly key: CursorKey
  readonly #options: GetMemberOptions
  readonly #inOrder = inOrder()
  /** Each node's newest request, keyed by node id. */
  readonly #requests = new Map<number, NodeRequest>()
  #share: Share | undefined
  #committed: Promise<void> = Promise.resolve()
  /** The result of the last read, which usually contains the next entries. */
  #values: Values = { first: 0, values: [] }

  constructor(options: GetMemberOptions) {
    this.key = options.key
    this.#options = options
  }

  /** Requests are served in arrival order. A failed request is not retried here, because its clients may have disconnected. */
  async take({ node, generation, request, count }: GetRequest): Promise<GetResult> {
    const { cursors, key } = this.#options
    const known: NodeRequest | undefined = this.#requests.get(node) ?? cursors.receiptOf(key, node)
    const lead = known === undefined ? 1 : generation - known.generation || request - known.request
    if (lead < 0) throw superseded()
    const current = lead === 0 ? known! : { generation, request }
    this.#requests.set(node, current)
    current.answer ??= this.#answer(node, current, count).finally(() => {
      current.answer = undefined
    })
    return current.answer
  }

  async #answer(node: number, current: NodeRequest, count: number): Promise<GetResult> {
    // The next request need not wait for the commit.
    const [values, committed] = await this.#inOrder(
      async () => [await this.#turn(node, current, count), this.#committed] as const,
    )
    await committed
    return current.range![0] === current.range![1] ? null : values
  }

  async #turn(node: number, current: NodeRequest, count: number): Promise<Uint8Array[]> {
    const { cursors, key, join, endOf } = this.#options
    const requireNewest = (): void => {
      if (this.#requests.get(node) !== current) throw superseded()
    }
    requireNewest()
    this.#share ??= await join()
    const { offset: first, generation } = this.#share
    // Re-read the range for a retried request. An operator may have discarded some of its entries in the meantime.
    if (current.range !== undefined)
      return (await this.#read(current.range[0], Math.min(current.range[1], first))).values
    const { values, next } = await this.#read(first, await endOf(this.#firstFrom(first) + count), count)
    requireNewest()
    current.range = [first, next]
    if (next === first) return values
    this.#share.offset = next
    const receipt = { node, generation: current.generation, request: current.request, first }
    this.#committed = cursors.commit({ ...key, generation, offset: next }, receipt)
    return values
  }

  #firstFrom(offset: number): number {
    return Math.max(offset, this.#options.trimmed())
  }

  /** Returns the entries starting at `from`, and the offset after them. Some offsets have no entry. */
  async #read(from: number, end: number, count = Number.POSITIVE_INFINITY) {
    const values: Uint8Array[] = []
    let next = this.#firstFrom(from)
    for (let bytes = 0; next < end && values.length < count && bytes < ANSWER_BYTES;) {
      const { first, values: read } = this.#values
      if (next < first || next >= first + read.length) {
        try {
          this.#values = await this.#options.read(next)
        } catch (error) {
          // Deliver the entries that precede the corrupt ones.
          if (values.length > 0 && systemErrorCode(error) === 'SEGMENT_CORRUPT') break
          throw error
        }
      }
      const value = this.#values.values[next - this.#values.first]
      next = value === undefined ? nextValue(this.#values, next) : next + 1
      if (value !== undefined) values.push(value)
      bytes += value?.length ?? 0
    }
    return { values, next }
  }
}

const superseded = (): WalrusError =>
  new WalrusError('ASK_TIMEOUT', 'the node has made a later request; wait for its reply')
