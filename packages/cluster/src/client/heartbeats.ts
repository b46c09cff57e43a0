// Keeps a client's consumers in their groups. Each has one long poll open at the group coordinator, which is its heartbeat and whose answer
// reports a rebalance. Heartbeats continue while the consumers' own threads are busy.

import type { Attendance, DistantMember } from '@walrus-log/actors'
import { systemErrorCode } from '@walrus-log/core'
import { isSameShares } from '../groups/session-timeout.js'

/** Asks the current group coordinator until it answers or the member is abandoned. */
export type AskCoordinator = (member: () => DistantMember | undefined) => Promise<Attendance | null>

interface Attending {
  member: DistantMember
  /** Of the caller that waits for news. Once it is told, there is none until the member's next heartbeat. */
  resolve: (attendance: Attendance | undefined) => void
  reject: (error: unknown) => void
}

export class Heartbeats {
  readonly #ask: AskCoordinator
  readonly #attending = new Map<number, Attending>()

  constructor(ask: AskCoordinator) {
    this.#ask = ask
  }

  /** See `Destination.attend`. */
  attend(member: DistantMember): Promise<Attendance | undefined> {
    this.forget(member.id)
    return new Promise((resolve, reject) => {
      const attending = { member, resolve, reject }
      this.#attending.set(member.id, attending)
      void this.#goOn(attending)
    })
  }

  async #goOn(attending: Attending): Promise<void> {
    const { id } = attending.member
    const isWanted = (): boolean => this.#attending.get(id) === attending
    try {
      while (isWanted()) {
        const attendance = await this.#ask(() => (isWanted() ? attending.member : undefined)).catch(unlessDropped)
        if (attendance === null) continue
        const { shares, isAssigned, moves } = attendance
        const isNews =
          moves.length > 0 ||
          isPaused(shares) !== isPaused(attending.member.shares ?? []) ||
          isAssigned !== attending.member.isAssigned ||
          !isSameShares(shares, attending.member.shares)
        attending.member = { ...attending.member, shares, isAssigned }
        if (isNews) attending.resolve(attendance)
      }
    } catch (error) {
      if (isWanted()) this.#attending.delete(id)
      attending.reject(error)
    }
  }

  /** The member gives no heartbeat any more. */
  forget(id: number): void {
    this.#attending.get(id)?.resolve(undefined)
    this.#attending.delete(id)
  }
}

const isPaused = (shares: readonly { isPaused?: true }[]): boolean => shares.some((share) => share.isPaused)

/** An older node may drop a member while it holds the member's call. The next call brings the member back into its group. */
function unlessDropped(error: unknown): null {
  if (systemErrorCode(error) !== 'CONSUMER_FENCED') throw error
  return null
}
