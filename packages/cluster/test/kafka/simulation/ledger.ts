// Records the responses that the clients of one topic received, and checks the guarantees that they imply.

export interface Sent {
  /** Records with the same `order` must be stored in the order in which they were sent. */
  order: string
  partition: number
  /** `refused` means that every response said that the record was not stored. */
  outcome: 'unknown' | 'acknowledged' | 'refused'
  offset?: number | undefined
  /** Set if the batch was resent in a new producer epoch. Kafka itself may store a duplicate in that case. */
  mayRepeat?: boolean
}

/** A partition's values, indexed by offset. Some offsets have no record. */
export type Values = readonly (string | undefined)[]

export class RecordLedger {
  readonly #sent = new Map<string, Sent>()

  send(value: string, order: string, partition: number): Sent {
    const sent: Sent = { order, partition, outcome: 'unknown' }
    this.#sent.set(value, sent)
    return sent
  }

  /** The offset after the partition's last acknowledged record. */
  endOf(partition: number): number {
    const ends = [...this.#sent.values()].map((sent) => (sent.partition === partition ? (sent.offset ?? -1) + 1 : 0))
    return Math.max(0, ...ends)
  }

  requireKept(partition: number, values: Values): void {
    for (const value of values)
      if (value !== undefined && this.#sent.get(value)?.partition !== partition)
        throw new Error(`partition ${partition} has ${value}, which was never sent to it`)
    const last = new Map<string, number>()
    for (const [value, sent] of this.#sent) {
      if (sent.partition !== partition) continue
      const { order, outcome, offset, mayRepeat } = sent
      const at = values.lastIndexOf(value)
      const fail = (what: string): never => {
        throw new Error(`${value} (${outcome}, at ${offset ?? 'no offset'}) ${what} partition ${partition}`)
      }
      if (at === -1 && outcome === 'acknowledged') fail('is not in')
      if (at === -1) continue
      if (at !== values.indexOf(value) && !mayRepeat) fail(`is at ${values.indexOf(value)} and ${at} of`)
      if (outcome === 'refused' || at !== (offset ?? at)) fail(`is at ${at} of`)
      if (mayRepeat) continue
      if (at < (last.get(order) ?? 0)) fail('is before earlier records in')
      last.set(order, at)
    }
  }
}

/** A member's ownership of a partition, from its assignment until it is revoked or lost. */
export interface Ownership {
  readonly partition: number
  readonly host: number
  /** When the member sent the request that resulted in this assignment, and when it received the response. */
  readonly askedMs: number
  readonly gotMs: number
  /** The lowest offset among the member's unanswered commits. Such a commit may still arrive after a later one. */
  unanswered: number
}

class Progress {
  readonly handled: (string | undefined)[] = []
  /** Offset ranges that a member skipped without receiving a record. */
  readonly jumps: [from: number, to: number][] = []
  readonly owners: Ownership[] = []
  /** Lower and upper bounds for the group's committed offset. */
  floor = 0
  ceiling = 0
}

/** Throws as soon as a member of the group receives a response that violates an invariant. */
export class GroupLedger {
  readonly name: string
  readonly #partitions: Progress[] = []

  constructor(name: string) {
    this.name = name
  }

  #of(partition: number): Progress {
    this.#partitions[partition] ??= new Progress()
    return this.#partitions[partition]
  }

  #fail(partition: number, what: string): never {
    throw new Error(`group ${this.name}, partition ${partition}: ${what}`)
  }

  assigned(ownership: Ownership): void {
    this.#of(ownership.partition).owners.push(ownership)
  }

  /** Called when the coordinator accepts a heartbeat, sent at `sentMs`, from a member that still reads the partition. */
  confirmed({ partition, host, gotMs }: Ownership, sentMs: number): void {
    const other = this.#of(partition).owners.find((later) => later.askedMs > gotMs && later.gotMs < sentMs)
    if (other !== undefined) this.#fail(partition, `clients ${host} and ${other.host} both own it`)
  }

  /** Called when a member fetches its committed offset. Returns a function that checks the response. */
  resuming(partition: number): (offset: number) => void {
    const progress = this.#of(partition)
    const { floor } = progress
    return (offset) => {
      if (offset < floor) this.#fail(partition, `resumes at ${offset} after a commit of ${floor} was acknowledged`)
      if (offset > progress.ceiling) this.#fail(partition, `resumes at ${offset}, which was never committed`)
    }
  }

  /** Called when a member receives a record. `position` is the offset that the member expected. */
  handle(partition: number, position: number, offset: number, value: string): void {
    const { handled, jumps } = this.#of(partition)
    handled[offset] ??= value
    if (handled[offset] !== value) this.#fail(partition, `gets ${handled[offset]} and ${value} at ${offset}`)
    if (offset > position) jumps.push([position, offset])
  }

  /** Called when a member sends a commit. Returns a function to call if the commit is acknowledged. */
  committing(ownership: Ownership, offset: number): () => void {
    const { partition, host } = ownership
    const progress = this.#of(partition)
    const { floor } = progress
    progress.ceiling = Math.max(progress.ceiling, offset)
    return () => {
      if (offset < floor) this.#fail(partition, `client ${host} moves the commit back from ${floor} to ${offset}`)
      progress.floor = Math.max(progress.floor, Math.min(offset, ownership.unanswered))
    }
  }

  /** A lower bound for the group's committed offset. */
  floorOf(partition: number): number {
    return this.#of(partition).floor
  }

  handledOf(partition: number): Values {
    return this.#of(partition).handled
  }

  hasHandled(partition: number, values: Values): boolean {
    return this.#of(partition).handled.length >= values.length
  }

  requireAllHandled(partition: number, values: Values): void {
    const { handled, jumps } = this.#of(partition)
    for (const [from, to] of jumps)
      if (values.slice(from, to).some(Boolean)) this.#fail(partition, `a member has skipped from ${from} to ${to}`)
    if (String(handled) !== String(values)) this.#fail(partition, `received ${handled} instead of ${values}`)
  }
}
