// Rebalancing: decides which member of a consumer group is assigned which partition, and how a partition moves between
// members.

import { assert } from '../errors.js'

/**
 * A pure state machine. The caller supplies the threads, the cursors and the disk.
 *
 *   join, claim, leave, release   events
 *   next()                        actions: grants to persist, and partitions to revoke
 *   granted, refused              the outcome of a grant
 *
 * A partition has at most one owner at a time:
 *
 *   FREE --next()--> GRANTING to a member --granted--> OWNED --next()--> REVOKED, still the member's --release--> FREE
 *                        `--refused--> FREE                 `--- leave, from OWNED and REVOKED: FREE ---^
 *
 * Each grant raises the partition's generation, which fences the commits of former owners. Assignments differ in size
 * by at most one, and members keep their partitions as far as that allows.
 */
export class GroupAssignment {
  /** While the group is paused, every member's quota is 0. */
  isPaused = false
  /** Members that cannot react to a change. Their quota is what they have, unless all members are pinned. */
  readonly pinned = new Set<number>()
  /** Members that only finish their running calls. Their quota is 0. */
  readonly leaving = new Set<number>()
  readonly #partitions: Partition[]
  /** The members, in the order in which they joined. */
  readonly #members = new Set<number>()

  /** `generations` holds the last generation of each partition. */
  constructor(generations: readonly number[]) {
    this.#partitions = generations.map((generation) => ({ state: 'free', member: -1, generation, skipped: 0 }))
  }

  /** `generation` is the new partition's last generation. */
  addPartition(generation: number): void {
    this.#partitions.push({ state: 'free', member: -1, generation, skipped: 0 })
  }

  /** Whether no partition is owned or being granted. */
  get isVacant(): boolean {
    return this.#partitions.every(({ state }) => state === 'free')
  }

  /**
   * Records that this generation is in use, by a cursor reset or by a grant that the cursor log has lost. The partition's next grant uses a
   * higher one. A grant with a lower one is revoked, because its commits would be ignored.
   */
  skipGeneration(partition: number, generation: number): void {
    const known = this.#partitions[partition]
    if (known !== undefined) known.skipped = Math.max(known.skipped, generation)
  }

  has(member: number): boolean {
    return this.#members.has(member)
  }

  join(member: number): void {
    assert(!this.#members.has(member), 'a member joins once')
    this.#members.add(member)
  }

  /** Removes a member that has left or died. Returns false if it was already gone. */
  leave(member: number): boolean {
    if (!this.#members.delete(member)) return false
    for (const partition of this.#partitions) {
      // If a grant is still being written, its partition is freed once the write completes.
      if (partition.member === member && partition.state !== 'granting') free(partition)
    }
    return true
  }

  /** Frees a partition that the member gives up. Returns false if the member does not own the partition in that generation. */
  release(member: number, partition: number, generation: number): boolean {
    const held = this.#partitions[partition]
    if (!this.isHeld(member, partition, generation)) return false
    free(held)
    return true
  }

  /** Restores ownership that a member had before this state machine was created. Returns false if the partition has been granted since. */
  claim(member: number, partition: number, generation: number): boolean {
    const held = this.#partitions[partition]
    if (held?.state !== 'free' || held.generation !== generation || !this.#members.has(member)) return false
    if (isSuperseded(held)) return false
    held.state = 'owned'
    held.member = member
    return true
  }

  /** Whether any previously owned partition is now free. */
  get hasVacated(): boolean {
    return this.#partitions.some((partition) => partition.state === 'free' && lastGeneration(partition) > 0)
  }

  /** Whether a member's assignment is complete, meaning that no partition is still on its way to that member. */
  hasShare(member: number): boolean {
    if (this.isPaused || this.leaving.has(member)) return true
    const owned = this.#partitions.filter(({ state }) => state === 'owned')
    const own = owned.filter((partition) => partition.member === member).length
    const quota = this.#partitions.length / this.#staying.length
    return own >= (owned.length === this.#partitions.length ? Math.floor(quota) : Math.ceil(quota))
  }

  get #staying(): number[] {
    return [...this.#members].filter((member) => !this.leaving.has(member))
  }

  isHeld(member: number, partition: number, generation: number): boolean {
    const held = this.#partitions[partition]
    if (held === undefined || held.member !== member || held.generation !== generation) return false
    return held.state === 'owned' || held.state === 'revoked'
  }

  /** The next actions. Answer each grant with `granted` or `refused`, and each revocation with `release`. */
  next(): RebalanceSteps {
    const steps: RebalanceSteps = { grants: [], revocations: [] }
    const quotas = this.#quotas()
    this.#partitions.forEach((partition, number) => {
      if (partition.state === 'revoked') return
      const { member } = partition
      if (member === -1 || !this.#members.has(member)) return
      const quota = quotas.get(member)!
      if (quota > 0 && !(partition.state === 'owned' && isSuperseded(partition))) quotas.set(member, quota - 1)
      else if (partition.state === 'owned') {
        partition.state = 'revoked'
        steps.revocations.push({ member, partition: number })
      }
    })
    // Pending grants count towards a member's quota. Free partitions fill the rest.
    const belowQuota = [...this.#members].filter((member) => quotas.get(member)! > 0)
    this.#partitions.forEach((partition, number) => {
      if (partition.state !== 'free' || belowQuota.length === 0) return
      const member = belowQuota[0]
      const quota = quotas.get(member)! - 1
      quotas.set(member, quota)
      if (quota === 0) belowQuota.shift()
      partition.state = 'granting'
      partition.member = member
      partition.generation = lastGeneration(partition) + 1
      steps.grants.push({ member, partition: number, generation: partition.generation })
    })
    return steps
  }

  /** Call once the grant is persisted. Returns whether the member now owns the partition, since it may have left, or the generation been skipped. */
  granted({ member, partition, generation }: Grant): boolean {
    const held = this.#granting(partition, generation)
    if (!this.#members.has(member) || isSuperseded(held)) {
      free(held)
      return false
    }
    held.state = 'owned'
    return true
  }

  /** Call if the grant could not be persisted. Its generation is not reused, because the grant may still have reached the disk. */
  refused({ partition, generation }: Grant): void {
    free(this.#granting(partition, generation))
  }

  /** The member's partitions, and which of them it must release. */
  held(member: number): { partition: number; generation: number; isRevoked: boolean }[] {
    const held: ReturnType<GroupAssignment['held']> = []
    this.#partitions.forEach(({ state, member: holder, generation }, partition) => {
      if (holder !== member || (state !== 'owned' && state !== 'revoked')) return
      held.push({ partition, generation, isRevoked: state === 'revoked' })
    })
    return held
  }

  /** The quota of each member. The larger quotas go to the members that own the most partitions, so that fewer partitions move. */
  #quotas(): Map<number, number> {
    const counts = new Map<number, number>()
    for (const member of this.#members) counts.set(member, 0)
    if (this.isPaused) return counts
    for (const { member, state } of this.#partitions) {
      const count = counts.get(member)
      if (count !== undefined && state !== 'revoked' && !this.leaving.has(member)) counts.set(member, count + 1)
    }
    const staying = [...counts].filter(([member]) => !this.leaving.has(member))
    const movable = staying.filter(([member]) => !this.pinned.has(member))
    const most = (movable.length > 0 ? movable : staying).sort((left, right) => right[1] - left[1])
    for (const [member] of most) counts.set(member, 0)
    const toDivide = [...counts.values()].reduce((left, count) => left - count, this.#partitions.length)
    const least = Math.floor(toDivide / Math.max(most.length, 1))
    const extra = toDivide - least * most.length
    for (const [rank, [member]] of most.entries()) counts.set(member, least + (rank < extra ? 1 : 0))
    return counts
  }

  #granting(partition: number, generation: number): Partition {
    const held = this.#partitions[partition]
    assert(held.state === 'granting' && held.generation === generation, 'a grant is answered once')
    return held
  }
}

interface Partition {
  state: 'free' | 'granting' | 'owned' | 'revoked'
  /** -1 if the partition is free. */
  member: number
  /** The generation of the last grant. */
  generation: number
  /** See `skipGeneration`. */
  skipped: number
}

const lastGeneration = ({ generation, skipped }: Partition): number => Math.max(generation, skipped)
const isSuperseded = ({ generation, skipped }: Partition): boolean => skipped > generation

export interface Grant {
  member: number
  partition: number
  generation: number
}

export interface RebalanceSteps {
  grants: Grant[]
  revocations: { member: number; partition: number }[]
}

function free(partition: Partition): void {
  partition.state = 'free'
  partition.member = -1
}
