// The rules by which Raft peers decide: each with the place in packages/cluster/dist/raft/ that holds it, between «», and what stands
// there without the rule, as in lease-rules.mjs.

/** Rule, file, place, without it. @type {[string, string, string, string][]} */
export const RAFT_RULES = [
  // Terms and votes.
  ['an old request is refused', 'raft', 'if («term < state.term»)', 'false'],
  ['a later term makes a follower', 'raft', '|| («term > state.term && !isElection»)', 'false'],
  ['a peer votes once in a term', 'election', '«state.vote === from || state.vote === 0»', 'true'],
  ['a new term has a new vote', 'state', 'if («term > state.term»)\n        state.vote', 'false'],
  ['a vote is kept through its term', 'state', 'if («term > state.term»)\n        state.vote', 'true'],
  [
    'who leads has the later last term',
    'election',
    '«lastTerm > log.lastTerm || (lastTerm === log.lastTerm && lastIndex >= log.lastIndex)»',
    'lastIndex >= log.lastIndex',
  ],
  ['who leads has the longer log', 'election', '«lastIndex >= log.lastIndex»', 'true'],
  [
    'who stands for election asks first',
    'election',
    'isVoter(state))\n        campaign(state, { isPreVote: «true»',
    'false',
  ],
  ['who asks first gets no vote', 'election', 'isGranted && «!isPreVote»', 'true'],
  ['who hears its leader votes for nobody', 'election', 'if («isLed && !request.isTransfer»)', 'false'],
  ['an answer counts for its own kind of question', 'election', '|| «role.isPreVote !== vote.isPreVote»', 'false'],
  [
    'an answer counts for its own term',
    'election',
    'if («vote.isPreVote && vote.isGranted && vote.term !== term + 1»)',
    'false',
  ],
  ["a peer's own vote counts once it is durable", 'election', '«gate.persistedTerm === term»', 'true'],
  ['learners have no vote', 'state', 'filter(({ isVoter }) => «isVoter»)', 'true'],
  ['a majority of votes is more than half', 'quorum', '«voters.length / 2»', 'voters.length / 2 - 1'],
  // The leader.
  ['a leader without a majority gives up', 'leader', 'if («!isMajority(votersOf(state), isActive)»)', 'false'],
  ['a leader whose disk hangs gives up', 'leader', 'if («gate.ticksWriting >= settings.electionTicks»)', 'false'],
  ['a leader commits by entries of its own term', 'leader', '«log.termAt(reached) === state.term»', 'true'],
  ["a leader's own entries count once they are durable", 'leader', 'voter === id ? «log.persisted»', 'log.lastIndex'],
  ['a majority of disks is more than half', 'quorum', 'Math.floor(«numbers.length» / 2)', '(numbers.length - 1)'],
  ['a read waits until a majority follows', 'leader', 'if («read.round <= confirmed»)', 'true'],
  ['a read waits for the next round', 'raft', '«beginRound(role)»', '0'],
  ["a read waits for the leader's first entry", 'raft', 'Math.max(log.committed, «role.firstIndex»)', '0'],
  ['followers hear what they have of the committed', 'leader', '«Math.min(log.committed, last)»', 'log.committed'],
  [
    'a successor has the whole log',
    'leader',
    '|| «followers.get(successor.id)?.match !== state.log.lastIndex»',
    'false',
  ],
  // Members.
  ['members change one at a time', 'members', 'if («log.membersIndex > committed» ||', 'false'],
  ['a new leader commits before members change', 'members', '|| «leader.firstIndex > committed»', 'false'],
  ['who gets a vote has caught up', 'members', '«!hasCaughtUp(state, leader, changed)»', 'false'],
  ['members go with their entry', 'log', 'while («this.membersIndex >= index»)', 'false'],
  // A follower's log.
  ['logs agree before the first new entry', 'follower', '«termHere !== previousTerm»', 'termHere === undefined'],
  ['entries are cut where they differ alone', 'follower', '|| «log.termAt(entry.index) === entry.term»', 'false'],
  ['a follower answers for what it was sent', 'follower', 'Math.max(log.committed, «last»), round', 'log.lastIndex'],
  ['what is committed stays so', 'follower', 'Math.max(«log.committed», append.committed)', '0'],
  ['a late snapshot takes nothing back', 'follower', 'if («log.termAt(index) === indexTerm»)', 'false'],
  ['chunks come in their order', 'follower', 'if («offset === partial.bytes»)', 'true'],
  [
    'chunks belong to one snapshot',
    'follower',
    '= «incoming?.index === index && incoming.indexTerm === indexTerm»',
    'incoming !== null',
  ],
  // The disk.
  ['a message waits for what it depends on', 'message-gate', '«this.#fresh».push(message)', 'this.#ready'],
  ['a vote is written', 'message-gate', '|| «vote !== last.vote» ||', 'false'],
  ['a term is written', 'message-gate', '|| «term !== last.term» ||', 'false'],
  ['entries that replace others are not durable yet', 'message-gate', 'if («cuts === log.cuts»)', 'true'],
  ['what is applied is on the disk', 'log', 'Math.min(this.committed, «this.persisted»)', 'Infinity'],
]
