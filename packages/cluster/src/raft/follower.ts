// How a follower handles its leader's entries and snapshots.

import type { Append, SnapshotChunk } from './messages.js'
import { type PeerState, send } from './state.js'

/** Returns a description of the violation if the leader contradicts a committed entry. */
export function onAppend(state: PeerState, append: Append): string | undefined {
  const { log } = state
  const { from, previousIndex, previousTerm, entries, round } = append
  if (append.matches) state.matches = append.matches
  const termHere = log.termAt(previousIndex)
  // Committed entries always match the leader's, even if they have been compacted away here.
  if (previousIndex > log.committed && termHere !== previousTerm) {
    const hintIndex = log.lastOfTerm(previousIndex, previousTerm)
    const hintTerm = log.termAt(hintIndex)!
    send(state, from, { type: 'refused', previousIndex, hintIndex, hintTerm, round })
    return
  }
  for (const { index, term } of [{ index: previousIndex, term: previousTerm }, ...entries]) {
    const here = log.termAt(index)
    if (index <= log.committed && here !== undefined && here !== term)
      return `entry ${index} is committed with term ${here}, not ${term}`
  }
  for (const entry of entries) {
    if (entry.index <= log.committed || log.termAt(entry.index) === entry.term) continue
    if (entry.index <= log.lastIndex) log.cut(entry.index)
    log.push(entry)
  }
  const last = previousIndex + entries.length
  log.committed = Math.max(log.committed, append.committed)
  send(state, from, { type: 'appended', index: Math.max(log.committed, last), round })
}

export function onSnapshot(state: PeerState, chunk: SnapshotChunk): void {
  const { log, role } = state
  if (role.kind !== 'follower') return
  const { from, index, indexTerm, members, offset, bytes, totalBytes } = chunk
  // The log already contains the snapshot's entries. Keep it, because later entries may be committed by now.
  if (log.termAt(index) === indexTerm) log.committed = Math.max(log.committed, index)
  if (index <= log.committed) return send(state, from, { type: 'appended', index: log.committed, round: 0 })
  const { incoming } = role
  const isSame = incoming?.index === index && incoming.indexTerm === indexTerm
  const partial = isSame ? incoming : { index, indexTerm, chunks: [], bytes: 0 }
  role.incoming = partial
  if (offset === partial.bytes) {
    partial.chunks.push(bytes)
    partial.bytes += bytes.byteLength
  }
  if (partial.bytes < totalBytes) return send(state, from, { type: 'snapshotTaken', index, offset: partial.bytes })
  role.incoming = null
  log.install({ index, term: indexTerm, members, data: joined(partial.chunks, totalBytes) })
  send(state, from, { type: 'appended', index, round: 0 })
}

function joined(chunks: readonly Uint8Array[], totalBytes: number): Uint8Array {
  const data = new Uint8Array(totalBytes)
  let offset = 0
  for (const chunk of chunks) {
    data.set(chunk, offset)
    offset += chunk.byteLength
  }
  return data
}
