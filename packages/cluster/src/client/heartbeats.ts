// Keeps a client's consumers in their groups. Each consumer keeps one long poll open at the group coordinator. The poll is its heartbeat,
// and the reply reports any rebalance. Heartbeats continue while the consumers' own threads are busy.

import type { Attendance, DistantMember } from '@walrus-log/actors/internal/log/forward/protocol/destination.js'
import { type Blockage, hasNewQuestion } from '@walrus-log/core'
import { isSameShares } from '../groups/session-timeout.js'

/** Calls the current group coordinator until it replies or the member is abandoned. */
export type AskCoordinator = (member: () => DistantMember | undefined) => Promise<Attendance | null>

interface Session {
  member: DistantMember
  blockage: () => Blockage
  /** Resolves the pending `attend` call. Calling it again has no effect until the member's next `attend` call. */
  resolve: (attendance: Attendance | undefined) => void
  reject: (error: unknown) => void
}

export class Heartbeats {
  readonly #ask: AskCoordinator
  readonly #sessions = new Map<number, Session>()

  constructor(ask: AskCoordinator) {
    this.#ask = ask
  }

  /** See `Destination.attend`. */
  attend(member: DistantMember, blockage = (): Blockage => ({})): Promise<Attendance | undefined> {
    this.forget(member.id)
    return new Promise((resolve, reject) => {
      const session = { member, blockage, resolve, reject }
      this.#sessions.set(member.id, session)
      void this.#poll(session)
    })
  }

  async #poll(session: Session): Promise<void> {
    const { id } = session.member
    const isWanted = (): boolean => this.#sessions.get(id) === session
    try {
      while (isWanted()) {
        const attendance = await this.#ask(() =>
          isWanted() ? { ...session.member, ...session.blockage() } : undefined,
        )
        if (attendance === null) continue
        const { shares, isAssigned, moves } = attendance
        const hasChanged =
          moves.length > 0 ||
          hasNewQuestion(attendance, session.member) ||
          isPaused(shares) !== isPaused(session.member.shares ?? []) ||
          isAssigned !== session.member.isAssigned ||
          !isSameShares(shares, session.member.shares)
        // The coordinator needs no marks, and those of thousands of partitions might not fit in a message.
        session.member = { ...session.member, shares: shares.map(({ marks: _marks, ...share }) => share), isAssigned }
        session.member.asked &&= attendance.questions?.map(({ id }) => id) ?? []
        if (hasChanged) session.resolve(attendance)
      }
    } catch (error) {
      if (isWanted()) this.#sessions.delete(id)
      session.reject(error)
    }
  }

  /** The members that have joined their groups. */
  get joined(): number[] {
    return [...this.#sessions].filter(([, { member }]) => member.shares !== null).map(([id]) => id)
  }

  /** Stops the member's heartbeats. */
  forget(id: number): void {
    this.#sessions.get(id)?.resolve(undefined)
    this.#sessions.delete(id)
  }
}

const isPaused = (shares: readonly { isPaused?: true }[]): boolean => shares.some((share) => share.isPaused)
