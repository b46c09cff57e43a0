/**
 * Names one life of one actor, in whichever thread of the system it lives. A plain value: it travels in messages.
 * An actor that is restarted keeps its address, also where its thread died and another one has taken that thread's place;
 * an actor that is stopped gives its slot back, and the next actor in that slot has another life.
 */
export interface Address {
  /** Number of the thread in the system; the thread that started the system is 0. */
  readonly thread: number
  /** Place in that thread's table. */
  readonly slot: number
  /** 32 bits; differs from every earlier actor's in that slot. */
  readonly life: number
  /** Bound of the mailbox in bytes, for each sending thread. */
  readonly mailboxBytes: number
  /** Thread of its parent, whose kernel decides on its end: the only one that knows of it while its own thread is replaced. */
  readonly parentThread: number
}

/** What tells an actor from all others. */
export type ActorPlace = Pick<Address, 'thread' | 'slot' | 'life'>

export function isSameAddress(a: ActorPlace, b: ActorPlace): boolean {
  return a.thread === b.thread && a.slot === b.slot && a.life === b.life
}

/** For maps. */
export function addressKey(thread: number, slot: number, life: number): string {
  return `${thread}.${slot}.${life}`
}
