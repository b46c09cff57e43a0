import { storeFencedError } from '@walrus-log/actors/internal/log/common/errors.js'
import type { OwnerState, SentEvent } from '@walrus-log/actors/internal/log/forward/protocol/sharing.js'
import { systemErrorCode, WalrusError } from '@walrus-log/core'
import { NO_TIMEOUT, type OwnerClient } from './owner-client.js'
import type { SharedMachine } from './shared-machine.js'

/** How long a closing process waits for an owner that does not run. The lease then expires by itself. */
const DEPART_MS = 2000

const notStored = (cause: Error): WalrusError =>
  new WalrusError(
    'STORE_UNAVAILABLE',
    `the object store may lack the last changes; keep the log's directory, from which another process or the next open uploads them (${cause.message})`,
    { cause },
  )

/**
 * One process's part in the mirror, which belongs to the host and outlives each owner. The process declares that it has the log open, so that
 * the next owner continues the mirror and only the last one releases the lease. It waits for the store as a plain log's host does.
 */
export class HostMirror {
  onEvent: (event: SentEvent) => void = () => {}
  readonly #client: OwnerClient
  readonly #machine: SharedMachine
  readonly #wasMirrored: Int32Array
  /** Each gives a timeout to a call that waits without one. Undefined once the log is closing. */
  #unlimited: Set<() => void> | undefined = new Set()
  #term: string | undefined
  /** The term that has reported `store-failed`, until `store-recovered`. */
  #failedTerm: string | undefined
  #hasLeft = false

  /** See `SharedLogData.wasMirrored`. */
  constructor(client: OwnerClient, machine: SharedMachine, wasMirrored: Int32Array = new Int32Array(1)) {
    this.#client = client
    this.#machine = machine
    this.#wasMirrored = wasMirrored
    if (wasMirrored[0] === 0) return
    // This thread replaces one that has died, and must not open the store as a newcomer would.
    client.election.mirroring = 'mirrored'
    client.hasChanged = true
    machine.declare('mirrored')
  }

  takeState({ term, storeUrl, isFenced }: OwnerState): void {
    const { election } = this.#client
    election.isFenced ||= isFenced
    if (election.mirroring !== 'mirrored') election.mirroring = storeUrl === undefined ? 'unmirrored' : 'mirrored'
    this.#wasMirrored[0] = Number(election.mirroring === 'mirrored')
    // A fenced host has lost the log, so a process that opens it again may restore it.
    this.#machine.declare(election.isFenced || this.#hasLeft ? undefined : election.mirroring)
    if (term === this.#term) return
    this.#term = term
    if (this.#failedTerm !== undefined) this.#awaitRecovery()
  }

  takeEvents(events: readonly SentEvent[]): void {
    for (const { type } of events) {
      if (type === 'store-failed') this.#failedTerm = this.#term
      else if (type === 'store-recovered') this.#failedTerm = undefined
    }
  }

  /** An owner reports the end of its own failures only. */
  #awaitRecovery(): void {
    const term = this.#term
    const onStored = (): void => {
      if (this.#term !== term || this.#failedTerm === undefined || this.#failedTerm === term) return
      this.#failedTerm = undefined
      this.onEvent({ type: 'store-recovered' })
    }
    this.#client.link?.calls.ask(undefined, 'stored', true, null).then(onStored, () => {})
  }

  stored(waitsForever: boolean, changedTopic?: string): Promise<void> {
    const unlimited = this.#unlimited
    if (!waitsForever || unlimited === undefined) return this.#ask(false, changedTopic)
    return new Promise((resolve, reject) => {
      const limit = (): void => void this.#ask(false, changedTopic).then(resolve, reject)
      unlimited.add(limit)
      this.#ask(true, changedTopic)
        .then(resolve, reject)
        .finally(() => unlimited.delete(limit))
    })
  }

  async #ask(waitsForever: boolean, changedTopic: string | undefined): Promise<void> {
    const requireUnfenced = (): void => {
      if (this.#client.election.isFenced) throw storeFencedError()
    }
    const options = waitsForever ? NO_TIMEOUT : { what: 'waiting for the object store' }
    requireUnfenced()
    await this.#client.repeat(
      options,
      ({ calls }) => calls.ask(undefined, 'stored', waitsForever, changedTopic ?? null),
      requireUnfenced,
    )
  }

  async changesStored(): Promise<void> {
    const { election, hasChanged } = this.#client
    if (election.mirroring === 'mirrored' && (hasChanged || election.link?.isOwn)) await this.stored(false)
  }

  beginClosing(): void {
    for (const limit of this.#unlimited ?? []) limit()
    this.#unlimited = undefined
  }

  /** Call it before the client closes. The owner still serves the other processes meanwhile. Rejects if changes may not be in the bucket. */
  async leave(): Promise<void> {
    try {
      await this.changesStored()
    } catch (error) {
      // After a timeout the declaration stays, so that a closing owner does not wait again in order to release the lease.
      if (['STORE_UNAVAILABLE', 'NO_QUORUM'].includes(systemErrorCode(error))) throw notStored(error as Error)
      await this.#depart()
      throw error
    }
    await this.#depart()
  }

  /** An owner that is closing does not answer. So if the last processes close at once, one of them takes over and releases the lease. */
  async #depart(): Promise<void> {
    const { election } = this.#client
    if (election.mirroring !== 'mirrored') return
    this.#hasLeft = true
    this.#machine.declare(undefined)
    // There may be no other process left to release the lease.
    election.stopDeferring()
    const abort = (): void => {
      if (election.failure !== undefined) throw election.failure
    }
    await this.#client
      .repeat({ what: 'closing the log', timeoutMs: DEPART_MS }, ({ calls }) => calls.ask(undefined, 'depart'), abort)
      .catch(() => {})
  }
}
