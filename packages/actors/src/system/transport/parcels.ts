import { BroadcastChannel, type MessagePort, receiveMessageOnPort, threadId } from 'node:worker_threads'
import { inNoContext } from '../../runtime/async-context.js'
import { simulation } from '../../runtime/simulation.js'
import { acceptPorts, type SentPort, sendPort } from '../../runtime/threads/offered-ports.js'
import type { ActorMemory } from './actor-memory.js'
import { emptyAll } from './hand-over.js'
import { HEADER_TOKEN_AT, THREAD_ID_AT, THREAD_RUNNING, THREAD_STATE_AT, THREADS_MAX, threadAt } from './layout.js'
import type { Parcel } from './sendable.js'

/** A parcel's key, and its values. */
type Posted = [key: string, values: object[]]

/**
 * Carries parcels beside the lanes, which hold only bytes. Used only by its own thread. A sender posts a parcel before it publishes the
 * entry that needs it, so the lanes alone decide the order. Both ends of a lane number its parcels from 0.
 *
 * Only a port can move memory, but it takes a moment to reach the receiver, and may never do so. Until then, parcels go by the receiver's
 * broadcast channel, which shares what is shared and copies the rest.
 */
export class Parcels {
  readonly #memory: ActorMemory
  readonly #thread: number
  readonly #life: number
  readonly #channel: BroadcastChannel
  readonly #stopAccepting: () => void
  /** By the receiver's number. */
  readonly #out = new Map<number, SentPort>()
  /** By the sender's number and incarnation. */
  readonly #in = new Map<string, MessagePort>()
  /** The parcels that were read before their entries. */
  readonly #early = new Map<string, object[]>()
  #isClosed = false

  constructor(memory: ActorMemory, thread: number, life: number) {
    this.#memory = memory
    this.#thread = thread
    this.#life = life
    this.#channel = inNoContext(() => this.#channelOf(thread, life))
    this.#channel.onmessage = (event) => this.#early.set(...((event as MessageEvent).data as Posted))
    this.#channel.unref()
    simulation.onKill(() => this.#channel.close())
    this.#stopAccepting = acceptPorts(this.#nameOf(thread), (offer, port) => {
      const sender = `${offer.thread}.${offer.life}`
      this.#in.set(sender, port)
      port.once('close', () => this.#in.get(sender) === port && this.#in.delete(sender))
    })
    Atomics.store(memory.words, threadAt(thread) + THREAD_ID_AT, threadId)
  }

  /** A thread that is starting has lanes, but no channel yet. */
  canPost(to: number): boolean {
    return Atomics.load(this.#memory.words, threadAt(to) + THREAD_STATE_AT) === THREAD_RUNNING
  }

  post(to: number, life: number, number: number, { values, moved }: Parcel): void {
    const posted: Posted = [`${this.#thread}.${this.#life}.${life}.${number}`, values]
    const out = this.#out.get(to)
    if (out === undefined) this.#offerPort(to)
    if (out !== undefined && Atomics.load(out.accepted, 0) === 1) {
      const { port } = out
      try {
        return port.postMessage(posted, [...moved])
      } catch {
        // One of the buffers cannot be transferred, and so none was.
        port.postMessage(posted)
      }
    } else {
      const channel = this.#channelOf(to, life)
      try {
        channel.postMessage(posted)
      } finally {
        channel.close()
      }
    }
    emptyAll(moved)
  }

  /** Returns undefined if the parcel has not arrived yet. That happens only on Bun, which cannot read a broadcast channel synchronously. */
  take(from: number, life: number, number: number): object[] | undefined {
    const key = `${from}.${life}.${this.#life}.${number}`
    const early = this.#early.get(key)
    if (early === undefined) return this.#find(this.#in.get(`${from}.${life}`), key) ?? this.#find(this.#channel, key)
    this.#early.delete(key)
    return early
  }

  /** Call this once an ended thread's last entries have been read. */
  onThreadEnded(thread: number, life: number): void {
    this.#in.get(`${thread}.${life}`)?.close()
    // The thread may have ended between a parcel and its entry.
    this.#find(this.#channel, '')
    for (const key of this.#early.keys()) if (key.startsWith(`${thread}.${life}.`)) this.#early.delete(key)
  }

  /** Call this when the lane to a thread is dropped. */
  closePort(to: number): void {
    this.#out.get(to)?.port.close()
    this.#out.delete(to)
  }

  close(): void {
    this.#isClosed = true
    this.#stopAccepting()
    this.#channel.close()
    for (const port of this.#in.values()) port.close()
    for (const to of this.#out.keys()) this.closePort(to)
    this.#early.clear()
  }

  #offerPort(to: number): void {
    const target = Atomics.load(this.#memory.words, threadAt(to) + THREAD_ID_AT)
    const sent = inNoContext(() => sendPort(target, { to: this.#nameOf(to), thread: this.#thread, life: this.#life }))
    this.#out.set(to, sent)
  }

  #find(source: MessagePort | BroadcastChannel | undefined, wanted: string): object[] | undefined {
    while (source !== undefined && !this.#isClosed) {
      const posted = receiveMessageOnPort(source as MessagePort)?.message as Posted | undefined
      if (posted === undefined) break
      if (posted[0] === wanted) return posted[1]
      this.#early.set(...posted)
    }
    return undefined
  }

  /** Negative, so that it differs from the names of logs and systems. */
  #nameOf(thread: number): number {
    return -1 - (this.#memory.words[HEADER_TOKEN_AT] * THREADS_MAX + thread)
  }

  #channelOf(thread: number, life: number): BroadcastChannel {
    return new BroadcastChannel(`walrus-parcels${this.#nameOf(thread)}-${life}`)
  }
}
