// Mutation rules for Raft, in the format of lease-rules.mjs. Each quotes built code in packages/cluster/dist/raft/.

/** Name, file, quoted code, replacement. @type {[string, string, string, string][]} */
export const RAFT_RULES = [
  // Terms and votes.
  ['a request from an older term is rejected', 'raft', 'if («term < state.term»)', 'false'],
  ['a peer becomes a follower when it sees a later term', 'raft', '|| («term > state.term && !isElection»)', 'false'],
  ['a peer votes once per term', 'election', '«state.vote === from || state.vote === 0»', 'true'],
  ['a new term resets the vote', 'state', 'if («term > state.term»)\n        state.vote', 'false'],
  ['a vote lasts for its whole term', 'state', 'if («term > state.term»)\n        state.vote', 'true'],
  [
    'a vote compares the last terms first',
    'election',
    '«lastTerm > log.lastTerm || (lastTerm === log.lastTerm && lastIndex >= log.lastIndex)»',
    'lastIndex >= log.lastIndex',
  ],
  ['a vote compares log lengths if the last terms are equal', 'election', '«lastIndex >= log.lastIndex»', 'true'],
  [
    'an election starts with a pre-vote',
    'election',
    'isVoter(state))\n        campaign(state, { isPreVote: «true»',
    'false',
  ],
  ['a pre-vote is not recorded as a vote', 'election', 'isGranted && «!isPreVote»', 'true'],
  ['a peer with an active leader ignores candidates', 'election', 'if («hasLeader && !request.isTransfer»)', 'false'],
  ['pre-votes and votes are counted separately', 'election', '|| «role.isPreVote !== vote.isPreVote»', 'false'],
  [
    'a pre-vote counts only for its own term',
    'election',
    'if («vote.isPreVote && vote.isGranted && vote.term !== term + 1»)',
    'false',
  ],
  ["a peer's own vote counts once it is durable", 'election', '«gate.persistedTerm === term»', 'true'],
  ['learners have no vote', 'state', 'filter(({ isVoter }) => «isVoter»)', 'true'],
  ['a majority of votes is more than half', 'quorum', '«voters.length / 2»', 'voters.length / 2 - 1'],
  // The leader.
  ['a leader without a majority steps down', 'leader', 'if («!isMajority(votersOf(state), isActive)»)', 'false'],
  ['a leader whose disk hangs steps down', 'leader', 'if («gate.ticksWriting >= settings.electionTicks»)', 'false'],
  [
    'a leader counts replicas only for entries of its own term',
    'leader',
    '«log.termAt(reached) === state.term»',
    'true',
  ],
  ["a leader's own entries count once they are durable", 'leader', 'voter === id ? «log.persisted»', 'log.lastIndex'],
  ['a commit needs more than half of the voters', 'quorum', 'Math.floor(«numbers.length» / 2)', '(numbers.length - 1)'],
  ['a read waits until a majority confirms the leader', 'leader', 'if («read.round <= confirmed»)', 'true'],
  ['a read waits for the next round', 'raft', '«beginRound(role)»', '0'],
  ["a read waits for the leader's first entry", 'raft', 'Math.max(log.committed, «role.firstIndex»)', '0'],
  [
    'the commit index sent to a follower stops at its last entry',
    'leader',
    '«Math.min(log.committed, last)»',
    'log.committed',
  ],
  [
    'leadership is transferred only to a peer with the whole log',
    'leader',
    '|| «followers.get(successor.id)?.match !== state.log.lastIndex»',
    'false',
  ],
  // Membership.
  ['membership changes happen one at a time', 'members', 'if («log.membersIndex > committed» ||', 'false'],
  [
    'a new leader commits an entry before changing membership',
    'members',
    '|| «leader.firstIndex > committed»',
    'false',
  ],
  ['a learner is promoted only after catching up', 'members', '«!hasCaughtUp(state, leader, changed)»', 'false'],
  ['truncating a membership entry reverts the change', 'log', 'while («this.membersIndex >= index»)', 'false'],
  // A follower's log.
  [
    'an append checks the term of the previous entry',
    'follower',
    '«termHere !== previousTerm»',
    'termHere === undefined',
  ],
  ['only conflicting entries are truncated', 'follower', '|| «log.termAt(entry.index) === entry.term»', 'false'],
  [
    'a follower acknowledges only the entries that it was sent',
    'follower',
    'Math.max(log.committed, «last»), round',
    'log.lastIndex',
  ],
  ['the commit index never decreases', 'follower', 'Math.max(«log.committed», append.committed)', '0'],
  ['a late snapshot discards no matching entries', 'follower', 'if («log.termAt(index) === indexTerm»)', 'false'],
  ['snapshot chunks are accepted only in order', 'follower', 'if («offset === partial.bytes»)', 'true'],
  [
    'chunks of different snapshots are not mixed',
    'follower',
    '= «incoming?.index === index && incoming.indexTerm === indexTerm»',
    'incoming !== null',
  ],
  // Durability.
  [
    'a message waits until the state it depends on is durable',
    'message-gate',
    '«this.#fresh».push(message)',
    'this.#ready',
  ],
  ['a vote is persisted', 'message-gate', '|| «vote !== last.vote» ||', 'false'],
  ['a term is persisted', 'message-gate', '|| «term !== last.term» ||', 'false'],
  [
    'a write that began before a truncation does not cover the new entries',
    'message-gate',
    'if («cuts === log.cuts»)',
    'true',
  ],
  ['only durable entries are applied', 'log', 'Math.min(this.committed, «this.persisted»)', 'Infinity'],
]
