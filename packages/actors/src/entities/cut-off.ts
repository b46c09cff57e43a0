import { WalrusError } from '@walrus-log/core'
import { type Asker, PromiseAsker } from '../system/kernel/asks.js'
import type { KernelParts } from '../system/kernel/parts.js'

/** What has failed under a message, through no known fault of that message. It is the `field` of the error. */
export type CutOffBy = 'partition' | 'thread'

export function cutOffError(method: string, by: CutOffBy, cause: unknown): WalrusError {
  return new WalrusError(
    'ACTOR_FAILED',
    `the entity's ${by} failed before '${method}' was answered, so it may or may not have been handled; see the cause`,
    { cause, field: by },
  )
}

export function cutOffBy(error: unknown): CutOffBy | undefined {
  if (!(error instanceof WalrusError) || error.code !== 'ACTOR_FAILED') return undefined
  return error.field === 'partition' || error.field === 'thread' ? error.field : undefined
}

/** Sends a record to its entity. `isAgain`: this try has sent it before. */
type Send = (asker: Asker, isAgain: boolean) => void

/** A record is sent alone once its thread has ended under it so often. */
const THREAD_ENDS_MAX = 2
/** A record that is sent alone holds up the others for so long at most. */
const ALONE_MS_MAX = 5_000

/**
 * Sends a subscription's records again that were cut off by the failure of their partition or thread, so that this does not count as a
 * try. A record may itself be what ends the thread. So suspects are sent one at a time, and the try counts if no other record was cut off.
 * There is no pause here, because a message waits until its partition is open again.
 */
export class CutOffRetries {
  readonly #kernel: Pick<KernelParts, 'setAlarm'>
  /** Resolves when the last record that is to be sent alone has had its turn. */
  #line: Promise<void> | undefined
  /** How many sendings have ended with their thread. */
  #threadEnds = 0

  constructor(kernel: Pick<KernelParts, 'setAlarm'>) {
    this.#kernel = kernel
  }

  /** One try of a record. Unless it is cut off or has to wait, it makes no promise beside the one that is returned. */
  run(send: Send): Promise<unknown> {
    return new Promise((resolve, reject) => {
      if (this.#line !== undefined) return resolve(this.#sendUntilDone(send, 0, false))
      const onFailure = (error: unknown): void => {
        const by = cutOffBy(error)
        if (by === undefined) return reject(error)
        if (by === 'thread') this.#threadEnds++
        resolve(this.#sendUntilDone(send, by === 'thread' ? 1 : 0, true))
      }
      send(new PromiseAsker(resolve, onFailure), false)
    })
  }

  async #sendUntilDone(send: Send, threadEnds: number, isAgain: boolean): Promise<unknown> {
    // The route is still refusing the other messages that were cut off.
    await undefined
    for (; ; isAgain = true) {
      const endTurn = threadEnds >= THREAD_ENDS_MAX ? await this.#turnAlone() : undefined
      while (endTurn === undefined && this.#line !== undefined) await this.#line
      const endsBefore = this.#threadEnds
      try {
        return await new Promise((resolve, reject) => send(new PromiseAsker(resolve, reject), isAgain))
      } catch (error) {
        const by = cutOffBy(error)
        if (by === undefined) throw error
        if (by === 'partition') continue
        threadEnds++
        this.#threadEnds++
        // The others that were cut off with it are counted by then.
        await undefined
        if (endTurn !== undefined && this.#threadEnds === endsBefore + 1) throw error
      } finally {
        endTurn?.()
      }
    }
  }

  /** Resolves to the function that ends the turn. */
  async #turnAlone(): Promise<() => void> {
    const before = this.#line
    let pass!: () => void
    const own = new Promise<void>((resolve) => {
      pass = resolve
    })
    this.#line = own
    await before
    const endTurn = (): void => {
      alarm.cancel()
      if (this.#line === own) this.#line = undefined
      pass()
    }
    const alarm = this.#kernel.setAlarm(ALONE_MS_MAX, endTurn)
    return endTurn
  }
}
