import {
  Raft,
  type RaftEntry,
  type RaftMessage,
  type RaftOptions,
  type ReadAnswer,
  type Snapshot,
} from '../raft/raft.js'
import { RaftStore, type RaftStoreOptions } from './raft-store.js'
import { malformedReasonOf } from './shapes.js'

/** Limit on protocol violations reported per incarnation, so that a faulty node cannot flood the log. */
const CONTRADICTIONS_MAX = 10

/** The state machine and the transport of a peer. */
export interface RaftUser {
  send(messages: RaftMessage[]): void
  /** Each incarnation of the peer replays a snapshot and the entries after it. The user must skip those that it has already applied. */
  restored(snapshot: Snapshot): void
  applied(entries: RaftEntry[]): void
  answered(reads: ReadAnswer[]): void
  /** Another node has violated the protocol. */
  contradicted(reason: string): void
}

export interface PeerOptions extends Omit<RaftOptions, 'stored'> {
  machine: RaftStoreOptions['machine']
  /** The directory of the peer's store. */
  directory: string
  segmentBytes: number
  user: RaftUser
  /** Called when a write has been synced. The owner must then call `turn`. */
  onSynced: () => void
  /** Called when the disk has failed. The owner must then close the peer and start a new one. */
  onFailed: (error: unknown) => void
}

/** A Raft peer with its store. Call `turn` after every call to `raft`. Owned by one thread. */
export class Peer {
  readonly raft: Raft
  readonly #store: RaftStore
  readonly #user: RaftUser
  #isClosed = false
  #contradictions = 0

  constructor({ machine, directory, segmentBytes, user, onSynced, onFailed, ...options }: PeerOptions) {
    this.#user = user
    this.#store = new RaftStore({
      machine,
      directory,
      segmentBytes,
      onSynced: (number) => {
        if (this.#isClosed) return
        this.raft.persisted(number)
        onSynced()
      },
      onFailed: (error) => {
        if (!this.#isClosed) onFailed(error)
      },
    })
    try {
      this.raft = new Raft({ ...options, stored: this.#store.stored() })
    } catch (error) {
      this.#store.close()
      throw error
    }
  }

  /** Validates and processes a message from another node. */
  receive(message: RaftMessage): void {
    const wrong = malformedReasonOf(message) ?? this.raft.receive(message)
    if (wrong !== undefined && ++this.#contradictions <= CONTRADICTIONS_MAX) this.#user.contradicted(wrong)
  }

  /** Processes the output that `raft` has produced since the last turn. */
  turn(): void {
    const { write, messages, restore, apply, reads } = this.raft.take()
    if (write !== null) this.#store.write(write)
    if (messages.length > 0) this.#user.send(messages)
    if (restore !== null) this.#user.restored(restore)
    if (apply.length > 0) this.#user.applied(apply)
    if (reads.length > 0) this.#user.answered(reads)
  }

  /** See `RaftStore`. */
  fillReserve(bytes: number): void {
    this.#store.fillReserve(bytes)
  }

  close(): void {
    this.#isClosed = true
    this.#store.close()
  }
}
