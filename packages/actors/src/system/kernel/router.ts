import { shown, WalrusError } from '@walrus-log/core'
import type { Cell, MessageRouter } from './cell.js'
import { checkCount, checkNames } from './checks.js'
import { IncarnationContext } from './context.js'
import type { ActorContext } from './context-types.js'
import { defineActor } from './define-actor.js'
import type { ActorDefinition, SpawnOptions } from './definition.js'
import type { Envelope } from './envelope.js'
import type { KernelParts } from './parts.js'
import { type ActorRef, checkRef, type Ref } from './ref.js'

/** Options of `defineRouter`. */
export interface RouterOptions {
  /**
   * How a routee is chosen. `'round-robin'`: each in turn, skipping full ones. `'least-loaded'`: the one with the fewest asks
   * and waiting bytes from this router. By key: the same routee for the same key until that routee ends, even if it moves to
   * another thread.
   */
  by: 'round-robin' | 'least-loaded' | ByKey
}

interface ByKey {
  /** Returns the key of a message. */
  key(method: string, args: readonly unknown[]): string | number
}

/** The arguments of a router: existing actors, or a pool that it spawns. */
export interface RouterArgs<P extends object> {
  /** Existing actors, in any thread. One that ends receives no more messages. */
  routees?: readonly ActorRef<P>[] | undefined
  /** Actors that the router spawns as its children, and that end with it. If one cannot start, the router ends as failed. */
  pool?: RouterPool | undefined
}

interface RouterPool {
  /** The URL of their module, or their definition. */
  // biome-ignore lint/suspicious/noExplicitAny: whatever arguments they take are in the options
  of: string | ActorDefinition<any, any>
  /** The number of actors. */
  size: number
  /** The spawn options of each. */
  options?: SpawnOptions<unknown> | undefined
}

/**
 * Defines an actor that forwards each message to one of several routees, which answers the sender. Use it like one of the
 * routees, from any thread. If the chosen routee is full, or is restarting in another thread, its messages wait at the router,
 * up to the limit of the router's own mailbox.
 */
export function defineRouter<P extends object>(options: RouterOptions): ActorDefinition<P, RouterArgs<P>> {
  const { by } = options ?? {}
  if (by !== 'round-robin' && by !== 'least-loaded' && typeof by?.key !== 'function') {
    throw new WalrusError(
      'INVALID_ARGUMENT',
      `a router's by: expected 'round-robin', 'least-loaded' or { key }, got ${shown(by)}`,
      { field: 'by' },
    )
  }
  const setUp = (context: ActorContext<object, RouterArgs<P>>) => {
    const { spawn, watch, unstashAll, fail } = context
    let args: ReturnType<typeof checkArgs<P>>
    try {
      args = checkArgs(context.args)
    } catch (error) {
      // No restart would mend what it was given.
      fail(error as Error, 'stop')
      return {}
    }
    const { routees, pool } = args
    const router = IncarnationContext.routeBy(context, (kernel) => new Router(kernel, by, unstashAll))
    const add = (ref: ActorRef<object>) => {
      router.add(ref as unknown as Ref)
      watch(ref)
    }
    for (const ref of routees) add(ref as ActorRef<object>)
    return {
      async onStart() {
        if (pool === undefined) return
        try {
          const all = Array.from({ length: pool.size }, () => (spawn as unknown as PoolSpawn)(pool.of, pool.options))
          for (const ref of await Promise.all(all)) add(ref)
        } catch (error) {
          // As a spawn whose actor cannot start is over: else who asks would wait for restart after restart.
          fail(error as Error, 'stop')
        }
      },
      onEnded: (ref: ActorRef<object>) => router.remove(ref as unknown as Ref),
    }
  }
  return defineActor<object, RouterArgs<P>>(setUp) as unknown as ActorDefinition<P, RouterArgs<P>>
}

function checkArgs<P extends object>(
  args: RouterArgs<P> | undefined,
): Required<Pick<RouterArgs<P>, 'routees'>> & RouterArgs<P> {
  if (args === undefined) return { routees: [] }
  checkNames('a router', args, ['routees', 'pool'])
  const { routees = [], pool } = args
  if (!Array.isArray(routees)) checkRef('a router', routees)
  for (const ref of routees) checkRef('a router', ref)
  if (pool !== undefined) {
    checkNames("a router's pool", pool, ['of', 'size', 'options'])
    checkCount("a router's pool", 'size', pool.size)
  }
  return { routees, pool }
}

type PoolSpawn = (of: unknown, options: SpawnOptions<unknown> | undefined) => Promise<ActorRef<object>>

/** About the bytes of a small message. */
const MESSAGE_BYTES = 64

/** A place for a routee, which stays empty after its end, so that the keys of the others stay with them. */
interface Place {
  ref: Ref | undefined
  /** Its thread has ended, and it is not known to be there again, nor to have ended too. */
  isAway: boolean
  /** Asks by way of this router that are not answered. */
  asks: number
  /** It is known to be full, and says when it is not. */
  isAwaited: boolean
}

/** Messages for a routee that is away are kept in the router's stash, so that those of others go past them. */
export class Router implements MessageRouter {
  readonly #kernel: KernelParts
  readonly #by: RouterOptions['by']
  /** Puts what was kept back before all that waits. */
  readonly #lookAgain: () => void
  readonly #places: Place[] = []
  #next = 0
  /** While all are full: gives the router its next turn. */
  #wake: (() => void) | undefined

  constructor(kernel: KernelParts, by: RouterOptions['by'], lookAgain: () => void) {
    this.#kernel = kernel
    this.#by = by
    this.#lookAgain = lookAgain
  }

  add(ref: Ref): void {
    const empty = this.#places.find((place) => place.ref === undefined)
    if (empty === undefined) this.#places.push({ ref, isAway: false, asks: 0, isAwaited: false })
    else Object.assign(empty, { ref, isAway: false, isAwaited: false })
  }

  remove(ref: Ref): void {
    for (const place of this.#places) if (place.ref?.equals(ref)) place.ref = undefined
    this.#lookAgain()
  }

  onThere(ref: ActorRef<object>): void {
    for (const place of this.#places) if (place.ref?.equals(ref)) place.isAway = false
    this.#lookAgain()
    this.#wake?.()
  }

  onThreadEnded(thread: number): void {
    for (const place of this.#places) if (place.ref?.address.thread === thread) place.isAway = true
  }

  route(cell: Cell, envelope: Envelope): boolean {
    const first = this.#choose(envelope)
    if (first === -1) {
      cell.take()
      this.#kernel.deadLetters.bury('no-routee', envelope, cell)
      return true
    }
    if (this.#isAway(this.#places[first])) {
      cell.take()
      cell.more.stash ??= []
      // Not begun with: its sender's room for more shrinks by what is kept.
      cell.more.stash.push(envelope)
      return true
    }
    // Any other one will do, but for a key.
    const tries = typeof this.#by === 'object' ? 1 : this.#places.length
    for (let at = first, left = tries; left > 0; left--, at = (at + 1) % this.#places.length) {
      const place = this.#places[at]
      if (place.ref === undefined || this.#isAway(place) || !this.#send(place, envelope)) continue
      this.#next = at + 1
      cell.take()
      cell.handled++
      this.#kernel.post.begin(cell, envelope)
      return true
    }
    this.#waitForRoom(cell, typeof this.#by === 'object' ? [this.#places[first]] : this.#places)
    return false
  }

  /** The first of them that takes messages again gives the router its next turn: another one may never do. */
  #waitForRoom(cell: Cell, places: readonly Place[]): void {
    const { generation } = cell
    cell.isBusy = true
    this.#kernel.services.keepAlive(true)
    this.#wake = () => {
      this.#wake = undefined
      this.#kernel.services.keepAlive(false)
      if (cell.generation !== generation) return
      cell.isBusy = false
      this.#kernel.schedule(cell)
    }
    for (const place of places) {
      const { ref } = place
      if (ref === undefined || place.isAwaited || this.#isAway(place)) continue
      place.isAwaited = true
      this.#kernel.post.whenReady(ref, () => {
        if (place.ref === ref) place.isAwaited = false
        this.#wake?.()
      })
    }
  }

  #send(place: Place, envelope: Envelope): boolean {
    if (this.#by !== 'least-loaded' || envelope.ask === 0) return this.#kernel.post.pass(envelope, place.ref!)
    const isTaken = this.#kernel.post.pass(envelope, place.ref!, () => place.asks--)
    if (isTaken) place.asks++
    return isTaken
  }

  /** Index of the place; -1 where there is no routee. */
  #choose(envelope: Envelope): number {
    const count = this.#places.length
    if (count === 0) return -1
    if (typeof this.#by === 'object') return this.#livingFrom(this.#slotOfKey(envelope))
    if (this.#by === 'round-robin') return this.#usableFrom(this.#next % count)
    let best = -1
    let bestLoad = Number.POSITIVE_INFINITY
    for (let step = 0; step < count; step++) {
      const at = (this.#next + step) % count
      const place = this.#places[at]
      if (place.ref === undefined || this.#isAway(place)) continue
      const load = place.asks + this.#kernel.post.bytesWaiting(place.ref) / MESSAGE_BYTES
      if (load >= bestLoad) continue
      best = at
      bestLoad = load
    }
    return best === -1 ? this.#usableFrom(0) : best
  }

  #slotOfKey(envelope: Envelope): number {
    const { key } = this.#by as { key(method: string, args: readonly unknown[]): string | number }
    return hash(String(key(envelope.method, envelope.args))) % this.#places.length
  }

  /** The first one from there that has not ended. */
  #livingFrom(start: number): number {
    const count = this.#places.length
    for (let step = 0; step < count; step++) {
      const at = (start + step) % count
      if (this.#places[at].ref !== undefined) return at
    }
    return -1
  }

  /** The first one from there that takes messages, if there is such a one. */
  #usableFrom(start: number): number {
    const count = this.#places.length
    for (let step = 0; step < count; step++) {
      const at = (start + step) % count
      if (this.#places[at].ref !== undefined && !this.#isAway(this.#places[at])) return at
    }
    return this.#livingFrom(start)
  }

  /** What is seen before it is told stays so until the actor is told to be there again. */
  #isAway(place: Place): boolean {
    if (!place.isAway && this.#kernel.post.isGone(place.ref!)) place.isAway = true
    return place.isAway
  }
}

/** FNV-1a, of UTF-16 units. */
function hash(text: string): number {
  let value = 0x811c_9dc5
  for (let index = 0; index < text.length; index++) {
    value = Math.imul(value ^ text.charCodeAt(index), 0x0100_0193)
  }
  return value >>> 0
}
