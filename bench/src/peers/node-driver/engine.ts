import type { Assignment } from '../protocol.js'
import type { Expectation, Source } from './source.js'

/** An adapter for a storage library. Each module in `engines/` exports one as `engine`. */
export interface Engine {
  /** Called once on the main thread, before the producer threads start. `shared` is cloned to each of them. */
  prepare?(assignment: Assignment): Promise<{ shared: unknown; close(): Promise<void> }>
  /** Called on the producer's thread. Creates the topic. */
  open(place: StorePlace): Promise<Store>
}

export interface StorePlace {
  assignment: Assignment
  topic: string
  shared: unknown
}

/** One topic, used by a single producer. */
export interface Store {
  /** Writes records until `source` is exhausted. Resolves once they are as durable as the assignment requires. */
  produce(source: Source): Promise<void>
  /** Passes every record to `expectation`, in order. */
  replay(expectation: Expectation): Promise<void>
  /** Deletes the topic, for a store whose files are not under its place's directory. Called before `close`, after the warm-up. */
  discard?(): Promise<void>
  close(): Promise<void>
}
