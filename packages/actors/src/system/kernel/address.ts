/**
 * Identifies an actor in any thread of the system. It is a plain value that can be sent in messages. A restarted actor keeps its address,
 * even if its thread died and was replaced. A stopped actor releases its slot, and the slot's next actor gets a different `life`.
 */
export interface Address {
  /** The thread's number in the system. The thread that started the system is 0. */
  readonly thread: number
  /** The index in that thread's table of actors. */
  readonly slot: number
  /** A 32-bit number that distinguishes this actor from earlier ones in the slot. */
  readonly life: number
  /** The mailbox limit in bytes, per sending thread. */
  readonly mailboxBytes: number
  /** The parent's thread. Its kernel decides when the actor ends. No other kernel tracks the actor while its thread is being replaced. */
  readonly parentThread: number
}

/** The fields that identify an actor. */
export type ActorId = Pick<Address, 'thread' | 'slot' | 'life'>

export function isSameAddress(a: ActorId, b: ActorId): boolean {
  return a.thread === b.thread && a.slot === b.slot && a.life === b.life
}

export function addressKey(thread: number, slot: number, life: number): string {
  return `${thread}.${slot}.${life}`
}
