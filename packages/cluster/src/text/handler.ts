// The operations that a text protocol listener needs from its node. They work no matter which node leads the topic.

import type { Caller } from '../security/access.js'

/**
 * Each method rejects instead of throwing. A client may pipeline requests, so calls of `put` for one topic take effect in call order,
 * as do calls of `get`. `signal` is shared by a connection's requests, and aborts when their answers are no longer awaited.
 */
export interface TextHandler {
  /** Resolves once the topic exists, whether or not this call created it. To create it, `caller` needs an additional right. */
  register(topic: string, caller?: Caller): Promise<void>
  /**
   * Resolves once the entry is on the disks of a majority. `payload` is validated UTF-8, and is stored unchanged.
   *
   * A `WalrusError` means that nothing was appended, unless its code is `UNKNOWN_OUTCOME`. That code and any other error close the
   * connection without an answer, because a client that receives `ERR` resends the entry.
   */
  put(topic: string, payload: Uint8Array, signal: AbortSignal): Promise<void>
  /** The next entry at the cursor that all clients share, or undefined at the end of the topic. */
  get(topic: string, signal: AbortSignal): Promise<Uint8Array | undefined>
  /**
   * The entry that is `offset` entries after the start of a segment, which may be in a later segment, or undefined if it does not exist
   * yet. No cursor moves. `next` is the offset to request next, relative to the same segment.
   */
  fetch(topic: string, segment: number, offset: number, signal: AbortSignal): Promise<FetchedEntry | undefined>
  state(topic: string): Promise<TopicState>
  metrics(): Promise<NodeMetrics>
}

export interface FetchedEntry {
  next: number
  payload: Uint8Array
}

/** The answer to `STATE`, with the protocol's field names. Segments are numbered from 1. */
export interface TopicState {
  current_segment: number
  leader_node: number
  /** The total number of entries in sealed segments. */
  last_sealed_entry_offset: number
  /** The entry count of each sealed segment. */
  sealed_segments: Record<number, number>
  /** The leader of each segment, including the open one. */
  segment_leaders: Record<number, number>
}

/** The answer to `METRICS`, with the protocol's field names. */
export interface NodeMetrics {
  id: number
  state: 'Leader' | 'Follower' | 'Candidate' | 'Learner' | 'Shutdown'
  current_term: number
  current_leader: number | null
  last_log_index: number
  last_applied: { index: number }
  membership_config: { membership: { configs: number[][]; nodes: Record<number, { addr: string }> } }
  /** The Raft log index that each member has reached, including the leader. */
  replication: Record<number, { index: number }>
  /** All other nodes of the cluster have been removed. */
  is_last?: true
}
