import {
  ACK_NUMBERS,
  ARENA_CHUNK_BYTES,
  LANE_ACKS_COUNT_AT,
  LANE_CLIENT_AT,
  LANE_FREE,
  LANE_LIFE_AT,
  LANE_OPEN,
  LANE_PARTITION_AT,
  LANE_RING_BYTES_AT,
  LANE_STATE_AT,
  LANE_WRITTEN_AT,
  LANES_MAX,
  laneAt,
  WRITER_LANE_GROUPS_AT,
  WRITER_LANES_CHANGED_AT,
  writerAt,
} from '../../runtime/memory/layout.js'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import { writerOfLane } from '../../runtime/memory/writer-word.js'

const LANES_PER_GROUP = 32
const NO_LANES: readonly number[] = []

/** The number of batches written from each lane at one moment. Batches beyond the acknowledged point are settled later. */
export interface WrittenSnapshot {
  lanes: readonly number[]
  counts: number[]
}

export const emptySnapshot = (): WrittenSnapshot => ({ lanes: NO_LANES, counts: [] })

/**
 * One thread's index of a writer's open lanes, by partition slot. When the writer's counter shows that lanes were opened or closed, the
 * groups of lanes whose own counters changed are read again.
 *
 * Invariant: a lane is in the list of `slotOf[lane]` and in no other; lists are replaced, never modified.
 */
export class LaneTable {
  readonly #memory: SharedMemory
  readonly #writer: number
  readonly #at: number
  #changedSeen = 0
  readonly #lanesMax: number
  readonly #groupsSeen: Int32Array
  readonly #slotOf: Int32Array
  readonly #bySlot = new Map<number, readonly number[]>()

  constructor(memory: SharedMemory, writer: number, lanesMax = LANES_MAX) {
    this.#lanesMax = lanesMax
    this.#groupsSeen = new Int32Array(Math.ceil(lanesMax / LANES_PER_GROUP))
    this.#slotOf = new Int32Array(lanesMax).fill(-1)
    this.#memory = memory
    this.#writer = writer
    this.#at = writerAt(writer)
  }

  of(slot: number): readonly number[] {
    const changed = this.#changed
    if (changed !== this.#changedSeen) {
      this.#changedSeen = changed
      this.#readGroups()
    }
    return this.#bySlot.get(slot) ?? NO_LANES
  }

  /**
   * Reads a partition's lanes and their written counts into `into`, and returns `into`. A lane can be released and reused for another
   * partition at any moment, but the change counter is incremented before the lane's first write to that partition. So if the counter is
   * unchanged after the read, the counts belong to this partition.
   */
  snapshot(slot: number, into: WrittenSnapshot = emptySnapshot()): WrittenSnapshot {
    const { words } = this.#memory
    const { counts } = into
    for (;;) {
      const lanes = this.of(slot)
      if (counts.length !== lanes.length) counts.length = lanes.length
      for (let index = 0; index < lanes.length; index++)
        counts[index] = Atomics.load(words, laneAt(lanes[index]) + LANE_WRITTEN_AT)
      into.lanes = lanes
      if (this.#changed === this.#changedSeen) return into
    }
  }

  get #changed(): number {
    return Atomics.load(this.#memory.words, this.#at + WRITER_LANES_CHANGED_AT)
  }

  #readGroups(): void {
    const groupsAt = this.#at + WRITER_LANE_GROUPS_AT
    for (let group = 0; group < this.#groupsSeen.length; group++) {
      const changed = Atomics.load(this.#memory.words, groupsAt + group)
      if (changed === this.#groupsSeen[group]) continue
      this.#groupsSeen[group] = changed
      const end = Math.min((group + 1) * LANES_PER_GROUP, this.#lanesMax)
      for (let lane = group * LANES_PER_GROUP; lane < end; lane++) this.#read(lane)
    }
  }

  #read(lane: number): void {
    const { words } = this.#memory
    const at = laneAt(lane)
    const isMine = Atomics.load(words, at + LANE_STATE_AT) === LANE_OPEN && writerOfLane(words, lane) === this.#writer
    const slot = isMine ? words[at + LANE_PARTITION_AT] : -1
    const before = this.#slotOf[lane]
    if (slot === before) return
    this.#slotOf[lane] = slot
    if (before >= 0)
      this.#replace(
        before,
        this.#bySlot.get(before)!.filter((other) => other !== lane),
      )
    if (slot >= 0) this.#replace(slot, [...(this.#bySlot.get(slot) ?? NO_LANES), lane])
  }

  #replace(slot: number, lanes: readonly number[]): void {
    if (lanes.length === 0) this.#bySlot.delete(slot)
    else this.#bySlot.set(slot, lanes)
  }
}

/** Returns all of the writer's open lanes. */
export const openLanes = (memory: SharedMemory, writer: number, lanesMax = LANES_MAX): number[] =>
  allOpenLanes(memory, lanesMax).filter((lane) => writerOfLane(memory.words, lane) === writer)

/** Returns all open lanes to the partition. */
export const lanesOfSlot = (memory: SharedMemory, slot: number): number[] =>
  allOpenLanes(memory, LANES_MAX).filter((lane) => memory.words[laneAt(lane) + LANE_PARTITION_AT] === slot)

function allOpenLanes(memory: SharedMemory, lanesMax: number): number[] {
  const lanes: number[] = []
  for (let lane = 0; lane < lanesMax; lane++) {
    const at = laneAt(lane)
    const state = Atomics.load(memory.words, at + LANE_STATE_AT)
    // Slots are claimed in ascending order, so stop at the first one that was never used. Check the state too, because a slot that is being
    // claimed for the first time also has incarnation 0.
    if (state === LANE_FREE && Atomics.load(memory.words, at + LANE_LIFE_AT) === 0) break
    if (state === LANE_OPEN) lanes.push(lane)
  }
  return lanes
}

/** Each open lane of any writer, with its thread's client slot, its partition's slot, and the memory that it occupies. */
export function* laneUses({ words }: SharedMemory): Iterable<{ client: number; slot: number; bytes: number }> {
  for (let lane = 0; lane < LANES_MAX; lane++) {
    const at = laneAt(lane)
    if (Atomics.load(words, at + LANE_STATE_AT) !== LANE_OPEN) continue
    const bytes = words[at + LANE_RING_BYTES_AT] + words[at + LANE_ACKS_COUNT_AT] * ACK_NUMBERS * 8
    yield {
      client: words[at + LANE_CLIENT_AT],
      slot: words[at + LANE_PARTITION_AT],
      bytes: Math.ceil(bytes / ARENA_CHUNK_BYTES) * ARENA_CHUNK_BYTES,
    }
  }
}
