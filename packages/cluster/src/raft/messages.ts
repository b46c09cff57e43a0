// The messages between Raft peers, and the contents of their logs. All are plain data (numbers, strings, booleans, arrays and
// `Uint8Array`), so any codec will do. The receiver of a message validates its shape, and the peer validates its meaning.
//
// Requests and their replies:
//
//   append            ->  appended | refused        replication, heartbeat, and confirmation of leadership for reads
//   snapshot          ->  snapshotTaken             one chunk; the last chunk is answered with `appended`
//   takeOver          ->  voteRequest to all        leadership transfer
//   voteRequest       ->  vote                      sent by a candidate, first as a pre-vote
//   any stale request ->  outdated                  the sender learns the current term

/** A node with a replica of the log. */
export interface RaftMember {
  /** A positive integer that is tied to one disk: a node that lost its disk joins with a new id. */
  id: number
  /** False for a learner, which receives the log but does not vote. */
  isVoter: boolean
  /** Information about the node, such as its address. Opaque to Raft. */
  context: string
}

/** A log entry holds user data, a new membership configuration, or both. Each leader's first entry holds neither. */
export interface RaftEntry {
  index: number
  term: number
  data: Uint8Array | null
  members: RaftMember[] | null
}

/** Replaces all entries up to `index`. */
export interface Snapshot {
  index: number
  /** The term of the entry at `index`. */
  term: number
  /** The configuration as of `index`. */
  members: RaftMember[]
  /** The user's state machine, after it has applied the entry at `index`. */
  data: Uint8Array
}

interface Envelope {
  from: number
  to: number
  /** The sender's term, except in a pre-vote. */
  term: number
}

/** Carries the entries after `previousIndex`. Without entries it is a heartbeat. */
export interface Append extends Envelope {
  type: 'append'
  previousIndex: number
  previousTerm: number
  entries: RaftEntry[]
  /** The leader's commit index, capped at the last entry that this message covers. */
  committed: number
  /** The reply echoes this number, and so confirms that the sender was still the leader when the round began. */
  round: number
  /** Each member's last synced index, so that followers can report it. Sent only with heartbeats. */
  matches: [id: number, index: number][] | null
}

/** The follower has synced the leader's log up to `index`. */
export interface AppendAccepted extends Envelope {
  type: 'appended'
  index: number
  round: number
}

/** The follower's entry at `previousIndex` is missing or different. The logs match at `hintIndex` or earlier. */
export interface AppendRejected extends Envelope {
  type: 'refused'
  previousIndex: number
  hintIndex: number
  /** The term of the follower's entry at `hintIndex`. */
  hintTerm: number
  round: number
}

export interface SnapshotChunk extends Envelope {
  type: 'snapshot'
  index: number
  indexTerm: number
  members: RaftMember[]
  totalBytes: number
  offset: number
  bytes: Uint8Array
}

/** The follower has the first `offset` bytes of the snapshot, and awaits the next chunk. */
export interface SnapshotChunkAck extends Envelope {
  type: 'snapshotTaken'
  index: number
  offset: number
}

/** Tells the follower to start an election at once. */
export interface TakeOver extends Envelope {
  type: 'takeOver'
}

export interface VoteRequest extends Envelope {
  type: 'voteRequest'
  /** A pre-vote only asks whether the peer would grant its vote. It carries the term that the real election would use. */
  isPreVote: boolean
  /** The leader requested this election, so voters take part even though they have a leader. */
  isTransfer: boolean
  lastIndex: number
  lastTerm: number
}

export interface Vote extends Envelope {
  type: 'vote'
  isPreVote: boolean
  isGranted: boolean
}

export interface Outdated extends Envelope {
  type: 'outdated'
}

export type RaftMessage =
  Append | AppendAccepted | AppendRejected | SnapshotChunk | SnapshotChunkAck | TakeOver | VoteRequest | Vote | Outdated
