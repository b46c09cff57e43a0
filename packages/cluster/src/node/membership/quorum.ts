// Decides whether this node reaches a majority of the Raft voters. Pure: the time is passed in.

import { setMaxListeners } from 'node:events'
import { WalrusError } from '@walrus-log/core'

/** Nodes that start, or are replaced by a new process, are heard within this time. */
const PATIENCE_MS = 3000

/** How many of those who vote on the metadata answer. */
export interface Votes {
  answering: number
  voters: number
}

export class Quorum {
  readonly #onChange: (isThere: boolean, votes: Votes) => void
  #missingSinceMs: number | undefined
  #missing = forMany()

  /** `onChange` is called once for each change that lasts. */
  constructor(onChange: (isThere: boolean, votes: Votes) => void) {
    this.#onChange = onChange
  }

  /** There was none for some time: whatever needs one waits in vain. */
  get isMissing(): boolean {
    return this.#missing.signal.aborted
  }

  /** Aborted while there is none, with an error that says so. */
  get signal(): AbortSignal {
    return this.#missing.signal
  }

  /** To be called about once a second. */
  look(votes: Votes, nowMs: number): void {
    const isThere = votes.answering > votes.voters / 2
    this.#missingSinceMs = isThere ? undefined : (this.#missingSinceMs ?? nowMs)
    const isMissing = this.#missingSinceMs !== undefined && nowMs - this.#missingSinceMs >= PATIENCE_MS
    if (isMissing === this.isMissing) return
    if (isMissing) this.#missing.abort(missing(votes))
    else this.#missing = forMany()
    this.#onChange(isThere, votes)
  }
}

/** Each request that waits may listen. */
function forMany(): AbortController {
  const controller = new AbortController()
  setMaxListeners(0, controller.signal)
  return controller
}

function missing({ answering, voters }: Votes): WalrusError {
  const message = `this node reaches ${answering} of the ${voters} voters, itself included, which is not a majority; start the others, or try one of them`
  return new WalrusError('NOT_CONNECTED', message)
}
