import { whenAborted } from '@walrus-log/core'
import type { Alarm } from '../../runtime/timer-queue.js'
import { type Address, addressKey } from './address.js'
import { checkNames, checkSignal } from './checks.js'
import { control, END_CHILD, KILL_ACTOR, STOP_ACTOR } from './control.js'
import type { End, WatchOptions } from './definition.js'
import type { KernelParts } from './parts.js'
import { type ActorRef, checkRef } from './ref.js'

/** How long an actor in another thread has to end, once killed, before its thread is asked for. */
const KILL_GRACE_MS = 2_000

/** Ends an actor on request, in whichever thread it runs, and notifies the callers that wait for it. */
export class Endings {
  readonly #kernel: KernelParts

  constructor(kernel: KernelParts) {
    this.#kernel = kernel
  }

  /** Behind its mailbox. Resolves when it has ended. */
  stop(ref: ActorRef<object>): Promise<End> {
    checkRef('stop', ref)
    const ended = this.watch(ref)
    this.#end(ref.address, false)
    return ended
  }

  /** Now, without its mailbox. Resolves when it has ended. */
  kill(ref: ActorRef<object>): Promise<End> {
    checkRef('kill', ref)
    const { thread, parentThread } = ref.address
    let alarm: Alarm | undefined
    let isOver = false
    const ended = new Promise<End>((resolve) => {
      this.#kernel.watches.add(ref.address, (end) => {
        isOver = true
        alarm?.cancel()
        resolve(end)
      })
    })
    if (isOver) return ended
    // One that lives where its parent does has no thread of its own: that one's would go with it.
    if (thread !== this.#kernel.thread && thread !== parentThread) {
      // Its parent knows whether the thread is still its own: the number of one that has ended may be another's.
      alarm = this.#kernel.setAlarm(KILL_GRACE_MS, () => this.endAtParent(ref.address, true, true))
    }
    this.#end(ref.address, true)
    return ended
  }

  /** Resolves when the actor has ended, at once where it has already. An aborted wait rejects with the signal's reason. */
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
      let letGo: (() => void) | undefined
      let isOver = false
      const watch = this.#kernel.watches.add(ref.address, (end) => {
        isOver = true
        letGo?.()
        resolve(end)
      })
      if (signal === undefined || isOver) return
      letGo = whenAborted(signal, () => {
        this.#kernel.watches.remove(watch)
        reject(signal.reason)
      })
    })
  }

  /** A request to end an actor that is not in its thread: its thread is being replaced, or it has ended. */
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
