import { WalrusError } from '@walrus-log/core'
import { PromiseReplyTarget, type ReplyTarget } from '../system/kernel/asks.js'
import type { KernelParts } from '../system/kernel/parts.js'

/** The component whose failure interrupted a message. The message itself may not be at fault. Reported as the error's `field`. */
export type InterruptionCause = 'partition' | 'thread'

export function interruptedError(method: string, by: InterruptionCause, cause: unknown): WalrusError {
  return new WalrusError(
    'ACTOR_FAILED',
    `the entity's ${by} failed before '${method}' was answered, so it may or may not have been handled; see the cause`,
    { cause, field: by },
  )
}

export function interruptionCauseOf(error: unknown): InterruptionCause | undefined {
  if (!(error instanceof WalrusError) || error.code !== 'ACTOR_FAILED') return undefined
  return error.field === 'partition' || error.field === 'thread' ? error.field : undefined
}

/** Sends a record to its entity. `isResend` is true if the record was already sent during this attempt. */
type Send = (replyTo: ReplyTarget, isResend: boolean) => void

/** A record is sent alone once it has been cut off by this many thread crashes. */
const THREAD_ENDS_MAX = 2
/** How long a record that is sent alone may block the other records. */
const ALONE_MS_MAX = 5_000

/**
 * Resends a subscription's records that were cut off by a partition or thread failure, without counting an attempt. A record may itself
 * crash the thread, so suspects are sent one at a time, and a crash counts as an attempt if no other record was cut off.
 * No backoff is needed, because a message waits until its partition is open again.
 */
export class InterruptionRetries {
  readonly #kernel: Pick<KernelParts, 'setAlarm'>
  /** Resolves when all records that are waiting to be sent alone have finished. */
  #aloneQueue: Promise<void> | undefined
  /** The number of sends that were cut off by a thread crash. */
  #threadEnds = 0

  constructor(kernel: Pick<KernelParts, 'setAlarm'>) {
    this.#kernel = kernel
  }

  /** Runs one attempt. Allocates only the returned promise, unless the record is cut off or has to wait. */
  run(send: Send): Promise<unknown> {
    return new Promise((resolve, reject) => {
      if (this.#aloneQueue !== undefined) return resolve(this.#sendUntilDone(send, 0, false))
      const onFailure = (error: unknown): void => {
        const by = interruptionCauseOf(error)
        if (by === undefined) return reject(error)
        if (by === 'thread') this.#threadEnds++
        resolve(this.#sendUntilDone(send, by === 'thread' ? 1 : 0, true))
      }
      send(new PromiseReplyTarget(resolve, onFailure), false)
    })
  }

  async #sendUntilDone(send: Send, threadEnds: number, isResend: boolean): Promise<unknown> {
    // Let the route finish refusing the other messages that were cut off.
    await undefined
    for (; ; isResend = true) {
      const release = threadEnds >= THREAD_ENDS_MAX ? await this.#acquireAlone() : undefined
      while (release === undefined && this.#aloneQueue !== undefined) await this.#aloneQueue
      const endsBefore = this.#threadEnds
      try {
        return await new Promise((resolve, reject) => send(new PromiseReplyTarget(resolve, reject), isResend))
      } catch (error) {
        const by = interruptionCauseOf(error)
        if (by === undefined) throw error
        if (by === 'partition') continue
        threadEnds++
        this.#threadEnds++
        // Let the other records that were cut off by the same crash be counted first.
        await undefined
        if (release !== undefined && this.#threadEnds === endsBefore + 1) throw error
      } finally {
        release?.()
      }
    }
  }

  /** Waits for exclusive access, and resolves to the function that releases it. */
  async #acquireAlone(): Promise<() => void> {
    const before = this.#aloneQueue
    const { promise: own, resolve: pass } = Promise.withResolvers<void>()
    this.#aloneQueue = own
    await before
    const release = (): void => {
      alarm.cancel()
      if (this.#aloneQueue === own) this.#aloneQueue = undefined
      pass()
    }
    const alarm = this.#kernel.setAlarm(ALONE_MS_MAX, release)
    return release
  }
}
