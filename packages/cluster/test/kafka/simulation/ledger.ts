// What the clients of one topic were told, and what that promises.

export interface Sent {
  /** Records with the same one are stored in the order in which they were sent. */
  order: string
  partition: number
  /** `refused`: every answer has said that it was not stored. */
  outcome: 'unknown' | 'acknowledged' | 'refused'
  offset?: number | undefined
  /** Its producer has given an earlier batch up, and sent this one again in a new epoch. Kafka may store it twice then, too. */
  mayRepeat?: boolean
}

/** By offset. Some offsets have no record. */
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
        throw new Error(`partition ${partition} has ${value}, which nobody sent there`)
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

/** A member's hold on a partition, from its assignment until it is revoked or lost. */
export interface Ownership {
  readonly partition: number
  readonly host: number
  /** When the member sent the request that gave it the partition, and when it got the answer. */
  readonly askedMs: number
  readonly gotMs: number
  /** The lowest offset of its commits that got no answer. Such a commit may still arrive after a later one. */
  unanswered: number
}

class Progress {
  readonly handled: (string | undefined)[] = []
  /** Ranges of offsets that a member went past without getting a record. */
  readonly jumps: [from: number, to: number][] = []
  readonly owners: Ownership[] = []
  /** The group's committed offset lies between these. */
  floor = 0
  ceiling = 0
}

/** Throws at the moment when a member of the group is told what must not be. */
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

  /** The coordinator has accepted a heartbeat that was sent then by a member that still reads the partition. */
  confirmed({ partition, host, gotMs }: Ownership, sentMs: number): void {
    const other = this.#of(partition).owners.find((later) => later.askedMs > gotMs && later.gotMs < sentMs)
    if (other !== undefined) this.#fail(partition, `clients ${host} and ${other.host} both own it`)
  }

  /** A member asks where to resume. Returns what takes the answer. */
  resuming(partition: number): (offset: number) => void {
    const progress = this.#of(partition)
    const { floor } = progress
    return (offset) => {
      if (offset < floor) this.#fail(partition, `resumes at ${offset} after a commit of ${floor} was acknowledged`)
      if (offset > progress.ceiling) this.#fail(partition, `resumes at ${offset}, which nobody has committed`)
    }
  }

  /** `position` is where the member expected its next record. */
  handle(partition: number, position: number, offset: number, value: string): void {
    const { handled, jumps } = this.#of(partition)
    handled[offset] ??= value
    if (handled[offset] !== value) this.#fail(partition, `gets ${handled[offset]} and ${value} at ${offset}`)
    if (offset > position) jumps.push([position, offset])
  }

  /** A member sends a commit. Returns what is called if that is acknowledged. */
  committing(ownership: Ownership, offset: number): () => void {
    const { partition, host } = ownership
    const progress = this.#of(partition)
    const { floor } = progress
    progress.ceiling = Math.max(progress.ceiling, offset)
    return () => {
      if (offset < floor) this.#fail(partition, `client ${host} takes the commit back from ${floor} to ${offset}`)
      progress.floor = Math.max(progress.floor, Math.min(offset, ownership.unanswered))
    }
  }

  /** The group's committed offset is at least this. */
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
    if (String(handled) !== String(values)) this.#fail(partition, `has got ${handled} in place of ${values}`)
  }
}
