// Counts the connections and calls that a listener refuses, and decides which of them are logged.

import type { Machine } from '../../machine.js'

/** The labels of `walrus_refusals_total`, each with its log text. */
export const REFUSAL_REASONS = {
  full: 'the port has reached its limit of connections',
  timeout: 'it did not authenticate in time',
  oversized: 'it sent too much before it authenticated',
  handshake: 'its TLS handshake failed',
  plain: 'it does not use TLS',
  unauthenticated: 'it has no valid token or certificate',
  unavailable: 'this node could not check its credentials',
  revoked: 'its credentials are no longer valid',
  forbidden: 'it lacks a right',
} as const

export type RefusalReason = keyof typeof REFUSAL_REASONS
export type RefusalCounts = Record<RefusalReason, number>

/** The data for one log line. It never includes the token itself. */
export interface RefusalNotice {
  reason: RefusalReason
  address: string
  /** The token's name, if a token was presented. */
  name?: string | undefined
}

const NOTICE_MS = 60_000
/** The maximum number of notices per `NOTICE_MS`. Further refusals are counted but not logged. */
const NOTICES_MAX = 100

export const noRefusals = (): RefusalCounts =>
  Object.fromEntries(Object.keys(REFUSAL_REASONS).map((reason) => [reason, 0])) as RefusalCounts

export const refusalText = ({ reason, address, name }: RefusalNotice): string =>
  `refused ${name === undefined ? 'a connection' : `'${name}'`} from ${address}: ${REFUSAL_REASONS[reason]}`

export class Refusals {
  readonly counts = noRefusals()
  readonly #machine: Pick<Machine, 'nowMs'>
  readonly #onNotice: ((notice: RefusalNotice) => void) | undefined
  /** When each notice was logged, oldest first. */
  readonly #noticedMs = new Map<string, number>()

  constructor(machine: Pick<Machine, 'nowMs'>, onNotice?: (notice: RefusalNotice) => void) {
    this.#machine = machine
    this.#onNotice = onNotice
  }

  add(reason: RefusalReason, address: string, name?: string): void {
    this.counts[reason]++
    const nowMs = this.#machine.nowMs()
    for (const [key, atMs] of this.#noticedMs) {
      if (nowMs - atMs < NOTICE_MS) break
      this.#noticedMs.delete(key)
    }
    const key = `${reason} ${address} ${name}`
    if (this.#noticedMs.has(key) || this.#noticedMs.size >= NOTICES_MAX) return
    this.#noticedMs.set(key, nowMs)
    this.#onNotice?.({ reason, address, name })
  }
}
