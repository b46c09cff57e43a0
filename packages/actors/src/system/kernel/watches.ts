import { type ActorPlace, type Address, addressKey } from './address.js'
import type { Cell, RemoteChild, Watcher } from './cell.js'
import { control, UNWATCH, UNWATCH_CHILD, WATCH, WATCH_CHILD, WATCHED, WATCHED_ENDED } from './control.js'
import type { End } from './definition.js'
import { endToSend } from './errors.js'
import type { KernelParts } from './parts.js'

interface Watch {
  readonly target: Address
  readonly onEnd: (end: End) => void
  /** The actor takes messages, also again after the end of its thread. */
  readonly onThere: (() => void) | undefined
  /** The thread whose kernel will tell of the end: the actor's own, or its parent's. Unknown until that has answered. */
  holder: number | undefined
}

const RECENT_MAX = 1_024

/**
 * Who is told of whose end. The kernel that decides about an actor's end keeps its watches. If the parent lives in
 * another thread, that is the parent's kernel. So a watch survives the death of the actor's thread when the actor
 * restarts in the next one.
 */
export class Watches {
  readonly #kernel: KernelParts
  readonly #watches = new Map<number, Watch>()
  #number: number
  /** Ends that were no plain stop, the last ones, for later watchers. */
  readonly #recent = new Map<string, End>()

  constructor(kernel: KernelParts) {
    this.#kernel = kernel
    this.#number = kernel.firstNumber()
  }

  /** Watches of this thread that have not ended. */
  get count(): number {
    return this.#watches.size
  }

  /** Calls back once, soon where the actor has ended already. Returns the number to end the watch by. */
  add(target: Address, onEnd: (end: End) => void, onThere?: () => void): number {
    const number = this.#number++
    this.#watches.set(number, { target, onEnd, onThere, holder: undefined })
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
    if (kernel.remoteChildren.has(addressKey(thread, slot, life))) this.letGoOfChild(thread, slot, life, watcher)
    else if (
      (holder !== undefined && holder !== thread) ||
      (thread !== kernel.thread && kernel.outbox.isGone(thread))
    ) {
      this.#letGoAt(holder ?? parentThread, thread, slot, life, watcher)
    } else kernel.sendControl(thread, control(UNWATCH, number, slot, life, kernel.thread, parentThread))
  }

  onWatched(number: number, holder: number, isThere: boolean): void {
    const watch = this.#watches.get(number)
    if (watch === undefined) return
    watch.holder = holder
    if (isThere) watch.onThere?.()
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
      // No kernel has taken the watch yet, and the one that was handling it may have been there.
      else if (holder === undefined) this.#send(number, target)
    }
  }

  /** To the kernel of the parent, where that is this one, else to the actor's own, else to that of the parent all the same. */
  #send(number: number, { thread, slot, life, parentThread }: Address): void {
    const kernel = this.#kernel
    const watcher = { thread: kernel.thread, watch: number }
    if (kernel.remoteChildren.has(addressKey(thread, slot, life))) this.holdOfChild(thread, slot, life, watcher)
    else if (thread !== kernel.thread && kernel.outbox.isGone(thread)) {
      this.#passOn(parentThread, thread, slot, life, watcher)
    } else kernel.sendControl(thread, control(WATCH, number, slot, life, kernel.thread, parentThread))
  }

  /** A kernel wants to be told of the end of an actor of this thread. */
  hold(slot: number, life: number, watcher: Watcher, parentThread: number): void {
    const kernel = this.#kernel
    const cell = kernel.cells.find(slot, life)
    if (cell === undefined) {
      // It may be about to come: its parent knows.
      this.#passOn(parentThread, kernel.thread, slot, life, watcher)
      return
    }
    const { extras } = cell
    // One that did not come to its restart here may be tried again.
    const parent = extras?.remoteParent?.thread ?? extras?.leftTo
    // Before it has started, its parent does not know it yet.
    if (parent !== undefined && extras!.isKnownToParent && !kernel.outbox.isGone(parent)) {
      this.#passOn(parent, kernel.thread, slot, life, watcher)
      return
    }
    cell.more.watchers ??= []
    cell.more.watchers.push(watcher)
    this.#tellHolder(watcher, kernel.thread, true)
  }

  /** An actor has started, as its parent in another thread has just been told: the watches of it are that one's now. */
  handOver({ slot, life, extras }: Cell): void {
    const watchers = extras?.watchers
    const parent = extras?.remoteParent
    if (watchers === undefined || parent === undefined) return
    extras!.watchers = undefined
    const kernel = this.#kernel
    for (const watcher of watchers) {
      this.#tellHolder(watcher, parent.thread, true)
      this.#passOn(parent.thread, kernel.thread, slot, life, watcher)
    }
  }

  /** To the kernel of the parent; where that is this one, or gone, there is nothing more to come. */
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
      this.#tell(watcher, this.endOf(thread, slot, life))
      return
    }
    child.watchers ??= []
    child.watchers.push(watcher)
    this.#tellHolder(watcher, this.#kernel.thread, !child.isLost && !child.isArriving)
  }

  /** A child is there again, in another thread. */
  tellReturn({ watchers }: RemoteChild): void {
    for (const watcher of watchers ?? []) this.#tellHolder(watcher, this.#kernel.thread, true)
  }

  #tellHolder({ thread, watch }: Watcher, holder: number, isThere: boolean): void {
    this.#kernel.sendControl(thread, control(WATCHED, watch, holder, isThere))
  }

  letGo(slot: number, life: number, watcher: Watcher, parentThread: number): void {
    const { thread, cells } = this.#kernel
    const cell = cells.find(slot, life)
    const extras = cell?.extras
    if (extras?.watchers !== undefined) extras.watchers = without(extras.watchers, watcher)
    const holder = cell === undefined ? parentThread : extras?.remoteParent?.thread
    if (holder !== undefined && holder !== thread) this.#letGoAt(holder, thread, slot, life, watcher)
  }

  #letGoAt(holder: number, thread: number, slot: number, life: number, watcher: Watcher): void {
    this.#kernel.sendControl(holder, control(UNWATCH_CHILD, watcher.watch, thread, slot, life, watcher.thread))
  }

  letGoOfChild(thread: number, slot: number, life: number, watcher: Watcher): void {
    const child = this.#kernel.remoteChildren.get(addressKey(thread, slot, life))
    if (child?.watchers !== undefined) child.watchers = without(child.watchers, watcher)
  }

  /** Tells those who watch an actor whose end this kernel decides on. */
  tellEnd(watchers: readonly Watcher[] | undefined, end: End): void {
    if (watchers === undefined) return
    for (const watcher of watchers) this.#tell(watcher, end)
  }

  /** As far as it is remembered here. */
  endOf(thread: number, slot: number, life: number): End {
    return this.#recent.get(addressKey(thread, slot, life)) ?? { reason: 'stopped' }
  }

  /** A watcher of this thread gets the error itself. */
  #tell({ thread, watch }: Watcher, end: End): void {
    if (thread === this.#kernel.thread) this.onEnded(watch, end)
    else this.#kernel.sendControl(thread, control(WATCHED_ENDED, watch, endToSend(end)))
  }

  /** An actor whose end this kernel has decided on, or been told of as that of a child. */
  remember({ thread, slot, life }: ActorPlace, end: End): void {
    if (end.reason === 'stopped') return
    this.#recent.set(addressKey(thread, slot, life), end)
    if (this.#recent.size > RECENT_MAX) this.#recent.delete(this.#recent.keys().next().value!)
  }
}

function without(watchers: readonly Watcher[], { thread, watch }: Watcher): Watcher[] {
  return watchers.filter((watcher) => watcher.thread !== thread || watcher.watch !== watch)
}
