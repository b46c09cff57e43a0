import { type CursorKey, inOrder, type Share, systemErrorCode, WalrusError } from '@walrus-log/core'
import type { Taken, TakeRequest } from '../net/calls/node-calls.js'
import { nextValue, type Values } from '../replication/values.js'
import type { CoordinatorCursors } from './coordinator-cursors.js'

export { GET_GROUP } from '../security/rights.js'

/** An answer ends with the entry that brings it to this many bytes. */
const ANSWER_BYTES = 1024 * 1024

export interface GetMemberOptions {
  key: CursorKey
  cursors: Pick<CoordinatorCursors, 'commit' | 'receiptOf'>
  /** Resolves when the member has its partition. */
  join: () => Promise<Share>
  /** Up to where there are entries, as of now unless `wanted` are known to be there. */
  endOf: (wanted: number) => Promise<number>
  /** Records below it are forgotten. */
  trimmed: () => number
  /** Committed values, from that offset on at least one. */
  read: (from: number) => Promise<Values>
}

/** A node's newest request. */
interface Asked extends Pick<TakeRequest, 'generation' | 'request'> {
  /** Offsets of its entries, once it has any; the same twice: there was none. */
  range?: readonly [first: number, next: number]
  /** While it is under way. */
  answer?: Promise<Taken> | undefined
}

/**
 * The only member of a topic's group of `GET`, which takes entries for the clients of all nodes. It runs
 * beside the group coordinator and ends with it, so its commits either count or fail. It commits before any
 * client sees an entry, so each is delivered at most once, whichever node dies.
 * A commit says for which request it is, so a node that repeats its request gets the same entries, also from the next coordinator's member.
 *
 * Invariant: `#committed` resolves when the cursor is at `#share.offset` in the log. After a commit has failed, all further ones do.
 */
export class GetMember {
  readonly key: CursorKey
  readonly #options: GetMemberOptions
  readonly #inOrder = inOrder()
  /** By node. */
  readonly #asked = new Map<number, Asked>()
  #share: Share | undefined
  #committed: Promise<void> = Promise.resolve()
  /** What was read last: the next entries are most often among these. */
  #values: Values = { first: 0, values: [] }

  constructor(options: GetMemberOptions) {
    this.key = options.key
    this.#options = options
  }

  /** Requests have their turns as they came. One that fails is not tried again here, because its clients may have gone. */
  async take({ node, generation, request, count }: TakeRequest): Promise<Taken> {
    const { cursors, key } = this.#options
    const known: Asked | undefined = this.#asked.get(node) ?? cursors.receiptOf(key, node)
    const lead = known === undefined ? 1 : generation - known.generation || request - known.request
    if (lead < 0) throw overtaken()
    const asked = lead === 0 ? known! : { generation, request }
    this.#asked.set(node, asked)
    asked.answer ??= this.#answer(node, asked, count).finally(() => {
      asked.answer = undefined
    })
    return asked.answer
  }

  async #answer(node: number, asked: Asked, count: number): Promise<Taken> {
    // The next request need not wait for the commit.
    const [values, committed] = await this.#inOrder(
      async () => [await this.#turn(node, asked, count), this.#committed] as const,
    )
    await committed
    return asked.range![0] === asked.range![1] ? null : values
  }

  async #turn(node: number, asked: Asked, count: number): Promise<Uint8Array[]> {
    const { cursors, key, join, endOf } = this.#options
    const requireNewest = (): void => {
      if (this.#asked.get(node) !== asked) throw overtaken()
    }
    requireNewest()
    this.#share ??= await join()
    const { offset: first, generation } = this.#share
    // An operator may have given up some of its entries since.
    if (asked.range !== undefined) return (await this.#read(asked.range[0], Math.min(asked.range[1], first))).values
    const { values, next } = await this.#read(first, await endOf(this.#firstFrom(first) + count), count)
    requireNewest()
    asked.range = [first, next]
    if (next === first) return values
    this.#share.offset = next
    const receipt = { node, generation: asked.generation, request: asked.request, first }
    this.#committed = cursors.commit({ ...key, generation, offset: next }, receipt)
    return values
  }

  #firstFrom(offset: number): number {
    return Math.max(offset, this.#options.trimmed())
  }

  /** The entries from `from` on, and where they end. Some offsets have none. */
  async #read(from: number, end: number, count = Number.POSITIVE_INFINITY) {
    const values: Uint8Array[] = []
    let next = this.#firstFrom(from)
    for (let bytes = 0; next < end && values.length < count && bytes < ANSWER_BYTES; ) {
      const { first, values: read } = this.#values
      if (next < first || next >= first + read.length) {
        try {
          this.#values = await this.#options.read(next)
        } catch (error) {
          // The entries before damaged ones are still given out.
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

const overtaken = (): WalrusError =>
  new WalrusError('ASK_TIMEOUT', 'the node has made a later request; wait for the answer to that')
