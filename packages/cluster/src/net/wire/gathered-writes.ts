// Combines the small messages that a connection sends in one turn of the event loop into one system call.

import type { Writable } from 'node:stream'
import type { Machine } from '../../machine.js'

/** The maximum number of bytes to gather. Waiting for more would save little, and would keep the receiver idle. */
const GATHERED_BYTES_MAX = 64 * 1024

/** A connection suspends gathering after this many consecutive turns with only one message, because gathering costs a callback per turn. */
const LONE_TURNS_MAX = 16
/** How many messages are sent immediately while gathering is suspended. After that, gathering resumes. */
const BREAK_MESSAGES = 128

type Scheduler = Pick<Machine, 'soon'>

/** The connections that are gathering, by thread. They share one callback at the end of the turn. */
const gathering = new WeakMap<Scheduler, Set<GatheredWrites>>()

/** A turn's first message is sent immediately, so a single waiting client is not delayed. The rest are sent together when the turn ends. */
export class GatheredWrites {
  readonly #machine: Scheduler
  readonly #socket: Writable
  readonly #gathering: Set<GatheredWrites>
  /** Turns since a message was last held back. */
  #loneTurns = 0
  #breakLeft = 0

  constructor(machine: Scheduler, socket: Writable) {
    this.#machine = machine
    this.#socket = socket
    this.#gathering = gathering.get(machine) ?? new Set()
    gathering.set(machine, this.#gathering)
  }

  /** Call this after writing a message that may wait, and `flush` after any other. */
  gather(): void {
    if (this.#breakLeft > 0) return void this.#breakLeft--
    if (this.#gathering.has(this)) this.#loneTurns = 0
    if (this.#socket.writableLength >= GATHERED_BYTES_MAX) this.flush()
    if (this.#gathering.has(this)) return
    if (this.#loneTurns++ === LONE_TURNS_MAX) {
      this.#loneTurns = 0
      this.#breakLeft = BREAK_MESSAGES - 1
      return
    }
    if (this.#gathering.size === 0) this.#machine.soon(this.#flushAll)
    this.#gathering.add(this)
    this.#socket.cork()
  }

  readonly #flushAll = (): void => {
    for (const writes of this.#gathering) writes.flush()
  }

  flush(): void {
    if (this.#gathering.delete(this)) this.#socket.uncork()
  }
}
