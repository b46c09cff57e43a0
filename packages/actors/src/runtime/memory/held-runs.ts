// Records the runs of the arena that a client holds outside its lanes, so that the host can free them if the client's thread ends.
//
// Invariant: a run is marked only while its client alone may free it. So a thread that ends between two steps never causes a double free.

import { ARENA_CHUNK_BYTES, ARENA_CHUNKS_MAX, CLIENTS_MAX, HELD_RUNS_AT } from './layout.js'

export interface ArenaRun {
  at: number
  bytes: number
}

/** Call this right after allocating the run. */
export function markRun(words: Int32Array, client: number, at: number, bytes: number): void {
  words[HELD_RUNS_AT + at / ARENA_CHUNK_BYTES] = Math.ceil(bytes / ARENA_CHUNK_BYTES) * CLIENTS_MAX + client
}

/** Call this right before freeing the run, or publishing it to a writer. */
export function unmarkRun(words: Int32Array, at: number): void {
  words[HELD_RUNS_AT + at / ARENA_CHUNK_BYTES] = 0
}

/** Unmarks and returns the runs of a client whose thread has ended. The caller must free them. */
export function adoptRuns(words: Int32Array, client: number): ArenaRun[] {
  const runs: ArenaRun[] = []
  for (let chunk = 0; chunk < ARENA_CHUNKS_MAX; chunk++) {
    const mark = Atomics.load(words, HELD_RUNS_AT + chunk)
    if (mark === 0 || mark % CLIENTS_MAX !== client) continue
    const at = chunk * ARENA_CHUNK_BYTES
    unmarkRun(words, at)
    runs.push({ at, bytes: Math.floor(mark / CLIENTS_MAX) * ARENA_CHUNK_BYTES })
  }
  return runs
}
