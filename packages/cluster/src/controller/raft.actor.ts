import path from 'node:path'
import { type ActorContext, type ActorRef, defineActor } from '@walrus-log/actors'
import { type Machine, thisMachine } from '../machine.js'
import type { MembersChange, ProposalResult, Raft, RaftMember, RaftMessage, RaftStatus } from '../raft/raft.js'
import { Peer, type RaftUser as PeerUser } from './peer.js'

export interface RaftUser extends Omit<PeerUser, 'send'> {
  /** `lastIndex` is the end of the peer's log. */
  send(messages: RaftMessage[], lastIndex: number): void
  /** Reports that the peer's log ends with this entry, which has been applied. */
  settled(index: number, voters: number[]): void
  /** Reports whether the peer's disk is hanging, on the first tick and after each change. */
  hangs(isHanging: boolean): void
}

/** A node's peer in the metadata Raft group, on its own thread. */
export interface RaftPeer {
  receive(message: RaftMessage): void
  propose(data: Uint8Array): ProposalResult
  /** The result arrives through `RaftUser.answered`. */
  read(id: number): void
  changeMembers(change: MembersChange): ProposalResult
  transferLead(to: number): void
  compact(index: number, data: Uint8Array): void
  /** Reports that a node's process has exited. If it was the Raft leader, the election need not wait for a timeout. */
  miss(node: number): void
  /** Sets disk space aside, or replaces what has been used of it, so that trims commit on full disks. */
  fillReserve(): void
  status(): RaftStatus
}

export interface RaftPeerOptions {
  id: number
  directory: string
  founding?: { members: RaftMember[]; data: Uint8Array } | undefined
  user: ActorRef<RaftUser>
}

/** The segment size. Metadata entries are small, but a whole snapshot must fit in one record. */
const SEGMENT_BYTES = 16 * 1024 * 1024
/** The interval between ticks. It is long, because each tick and heartbeat wakes threads even in an idle cluster. */
const TICK_MS = 500
/** The election timeout, in ticks. A silent peer is detected after 2 to 4.5 s. */
const ELECTION_TICKS = 5
const HEARTBEAT_TICKS = 2
/** The tick interval for about a second after the leader's process exits. The normal interval then resumes, to allow for slow disks and networks. */
const HURRIED_TICK_MS = 30
const HURRIED_TICKS = 35
/** How many entries are kept from before a snapshot. A peer that lags by no more than this does not need the snapshot. */
const ENTRIES_KEPT = 1000
/** Enough for a few thousand trims. */
const RESERVE_BYTES = 1024 * 1024

/** Defines the peer's actor. `onMade` lets a simulation check invariants. */
export const raftPeerOn = (machine: Machine, segmentBytes: number = SEGMENT_BYTES, onMade?: (raft: Raft) => void) =>
  defineActor<RaftPeer, RaftPeerOptions>(({ args, timers, fail, signal }: ActorContext<RaftPeer, RaftPeerOptions>) => {
    const { id, directory, founding, user } = args
    let settled = 0
    const turn = (): void => {
      try {
        peer.turn()
        const { lastIndex, applied, members } = raft.status
        if (applied !== lastIndex || applied === settled) return
        settled = applied
        void reliable.settled(
          applied,
          members.flatMap(({ id, isVoter }) => (isVoter ? id : [])),
        )
      } catch (error) {
        fail(error as Error, 'restart')
      }
    }
    let isTurnDue = false
    /** Defers the turn, so that the output for messages that arrive together is written and sent together. */
    const turnLater = (): void => {
      if (isTurnDue) return
      isTurnDue = true
      machine.soon(() => {
        isTurnDue = false
        if (!signal.aborted) turn()
      })
    }
    const reliable = user.tell.with({ onFull: 'wait' })
    const peer = new Peer({
      id,
      machine,
      segmentBytes,
      directory: path.join(directory, 'raft'),
      random: machine.random,
      electionTicks: ELECTION_TICKS,
      heartbeatTicks: HEARTBEAT_TICKS,
      entriesKept: machine.sooner?.(ENTRIES_KEPT) ?? ENTRIES_KEPT,
      ...(founding && { founding }),
      user: {
        // A message may be dropped if the mailbox is full, because Raft resends it.
        send: (messages) => void user.offer.send(messages, raft.status.lastIndex),
        restored: (snapshot) => void reliable.restored(snapshot),
        applied: (entries) => void reliable.applied(entries),
        answered: (reads) => void reliable.answered(reads),
        contradicted: (reason) => void user.offer.contradicted(reason),
      },
      onSynced: turnLater,
      onFailed: (error) => fail(error as Error, 'restart'),
    })
    const { raft } = peer
    onMade?.(raft)
    let isHanging: boolean | undefined
    timers.every('tick', TICK_MS, () => {
      raft.tick()
      if (raft.isHanging !== isHanging) void reliable.hangs(raft.isHanging)
      isHanging = raft.isHanging
      turn()
    })
    const hurry = (gone: number, ticksLeft: number): void => {
      // All peers learn of the exit at the same time. Jitter makes a split vote less likely.
      timers.once('hurry', HURRIED_TICK_MS * (0.5 + machine.random()), () => {
        if (![0, gone].includes(raft.status.leader)) return
        raft.hurry()
        turn()
        if (ticksLeft > 1) hurry(gone, ticksLeft - 1)
      })
    }
    signal.addEventListener('abort', () => peer.close())
    // A sole voter becomes leader at once.
    raft.tick()
    turnLater()

    return {
      receive(message) {
        peer.receive(message)
        turnLater()
      },
      propose(data) {
        turnLater()
        return raft.propose(data)
      },
      read(read) {
        raft.read(read)
        turnLater()
      },
      changeMembers(change) {
        turnLater()
        return raft.changeMembers(change)
      },
      transferLead(to) {
        raft.transferLead(to)
        turnLater()
      },
      compact(index, data) {
        raft.compact(index, data)
        turnLater()
      },
      miss(node) {
        if (raft.status.leader !== node) return
        for (let tick = 0; tick < ELECTION_TICKS; tick++) raft.hurry()
        hurry(node, HURRIED_TICKS)
        turnLater()
      },
      fillReserve: () => peer.fillReserve(machine.sooner?.(RESERVE_BYTES) ?? RESERVE_BYTES),
      status: () => raft.status,
    }
  })

export default raftPeerOn(thisMachine)
