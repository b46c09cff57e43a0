// Leader election. A peer that hears from no leader first runs a pre-vote, which changes no state, so a node that was cut off cannot
// disrupt the leader when it returns. If a majority agrees, the peer starts a new term and requests real votes.

import { becomeLeader } from './leader.js'
import type { Vote, VoteRequest } from './messages.js'
import { isMajority } from './quorum.js'
import { becomeFollower, isVoter, type PeerState, restartTimer, send, votersOf } from './state.js'

/** Advances the election timer of a follower or candidate. */
export function tickElection(state: PeerState): void {
  if (++state.ticks < state.ticksMax) return
  state.leader = 0
  if (isVoter(state)) campaign(state, { isPreVote: true, isTransfer: false })
  else restartTimer(state)
}

export function campaign(state: PeerState, how: { isPreVote: boolean; isTransfer: boolean }): void {
  const { isPreVote, isTransfer } = how
  const { log, id } = state
  restartTimer(state)
  state.leader = 0
  state.role = { kind: 'candidate', isPreVote, votes: new Map() }
  if (!isPreVote) {
    state.term++
    state.vote = id
  }
  const term = isPreVote ? state.term + 1 : state.term
  const { lastIndex, lastTerm } = log
  for (const voter of votersOf(state)) {
    if (voter !== id) send(state, voter, { type: 'voteRequest', term, isPreVote, isTransfer, lastIndex, lastTerm })
  }
  // A candidate's real vote for itself counts only once it is durable.
  if (isPreVote) count(state, id, true)
}

/** Called when a write has reached the disk. */
export function countOwnVote(state: PeerState): void {
  const { role, term, id, gate } = state
  if (role.kind === 'candidate' && !role.isPreVote && gate.persistedTerm === term) count(state, id, true)
}

function count(state: PeerState, from: number, isGranted: boolean): void {
  const { role } = state
  if (role.kind !== 'candidate') return
  role.votes.set(from, isGranted)
  const voters = votersOf(state)
  if (isMajority(voters, (id) => role.votes.get(id) === true)) {
    if (role.isPreVote) campaign(state, { isPreVote: false, isTransfer: false })
    else becomeLeader(state)
  } else if (isMajority(voters, (id) => role.votes.get(id) === false)) becomeFollower(state, state.term, 0)
}

export function onVoteRequest(state: PeerState, request: VoteRequest): void {
  const { from, isPreVote, lastIndex, lastTerm } = request
  const { log, settings } = state
  // Ignore candidates while a leader is active.
  const hasLeader = state.leader !== 0 && state.ticks < settings.electionTicks
  if (request.term > state.term) {
    if (hasLeader && !request.isTransfer) return
    if (!isPreVote) becomeFollower(state, request.term, 0)
  }
  const isFree = state.vote === from || state.vote === 0
  const isUpToDate = lastTerm > log.lastTerm || (lastTerm === log.lastTerm && lastIndex >= log.lastIndex)
  const isGranted = isUpToDate && (isFree || (isPreVote && request.term > state.term))
  if (isGranted && !isPreVote) {
    state.vote = from
    restartTimer(state)
  }
  send(state, from, { type: 'vote', term: isGranted ? request.term : state.term, isPreVote, isGranted })
}

export function onVote(state: PeerState, vote: Vote): void {
  const { role, term } = state
  if (role.kind !== 'candidate' || role.isPreVote !== vote.isPreVote) return
  // Ignore a stale reply to a pre-vote for another term.
  if (vote.isPreVote && vote.isGranted && vote.term !== term + 1) return
  count(state, vote.from, vote.isGranted)
}

/** The leader is transferring leadership to this peer. */
export function onTakeOver(state: PeerState): void {
  if (state.role.kind !== 'leader') campaign(state, { isPreVote: false, isTransfer: true })
}
