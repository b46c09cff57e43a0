import { whenAborted } from '@walrus-log/core'
import type { Alarm } from '../../runtime/timer-queue.js'
import { type Address, addressKey } from './address.js'
import { checkNames, checkSignal } from './checks.js'
import { control, END_CHILD, KILL_ACTOR, STOP_ACTOR } from './control.js'
import type { End, WatchOptions } from './definition.js'
import type { KernelParts } from './parts.js'
import { type ActorRef, checkRef } from './ref.js'

/** How long a killed actor in another thread has to end before its thread is terminated. */
export const KILL_GRACE_MS = 2_000

/** Ends an actor on request, in whichever thread it runs, and notifies the callers that wait for it. */
export class Endings {
  readonly #kernel: KernelParts

  constructor(kernel: KernelParts) {
    this.#kernel = kernel
  }

  /** Stops the actor after its queued messages. Resolves when it has ended. */
  stop(ref: ActorRef<object>): Promise<End> {
    checkRef('stop', ref)
    const ended = this.watch(ref)
    this.#end(ref.address, false)
    return ended
  }

  /** Ends the actor immediately, discarding its mailbox. Resolves when it has ended. */
  kill(ref: ActorRef<object>): Promise<End> {
    checkRef('kill', ref)
    const { thread, parentThread } = ref.address
    let alarm: Alarm | undefined
    let hasEnded = false
    const ended = new Promise<End>((resolve) => {
      this.#kernel.watches.add(ref.address, (end) => {
        hasEnded = true
        alarm?.cancel()
        resolve(end)
      })
    })
    if (hasEnded) return ended
    // An actor in its parent's thread cannot be forced to end, because terminating the thread would end the parent too.
    if (thread !== this.#kernel.thread && thread !== parentThread) {
      // Only the parent knows whether the thread still belongs to this actor, since thread numbers are reused.
      alarm = this.#kernel.setAlarm(KILL_GRACE_MS, () => this.endAtParent(ref.address, true, true))
    }
    this.#end(ref.address, true)
    return ended
  }

  /** Resolves when the actor has ended, or immediately if it already has. Rejects with the signal's reason if aborted. */
  watch(ref: ActorRef<object>, options: WatchOptions = {}): Promise<End> {
    checkRef('watch', ref)
    checkNames('watch', options, ['signal'])
    const { signal } = options
    checkSignal('watch', signal)
    return new Promise((resolve, reject) => {
      if (signal?.aborted) {
        reject(signal.reason)
        return
      }
      let removeListener: (() => void) | undefined
      let hasEnded = false
      const watch = this.#kernel.watches.add(ref.address, (end) => {
        hasEnded = true
        removeListener?.()
        resolve(end)
      })
      if (signal === undefined || hasEnded) return
      removeListener = whenAborted(signal, () => {
        this.#kernel.watches.remove(watch)
        reject(signal.reason)
      })
    })
  }

  /** Asks the parent's kernel to end an actor that is unreachable, because its thread is blocked, has ended or is being replaced. */
  endAtParent(
    { thread, slot, life, parentThread }: Omit<Address, 'mailboxBytes'>,
    isNow: boolean,
    isBlocked = false,
  ): void {
    this.#kernel.sendControl(parentThread, control(END_CHILD, thread, slot, life, isNow, isBlocked))
  }

  #end(address: Address, isNow: boolean): void {
    const { thread, slot, life, parentThread } = address
    const child = this.#kernel.remoteChildren.get(addressKey(thread, slot, life))
    if (child !== undefined) this.#kernel.supervisor.endAsAsked(child, isNow)
    else if (thread !== this.#kernel.thread && this.#kernel.outbox.isGone(thread)) this.endAtParent(address, isNow)
    else this.#kernel.sendControl(thread, control(isNow ? KILL_ACTOR : STOP_ACTOR, slot, life, undefined, parentThread))
  }
}
