import { closedError } from '@walrus-log/actors/internal/log/common/errors.js'
import type { Attendance, DistantMember } from '@walrus-log/actors/internal/log/forward/protocol/destination.js'
import type { OwnedLog } from '@walrus-log/actors/internal/log/raw/served-log.js'
import {
  type Assignment,
  assert,
  CURSOR_TOPIC,
  type GroupAnswer,
  type GroupChange,
  type GroupCursors,
  type GroupName,
  type GroupQuestion,
  type MemberAnswer,
  type OffsetBounds,
  RunningClock,
  systemErrorCode,
  withCode,
} from '@walrus-log/core'
import { GroupCoordinator } from '../groups/coordinator.js'
import { SESSION_TIMEOUT_MS } from '../groups/session-timeout.js'
import type { SharedMachine } from './shared-machine.js'

/** How often a new owner checks whether a process that has not connected is still alive. */
const POLL_MS = 10
/** The pause before a member claims its partitions again, if a full disk has kept its topic or the cursors from opening. */
const DISK_FULL_MS = 250

/**
 * Runs the cluster's group coordinator on a shared log's cursors. A cluster's new coordinator waits a fixed time for the members of its
 * predecessor. This one knows which processes are alive, so it waits only until those have claimed their partitions.
 */
export class OwnerGroups {
  readonly #machine: SharedMachine
  readonly #opened: Promise<OwnedLog>
  /** Until all have claimed: by process that has connected, its members that have not. */
  #unclaimed: Map<string, Set<number>> | undefined = new Map()
  readonly #claimed: Promise<void>
  /** Counts the claims that a full disk has put off. */
  #claimsDelayed = 0
  #starting: Promise<GroupCoordinator> | undefined
  #coordinator: GroupCoordinator | undefined
  #isClosed = false

  constructor(machine: SharedMachine, opened: Promise<OwnedLog>) {
    this.#machine = machine
    this.#opened = opened
    this.#claimed = opened.then(() => this.#awaitClaims())
  }

  /** A frozen process loses its partitions at the time limit, as it would under the previous owner. */
  async #awaitClaims(): Promise<void> {
    const clock = new RunningClock(this.#machine)
    let untilMs = clock.nowMs() + SESSION_TIMEOUT_MS
    while (!this.#isClosed && clock.nowMs() < untilMs && !this.#haveAllClaimed()) {
      const delayed = this.#claimsDelayed
      await new Promise<void>((resolve) => clock.after(POLL_MS, resolve))
      // That member is alive, and its jobs must not start elsewhere.
      if (this.#claimsDelayed > delayed) untilMs = clock.nowMs() + SESSION_TIMEOUT_MS
    }
    this.#unclaimed = undefined
  }

  #haveAllClaimed(): boolean {
    try {
      return this.#machine.consumers().every((process) => this.#unclaimed!.get(process)?.size === 0)
    } catch {
      // If the folder cannot be listed, the time limit decides.
      return false
    }
  }

  /** Call when a process has connected. Remove each member from the result once it has claimed its partitions, or cannot. */
  expect(process: string, members: readonly number[]): Set<number> {
    const unclaimed = new Set(members)
    this.#unclaimed?.set(process, unclaimed)
    return unclaimed
  }

  #start(): Promise<GroupCoordinator> {
    this.#starting ??= this.#opened
      .then(async (log) => {
        const parts = await log.coordinatorParts()
        if (this.#isClosed) throw closedError()
        const endsOf = async (topic: string, partition: number): Promise<OffsetBounds> => {
          const { createdMs } = await log.configOf(topic)
          return log.calls.ends({ topic, createdMs, partition }, null)
        }
        this.#coordinator = new GroupCoordinator({ ...parts, machine: this.#machine, claimed: this.#claimed, endsOf })
        return this.#coordinator
      })
      .catch((error) => {
        this.#starting = undefined
        throw error
      })
    return this.#starting
  }

  /** The coordinator, once it knows that the claims have ended. It learns that first, because it has waited for `#claimed` since its start. */
  async #ready(): Promise<GroupCoordinator> {
    const coordinator = await this.#start()
    await this.#claimed
    return coordinator
  }

  /** Does nothing unless the member `isWanted` by the time that the coordinator has started. */
  async attend(member: DistantMember, isWanted: () => boolean): Promise<Attendance | null> {
    const log = await this.#opened
    const ready = await Promise.all([log.configOf(member.topic, member.createdMs), this.#start()]).catch((error) => {
      // A full disk would not have ended this membership under the previous owner, so let the member call again.
      if (member.shares === null || systemErrorCode(withCode(error)) !== 'DISK_FULL') throw error
      this.#claimsDelayed++
      return new Promise<undefined>((resolve) => this.#machine.after(DISK_FULL_MS, () => resolve(undefined)))
    })
    if (ready === undefined || !isWanted()) return null
    const [{ partitions }, coordinator] = ready
    return coordinator.attend(member, partitions)
  }

  leave(id: number): void {
    this.#coordinator?.leave(id)
  }

  async groups(topic: string | null): Promise<GroupCursors[]> {
    // Do not create the cursor log just to list its groups.
    if (this.#starting === undefined && !(await (await this.#opened).hasCursors())) return []
    const groups = await (await this.#start()).groups(topic ?? undefined)
    return (await (await this.#opened).coordinatorParts()).withApplying(groups)
  }

  async change(change: GroupChange): Promise<void> {
    const log = await this.#opened
    const [config, coordinator] = await Promise.all([log.configOf(change.topic, change.createdMs), this.#ready()])
    const isChanged = await coordinator.change(change, config.partitions)
    assert(isChanged, 'a coordinator that is ready puts no change off')
    if (config.durability === 'store') await log.calls.stored(false, CURSOR_TOPIC)
  }

  async ask(request: GroupQuestion): Promise<GroupAnswer> {
    const log = await this.#opened
    const [config, coordinator] = await Promise.all([log.configOf(request.topic, request.createdMs), this.#ready()])
    const answer = await coordinator.ask(request, config.partitions)
    assert(answer !== null, 'a coordinator that is ready puts no question off')
    // The members have not failed to answer, so let the caller ask the next owner.
    if (this.#isClosed && request.question.kind === 'list') throw closedError()
    return answer
  }

  answer(answer: MemberAnswer): void {
    this.#coordinator?.answer(answer)
  }

  /** See `OwnerHooks.members`. */
  members(name: GroupName, createdMs: number | undefined): Assignment[] | 'unknown' {
    if (this.#coordinator !== undefined && createdMs !== undefined)
      return this.#coordinator.members({ ...name, createdMs })
    return this.#unclaimed === undefined ? [] : 'unknown'
  }

  close(): void {
    this.#isClosed = true
    this.#coordinator?.close(closedError())
  }
}
