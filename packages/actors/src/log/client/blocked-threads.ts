import { BLOCKED_MS_MIN, type Blockage } from '@walrus-log/core'
import { ring } from '../../runtime/lanes/doorbell.js'
import {
  CLIENT_DOORBELL_AT,
  CLIENT_PING_AT,
  clientAt,
  FORWARDED_TO_CLUSTER,
  HEADER_FORWARDED_AT,
  HOST_CLIENT,
} from '../../runtime/memory/layout.js'
import type { Machine } from '../common/machine.js'

/** The most that the time between two looks counts. After a longer gap, the whole process may have been paused, and the client with it. */
const GAP_MS_MAX = 1.5 * BLOCKED_MS_MIN

/** Detects the clients of a log whose event loops do not turn. A log has one instance, in the thread that keeps their consumers in their groups. */
export class BlockedThreads {
  readonly #words: Int32Array
  readonly #machine: Pick<Machine, 'nowMs'>
  /** By client: when it was last looked at, and for how long its ping had waited by then. */
  readonly #looks = new Map<number, { atMs: number; waitedMs: number }>()

  constructor(words: Int32Array, machine: Pick<Machine, 'nowMs'>) {
    this.#words = words
    this.#machine = machine
  }

  /** For a member of a remote group. Its assignments pass through the host's thread, and in a cluster so do its reads. */
  blockageOf(client: number): Blockage {
    const [ownMs, hostMs] = [this.blockedMs(client), this.blockedMs(HOST_CLIENT)]
    const blockedMs = this.#words[HEADER_FORWARDED_AT] === FORWARDED_TO_CLUSTER ? Math.max(ownMs, hostMs) : ownMs
    return blockedMs > 0 ? { blockedMs } : hostMs > 0 ? { isCutOff: true } : {}
  }

  /** Returns for at least how long the client has been blocked, or 0. Pings it unless a ping is waiting, so call this regularly. */
  blockedMs(client: number): number {
    const nowMs = this.#machine.nowMs()
    const isWaiting = Atomics.exchange(this.#words, clientAt(client) + CLIENT_PING_AT, 1) === 1
    const last = isWaiting ? this.#looks.get(client) : undefined
    const waitedMs = last === undefined ? 0 : last.waitedMs + Math.min(nowMs - last.atMs, GAP_MS_MAX)
    this.#looks.set(client, { atMs: nowMs, waitedMs })
    ring(this.#words, clientAt(client) + CLIENT_DOORBELL_AT)
    return Math.round(waitedMs) < BLOCKED_MS_MIN ? 0 : Math.round(waitedMs)
  }
}
