import { type ActorId, type Address, addressKey } from './address.js'
import type { Cell, RemoteChild, Watcher } from './cell.js'
import { control, UNWATCH, UNWATCH_CHILD, WATCH, WATCH_CHILD, WATCHED, WATCHED_ENDED } from './control.js'
import type { End } from './definition.js'
import { endToSend } from './errors.js'
import type { KernelParts } from './parts.js'

interface Watch {
  readonly target: Address
  readonly onEnd: (end: End) => void
  /** Called when the actor accepts messages, and again after its thread has been replaced. */
  readonly onAvailable: (() => void) | undefined
  /** The thread whose kernel will report the end: the actor's or its parent's. Undefined until that kernel has answered. */
  holder: number | undefined
}

const RECENT_MAX = 1_024

/**
 * Notifies watchers when actors end. An actor's watches are held by the kernel that decides its end, which is the parent's kernel if the
 * parent is in another thread. A watch therefore survives the death of the actor's thread if the actor restarts in a new one.
 */
export class Watches {
  readonly #kernel: KernelParts
  readonly #watches = new Map<number, Watch>()
  #number: number
  /** How actors ended recently, except for plain stops. Kept for watchers that arrive late. */
  readonly #recent = new Map<string, End>()

  constructor(kernel: KernelParts) {
    this.#kernel = kernel
    this.#number = kernel.firstNumber()
  }

  /** The number of this thread's active watches. */
  get count(): number {
    return this.#watches.size
  }

  /** Calls `onEnd` once, promptly if the actor has already ended. Returns the number to pass to `remove`. */
  add(target: Address, onEnd: (end: End) => void, onAvailable?: () => void): number {
    const number = this.#number++
    this.#watches.set(number, { target, onEnd, onAvailable, holder: undefined })
    this.#send(number, target)
    return number
  }

  remove(number: number): void {
    const watch = this.#watches.get(number)
    if (watch === undefined) return
    this.#watches.delete(number)
    const { holder, target } = watch
    const { slot, life, thread, parentThread } = target
    const kernel = this.#kernel
    const watcher = { thread: kernel.thread, watch: number }
    if (kernel.remoteChildren.has(addressKey(thread, slot, life))) this.releaseOfChild(thread, slot, life, watcher)
    else if (
      (holder !== undefined && holder !== thread) ||
      (thread !== kernel.thread && kernel.outbox.isGone(thread))
    ) {
      this.#releaseAt(holder ?? parentThread, thread, slot, life, watcher)
    } else kernel.sendControl(thread, control(UNWATCH, number, slot, life, kernel.thread, parentThread))
  }

  onWatched(number: number, holder: number, isAvailable: boolean): void {
    const watch = this.#watches.get(number)
    if (watch === undefined) return
    watch.holder = holder
    if (isAvailable) watch.onAvailable?.()
  }

  onEnded(number: number, end: End): void {
    const watch = this.#watches.get(number)
    if (watch === undefined) return
    this.#watches.delete(number)
    watch.onEnd(end)
  }

  onThreadEnded(thread: number, end: End): void {
    for (const [number, watch] of [...this.#watches]) {
      const { holder, target } = watch
      if (holder === thread) this.onEnded(number, target.thread === thread ? end : { reason: 'killed' })
      // No kernel has confirmed the watch, and the request may have been lost with that thread.
      else if (holder === undefined) this.#send(number, target)
    }
  }

  /** Holds the watch here if the parent is local. Otherwise sends it to the actor's kernel, or to the parent's if the actor's thread is gone. */
  #send(number: number, { thread, slot, life, parentThread }: Address): void {
    const kernel = this.#kernel
    const watcher = { thread: kernel.thread, watch: number }
    if (kernel.remoteChildren.has(addressKey(thread, slot, life))) this.holdOfChild(thread, slot, life, watcher)
    else if (thread !== kernel.thread && kernel.outbox.isGone(thread)) {
      this.#passOn(parentThread, thread, slot, life, watcher)
    } else kernel.sendControl(thread, control(WATCH, number, slot, life, kernel.thread, parentThread))
  }

  /** Handles a request to watch an actor of this thread. */
  hold(slot: number, life: number, watcher: Watcher, parentThread: number): void {
    const kernel = this.#kernel
    const cell = kernel.cells.find(slot, life)
    if (cell === undefined) {
      // The actor may be about to restart here, which only its parent knows.
      this.#passOn(parentThread, kernel.thread, slot, life, watcher)
      return
    }
    const { extras } = cell
    // If the actor's restart here did not complete, its parent may try again.
    const parent = extras?.remoteParent?.thread ?? extras?.leftTo
    // The parent does not know the actor until it has started.
    if (parent !== undefined && extras!.isKnownToParent && !kernel.outbox.isGone(parent)) {
      this.#passOn(parent, kernel.thread, slot, life, watcher)
      return
    }
    cell.more.watchers ??= []
    cell.more.watchers.push(watcher)
    this.#confirm(watcher, kernel.thread, true)
  }

  /** Transfers an actor's watches to its remote parent, which has just been told that the actor started. */
  handOver({ slot, life, extras }: Cell): void {
    const watchers = extras?.watchers
    const parent = extras?.remoteParent
    if (watchers === undefined || parent === undefined) return
    extras!.watchers = undefined
    const kernel = this.#kernel
    for (const watcher of watchers) {
      this.#confirm(watcher, parent.thread, true)
      this.#passOn(parent.thread, kernel.thread, slot, life, watcher)
    }
  }

  /** Passes the watch to the parent's kernel. If that is this kernel, or is gone, the watch is handled here. */
  #passOn(parentThread: number, thread: number, slot: number, life: number, watcher: Watcher): void {
    const kernel = this.#kernel
    if (parentThread === kernel.thread || kernel.outbox.isGone(parentThread)) {
      this.holdOfChild(thread, slot, life, watcher)
    } else {
      kernel.sendControl(parentThread, control(WATCH_CHILD, watcher.watch, thread, slot, life, watcher.thread))
    }
  }

  holdOfChild(thread: number, slot: number, life: number, watcher: Watcher): void {
    const child = this.#kernel.remoteChildren.get(addressKey(thread, slot, life))
    if (child === undefined) {
      this.#notify(watcher, this.endOf(thread, slot, life))
      return
    }
    child.watchers ??= []
    child.watchers.push(watcher)
    this.#confirm(watcher, this.#kernel.thread, !child.isLost && !child.isArriving)
  }

  /** Notifies watchers that a child has restarted in a new thread. */
  notifyRestarted({ watchers }: RemoteChild): void {
    for (const watcher of watchers ?? []) this.#confirm(watcher, this.#kernel.thread, true)
  }

  #confirm({ thread, watch }: Watcher, holder: number, isAvailable: boolean): void {
    this.#kernel.sendControl(thread, control(WATCHED, watch, holder, isAvailable))
  }

  release(slot: number, life: number, watcher: Watcher, parentThread: number): void {
    const { thread, cells } = this.#kernel
    const cell = cells.find(slot, life)
    const extras = cell?.extras
    if (extras?.watchers !== undefined) extras.watchers = without(extras.watchers, watcher)
    const holder = cell === undefined ? parentThread : extras?.remoteParent?.thread
    if (holder !== undefined && holder !== thread) this.#releaseAt(holder, thread, slot, life, watcher)
  }

  #releaseAt(holder: number, thread: number, slot: number, life: number, watcher: Watcher): void {
    this.#kernel.sendControl(holder, control(UNWATCH_CHILD, watcher.watch, thread, slot, life, watcher.thread))
  }

  releaseOfChild(thread: number, slot: number, life: number, watcher: Watcher): void {
    const child = this.#kernel.remoteChildren.get(addressKey(thread, slot, life))
    if (child?.watchers !== undefined) child.watchers = without(child.watchers, watcher)
  }

  /** Notifies the watchers of an actor whose end this kernel decides. */
  notifyEnd(watchers: readonly Watcher[] | undefined, end: End): void {
    if (watchers === undefined) return
    for (const watcher of watchers) this.#notify(watcher, end)
  }

  /** Returns how the actor ended. Assumes a plain stop if this kernel has no record of it. */
  endOf(thread: number, slot: number, life: number): End {
    return this.#recent.get(addressKey(thread, slot, life)) ?? { reason: 'stopped' }
  }

  /** A local watcher gets the original error instead of a copy. */
  #notify({ thread, watch }: Watcher, end: End): void {
    if (thread === this.#kernel.thread) this.onEnded(watch, end)
    else this.#kernel.sendControl(thread, control(WATCHED_ENDED, watch, endToSend(end)))
  }

  /** Records the end of a local actor or a remote child. */
  remember({ thread, slot, life }: ActorId, end: End): void {
    if (end.reason === 'stopped') return
    this.#recent.set(addressKey(thread, slot, life), end)
    if (this.#recent.size > RECENT_MAX) this.#recent.delete(this.#recent.keys().next().value!)
  }
}

function without(watchers: readonly Watcher[], { thread, watch }: Watcher): Watcher[] {
  return watchers.filter((watcher) => watcher.thread !== thread || watcher.watch !== watch)
}
