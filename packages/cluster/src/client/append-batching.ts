// Sends a client's batches to the partition leaders in order. Batches that are ready at the same time share one call per connection.

import type { ProducedBatch } from '@walrus-log/actors/internal/log/forward/protocol/destination.js'
import {
  type AnswerMessage,
  CURSOR_TOPIC,
  decodeError,
  freeOwnBytes,
  systemErrorCode,
  type Timer,
} from '@walrus-log/core'
import type { Machine } from '../machine.js'
import { PARTS_MAX } from '../net/calls/append-many.js'
import { noAnswerError, type OpenCalls } from '../net/calls/open-calls.js'
import { refusal } from '../node/api/appends.js'
import type { BatchOutcome } from '../replication/submission.js'
import type { CachedLeader, LeaderCache, PartitionRef } from './leader-cache.js'
import { isTransient, type NodeConnections, notConnectedError } from './node-connections.js'

/** Limit on the size of a call, unless a single batch is larger. Larger calls would delay the start of the leader's write. */
const CALL_BYTES_MAX = 1024 * 1024
/** The largest part that may share a call. Larger parts are sent alone, because a node copies each part of an `appendMany`. */
const SHARING_BYTES_MAX = 32 * 1024
/** After this long without progress, the client checks for a new partition leader, because the old one may hang without reporting an error. */
const OVERDUE_MS = 1000

interface Waiting extends Pick<ProducedBatch, 'onProgress'> {
  resolve: (offset: number) => void
  reject: (error: unknown) => void
}

/** Batches of one partition that are sent in the same call. */
interface Part {
  readonly queue: Queue
  batches: Uint8Array[]
  bytes: number
  readonly firsts: boolean[]
  readonly waiting: Waiting[]
  /** The node that the part was sent to. */
  node: number
  connection: OpenCalls | undefined
  progressMs: number
}

/** A partition's parts that have no result yet. Invariant: if `open` is empty, so is `held`. */
interface Queue {
  readonly key: string
  readonly partition: PartitionRef
  gathering: Part | undefined
  /** Parts in flight, oldest first. */
  readonly open: Part[]
  /** Parts held back until `open` is empty. On the partition's new route, they could otherwise overtake the parts in flight. */
  readonly held: Part[]
}

export class AppendBatcher {
  readonly #machine: Machine
  readonly #connections: NodeConnections
  readonly #leaders: LeaderCache
  readonly #queues = new Map<string, Queue>()
  /** The queues that have a part to send in the next microtask. */
  #gathering: Queue[] = []
  #overdueCheck: Timer | undefined

  constructor(machine: Machine, connections: NodeConnections, leaders: LeaderCache) {
    this.#machine = machine
    this.#connections = connections
    this.#leaders = leaders
  }

  /** Resolves to the batch's offset. The bytes are copied no later than in the next microtask. */
  add(partition: PartitionRef, { batch, isFirst, onProgress }: ProducedBatch): Promise<number> {
    const key = this.#leaders.get(partition)?.key
    if (key === undefined)
      return this.#rejectAfterLookup(partition, notConnectedError('the partition leader is not known yet'))
    let queue = this.#queues.get(key)
    if (queue === undefined) {
      queue = { key, partition, gathering: undefined, open: [], held: [] }
      this.#queues.set(key, queue)
    }
    const full = queue.gathering
    if (full === undefined && this.#gathering.push(queue) === 1) void Promise.resolve().then(this.#sendGathered)
    // Never merge cursor commits: a node authorizes a part as a whole, and commits from different lanes need different rights.
    const mayJoin = full !== undefined && partition.topic !== CURSOR_TOPIC
    const part = mayJoin && full.bytes + batch.length <= CALL_BYTES_MAX ? full : newPart(queue)
    queue.gathering = part
    if (full !== undefined && full !== part) this.#sendAlone(full)
    part.bytes += batch.length
    part.batches.push(batch)
    part.firsts.push(isFirst)
    return new Promise((resolve, reject) => part.waiting.push({ resolve, reject, onProgress }))
  }

  readonly #sendGathered = (): void => {
    const queues = this.#gathering
    this.#gathering = []
    const calls = new Map<OpenCalls, { parts: Part[]; bytes: number }>()
    for (const queue of queues) {
      const part = queue.gathering!
      queue.gathering = undefined
      const connection = this.#route(part)
      if (connection === undefined) continue
      if (part.bytes > SHARING_BYTES_MAX) {
        this.#appendAll(connection, part)
        continue
      }
      const call = calls.get(connection) ?? { parts: [], bytes: 0 }
      calls.set(connection, call)
      call.bytes += part.bytes
      if (call.parts.push(part) < PARTS_MAX && call.bytes <= CALL_BYTES_MAX - SHARING_BYTES_MAX) continue
      calls.delete(connection)
      this.#appendMany(connection, call.parts, call.bytes)
    }
    for (const [connection, { parts, bytes }] of calls) {
      if (parts.length === 1) this.#appendAll(connection, parts[0])
      else this.#appendMany(connection, parts, bytes)
    }
  }

  #sendAlone(part: Part): void {
    const connection = this.#route(part)
    if (connection !== undefined) this.#appendAll(connection, part)
  }

  /** Returns the connection on which the caller must send the part now; undefined if the part is held back or has failed. */
  #route(part: Part): OpenCalls | undefined {
    const { key, partition, open, held } = part.queue
    const { holder: leader } = this.#leaders.get(partition)!
    const connection = this.#connections.forRecords(leader, key)
    const last = open.at(-1)
    const mayOvertake = last?.node === leader && last.connection !== connection
    if (held.length > 0 || mayOvertake) {
      part.batches = [Buffer.concat(part.batches, part.bytes)]
      held.push(part)
      return undefined
    }
    open.push(part)
    if (connection === undefined) {
      this.#fail(part, notConnectedError(`there is no connection to node ${leader}`))
      return undefined
    }
    part.node = leader
    part.connection = connection
    part.progressMs = this.#machine.nowMs()
    this.#overdueCheck ??= this.#machine.after(OVERDUE_MS, this.#checkOverdue)
    return connection
  }

  #appendAll(connection: OpenCalls, part: Part): void {
    const joined = Buffer.concat(part.batches, part.bytes)
    const onProgress = (): void => this.#progressed(part)
    this.#connections.append(connection, 'appendAll', [part.queue.key, part.firsts, joined], onProgress).then(
      (outcomes) => {
        freeOwnBytes(joined)
        this.#settle(part, outcomes)
      },
      (error) => this.#fail(part, error),
    )
  }

  #appendMany(connection: OpenCalls, parts: Part[], bytes: number): void {
    const keys: string[] = []
    const firsts: boolean[][] = []
    const lengths: number[] = []
    const batches: Uint8Array[] = []
    for (const part of parts) {
      keys.push(part.queue.key)
      firsts.push(part.firsts)
      lengths.push(part.bytes)
      for (const batch of part.batches) batches.push(batch)
    }
    const joined = Buffer.concat(batches, bytes)
    const onProgress = (key?: string): void => {
      for (const part of parts) if (key === undefined || key === part.queue.key) this.#progressed(part)
    }
    const onParts = (answers: AnswerMessage[]): void => {
      for (const [kind, index, result] of answers) {
        if (kind === 'answer') this.#settle(parts[index], result as BatchOutcome[])
        else this.#fail(parts[index], decodeError(result))
      }
    }
    this.#connections
      .append(connection, 'appendMany', [keys, firsts, lengths, joined], onProgress, onParts)
      .then((answers) => {
        freeOwnBytes(joined)
        onParts(answers)
      })
      .catch((error) => {
        for (const part of parts) this.#fail(part, error)
      })
  }

  #progressed(part: Part): void {
    if (!part.queue.open.includes(part)) return
    part.progressMs = this.#machine.nowMs()
    for (const { waiting } of [part, ...part.queue.held]) for (const one of waiting) one.onProgress?.()
  }

  #settle(part: Part, outcomes: BatchOutcome[]): void {
    if (!this.#close(part)) return
    for (let index = 0; index < part.waiting.length; index++) {
      const { resolve, reject } = part.waiting[index]
      const outcome = outcomes[index]
      if (typeof outcome === 'number') resolve(outcome)
      else reject(refusal(part.queue.key, outcome))
    }
  }

  #fail(part: Part, error: unknown): void {
    if (!this.#close(part)) return
    this.#rejectAfterLookup(part.queue.partition, error).catch((reason) => {
      for (const { reject } of part.waiting) reject(reason)
    })
  }

  /** Refreshes the leader before it rejects, because the rejection triggers a resend. Rejects with `UNKNOWN_TOPIC` if the topic was deleted. */
  async #rejectAfterLookup(partition: PartitionRef, error: unknown): Promise<never> {
    if (!isTransient(error)) throw error
    // If this attempt may have stored the batch, leave any refusal to the next attempt. A refusal now would imply that nothing was stored.
    const isInDoubt = systemErrorCode(error) !== 'NOT_CONNECTED'
    throw await this.#leaders.refresh(partition).then(
      () => error,
      (other) => (isTransient(other) || (isInDoubt && systemErrorCode(other) !== 'UNKNOWN_TOPIC') ? error : other),
    )
  }

  /** Marks the part as finished. Returns false if it already has a result. */
  #close(part: Part): boolean {
    const { queue } = part
    const at = queue.open.indexOf(part)
    if (at < 0) return false
    queue.open.splice(at, 1)
    if (queue.open.length === 0 && queue.held.length > 0) for (const next of queue.held.splice(0)) this.#sendAlone(next)
    return true
  }

  readonly #checkOverdue = (): void => {
    const sinceMs = this.#machine.nowMs() - OVERDUE_MS
    for (const queue of this.#queues.values()) {
      if (queue.open.length === 0 && queue.gathering === undefined) this.#queues.delete(queue.key)
      const overdue = queue.open.filter(({ progressMs }) => progressMs <= sinceMs)
      if (overdue.length > 0)
        this.#leaders.refresh(queue.partition).then((leader) => this.#abandon(overdue, leader), ignore)
    }
    this.#overdueCheck = this.#queues.size > 0 ? this.#machine.after(OVERDUE_MS, this.#checkOverdue) : undefined
  }

  /** Fails the parts that were sent to a former leader. A lookup without a lease number may be stale, and is ignored. */
  #abandon(parts: Part[], { holder: leader, lease }: CachedLeader): void {
    for (const part of parts)
      if (lease !== undefined && part.node !== leader) this.#fail(part, noAnswerError('the partition has a new leader'))
  }
}

const ignore = (): void => {}

const newPart = (queue: Queue): Part => ({
  queue,
  batches: [],
  bytes: 0,
  firsts: [],
  waiting: [],
  node: 0,
  connection: undefined,
  progressMs: 0,
})
