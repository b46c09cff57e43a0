// Tracks the outcomes that clients received, and which of them must still hold after the log is shortened.

import { GroupLedger, RecordLedger, type Sent, type Values } from '../kafka/simulation/ledger.js'

/** The outcomes known at one moment. Any history that includes that moment must preserve them. */
export type Checkpoint = ReadonlyMap<Sent, Sent['outcome']>

/** What a disaster may lose, besides the records that were written after its checkpoint. */
export interface Loss {
  /** Partitions were cut at different moments, so the schedule may list a record as appended although its topic has lost it. */
  isTorn?: boolean
}

export interface Scheduled {
  readonly value: string
  readonly sent: Sent
  readonly dueMs: number
  id?: string
}

/**
 * A record is stored exactly once if it was acknowledged, and never if it was refused or cancelled. If a disaster may have undone that
 * outcome, the record is stored at most once. No two scheduled records ever get the same id.
 */
export class SurvivingRecords extends RecordLedger {
  readonly scheduled: Scheduled[] = []
  readonly #all: Sent[] = []
  readonly #doubtful = new Set<Sent>()

  override send(value: string, order: string, partition: number): Sent {
    const sent = super.send(value, order, partition)
    this.#all.push(sent)
    return sent
  }

  schedule(value: string, partition: number, dueMs: number): Scheduled {
    const record = { value, sent: this.send(value, value, partition), dueMs }
    this.scheduled.push(record)
    return record
  }

  acknowledgeSchedule(record: Scheduled, id: string): void {
    const other = this.scheduled.find((one) => one.id === id)
    if (other !== undefined) throw new Error(`${other.value} and ${record.value} have the same schedule id ${id}`)
    record.id = id
    record.sent.outcome = 'acknowledged'
  }

  isDoubtful({ sent }: Scheduled): boolean {
    return this.#doubtful.has(sent)
  }

  checkpoint(): Checkpoint {
    return new Map(this.#all.flatMap((sent) => (sent.outcome === 'unknown' ? [] : [[sent, sent.outcome] as const])))
  }

  /** Records that the log continues from a history that includes `checkpoint`. Call this once the former history has stopped growing. */
  lose(checkpoint: Checkpoint, nowMs: number, { isTorn }: Loss = {}): void {
    for (const sent of this.#all) if (checkpoint.get(sent) !== sent.outcome) this.#doubtful.add(sent)
    for (const { sent } of isTorn ? this.scheduled.filter(({ dueMs }) => dueMs <= nowMs) : []) this.#doubtful.add(sent)
  }

  /** How many acknowledged records these partitions lack. */
  countLost(partitions: readonly Values[]): number {
    const stored = partitions.flat().filter(Boolean).length
    return Math.max(this.#all.filter(({ outcome }) => outcome === 'acknowledged').length - stored, 0)
  }

  override requireKept(partition: number, values: Values): void {
    for (const sent of this.#doubtful) if (sent.partition === partition) Object.assign(sent, UNKNOWN)
    super.requireKept(partition, values)
  }
}

const UNKNOWN = { outcome: 'unknown', offset: undefined } as const

/** Offsets are reused, so commits may move backwards and an offset may have several values. The group must still receive every record. */
export class SurvivingGroup extends GroupLedger {
  readonly #handled = new Set<string>()

  override handle(partition: number, _position: number, offset: number, value: string): void {
    this.#handled.add(nameOf(value, partition, offset))
  }

  override confirmed(): void {}

  override resuming(): () => void {
    return () => {}
  }

  override committing(): () => void {
    return () => {}
  }

  /** Describes the records that no member has received at their offsets, if any. */
  faultIn(partitions: readonly Values[]): string | undefined {
    const missing = namesOf(partitions).filter((record) => !this.#handled.has(record))
    return missing.length === 0 ? undefined : `group ${this.name} has not received ${missing.slice(0, 5).join(', ')}`
  }
}

/** A copy of the topic that is kept outside the log, together with its positions. It must end up with exactly the surviving records. */
export class ReadModel {
  readonly #positions = new Map<number, string>()
  readonly #partitions: string[][] = []

  get positions(): string[] {
    return [...this.#positions.values()]
  }

  apply(batch: Iterable<{ offset: number; value: string }> & { partition: number; position: string }): void {
    const values = this.#partitions[batch.partition] ?? []
    for (const { offset, value } of batch) {
      if (offset < values.length) throw new Error(`the read model received ${batch.partition}/${offset} twice`)
      values[offset] = value
    }
    this.#partitions[batch.partition] = values
    this.#positions.set(batch.partition, batch.position)
  }

  rewind(partition: number, offset: number, position: string): void {
    this.#partitions[partition].splice(offset)
    this.#positions.set(partition, position)
  }

  faultIn(partitions: readonly Values[]): string | undefined {
    const [has, wanted] = [namesOf(this.#partitions), namesOf(partitions)]
    const at = wanted.findIndex((record, index) => record !== has[index])
    if (at !== -1) return `the read model has ${has[at]} in place of ${wanted[at]}`
    return has.length > wanted.length ? `the read model keeps ${has[wanted.length]}, which is lost` : undefined
  }
}

const nameOf = (value: string | undefined, partition: number, offset: number): string =>
  `${value} at ${partition}/${offset}`

const namesOf = (partitions: readonly Values[]): string[] =>
  partitions.flatMap((values, partition) => values.flatMap((value, offset) => nameOf(value, partition, offset)))
