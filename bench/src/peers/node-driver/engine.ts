import type { Assignment } from '../protocol.js'
import type { Expectation, Source } from './source.js'

/** An adapter for a storage library. Each module in `engines/` exports one as `engine`. */
export interface Engine {
  /** Called once on the main thread, before the producer threads start. `shared` is cloned to each of them. */
  prepare?(assignment: Assignment): Promise<{ shared: unknown; close(): Promise<void> }>
  /** Called on the producer's thread. Creates the topic, or reopens it after a kill. */
  open(place: StorePlace): Promise<Store>
  /**
   * Tails the topic from its start on a separate thread, and calls `received` as records arrive, until the process exits. Only for engines
   * that notify their readers.
   */
  follow?(place: StorePlace, received: (records: number) => void): Promise<void>
}

export interface StorePlace {
  assignment: Assignment
  topic: string
  shared: unknown
}

/** One topic, used by a single producer. */
export interface Store {
  /** Passed to readers on other threads instead of the `shared` value that `prepare` returned. */
  readonly shared?: unknown
  /**
   * Writes records until `source` is exhausted. Resolves once they are as durable as the assignment requires. For `second`, they only have
   * to be in the page cache.
   */
  produce(source: Source): Promise<void>
  /** Submits the values, and resolves when there is room for more. */
  send(values: Uint8Array[]): Promise<void>
  /** Resolves once everything sent is as durable as the assignment requires. */
  settled(): Promise<void>
  /** Passes every record to `expectation`, in order. */
  replay(expectation: Expectation): Promise<void>
  /** Deletes the topic, for a store whose files are not under its place's directory. Called before `close`, after the warm-up. */
  discard?(): Promise<void>
  close(): Promise<void>
}
