import type { KeyVisitor } from '../../log/read/batch.js'
import type { FoundRecord } from '../../log/read/record-lookup.js'
import { DueKeys } from './due-keys.js'
import { DueStates, dueMsIn } from './due-states.js'
import type { StoredRecord } from './entity-log.js'
import { KeyTable } from './key-table.js'
import type { TurnWriter } from './turn-writer.js'

/** Where a key's newest state is expected. */
export interface StateLocation {
  readonly offset: number
  /** The state's sequence. Undefined if the state was found while the partition was being opened, so that its offset is certain. */
  readonly sequence: number | undefined
}

/** Added to a sequence in the table, to distinguish it from an offset. */
const WRITTEN = 2 ** 52

/**
 * Finds each key's newest state. States written since the partition was opened are indexed by the sequence that the writer assigned.
 * If they were indexed by offset, a wrong offset could cause an older state of the key to be mistaken for the newest.
 */
export class StateIndex {
  /** The keys that have due times. If an item refers to a state, that is always the key's newest state. */
  readonly due = new DueKeys()
  #dueStates: DueStates | undefined
  readonly #table: KeyTable
  readonly #writer: TurnWriter

  constructor(writer: TurnWriter, random: () => number) {
    this.#table = KeyTable.withRandomSecret(random)
    this.#writer = writer
  }

  /** Called for each record, in order, while the partition is being opened. */
  readonly noteRead: KeyVisitor = (bytes, at, length, offset, headersLength, hasValue) => {
    if (!hasValue) return this.#table.delete(bytes, at, length)
    this.#table.set(bytes, offset, at, length)
    const dueMs = dueMsIn(bytes, at + length, headersLength)
    if (dueMs === Number.POSITIVE_INFINITY) return
    this.#dueStates ??= new DueStates()
    this.#dueStates.add(offset, dueMs)
  }

  /** `isDatedAhead`: the batch was written while the clock was ahead, so its states are checked immediately. */
  endBatch(isDatedAhead: boolean): void {
    this.#dueStates?.endBatch(isDatedAhead)
  }

  /** Called once all records have been read. */
  endReading(): void {
    if (this.#dueStates !== undefined) this.due.loadStates(this.#dueStates.keep(this.#table))
    this.#dueStates = undefined
  }

  /** `dueMs` is the state's `due` header. */
  noteWritten(key: Uint8Array, sequence: number, dueMs?: number): void {
    this.setDue(key, Number.POSITIVE_INFINITY)
    this.#table.set(key, WRITTEN + sequence)
    if (dueMs !== undefined) this.due.setState(WRITTEN + sequence, dueMs)
  }

  noteTombstone(key: Uint8Array): void {
    this.setDue(key, Number.POSITIVE_INFINITY)
    this.#table.delete(key)
  }

  /** Sets the due time of the key's newest state, if it has one. */
  setDue(key: Uint8Array, dueMs: number): void {
    if (dueMs === Number.POSITIVE_INFINITY && this.due.isEmpty) return
    const number = this.#table.get(key)
    if (number >= 0) this.due.setState(number, dueMs)
  }

  /** Returns undefined if the key has no state. */
  locate(key: Uint8Array): StateLocation | undefined {
    const number = this.#table.get(key)
    return number < 0 ? undefined : this.locationOf(number)
  }

  /** `number` is a state number that `due` returned. */
  locationOf(number: number): StateLocation {
    if (number < WRITTEN) return { offset: number, sequence: undefined }
    const sequence = number - WRITTEN
    return { offset: this.#writer.offsetOf(sequence), sequence }
  }
}

/** Whether the record that was found at a location is the state that was expected there. */
export function isExpected(
  { record, sequence }: FoundRecord<StoredRecord>,
  key: Uint8Array,
  location: StateLocation,
): boolean {
  return record.key !== null && Buffer.compare(record.key, key) === 0 && sequence === (location.sequence ?? sequence)
}
