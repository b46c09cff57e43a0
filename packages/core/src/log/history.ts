// A partition's history of epochs, which shows whether an offset still refers to the same record. Pure.
//
// A takeover, a restore, a rescue or a power failure can shorten a log, and new records then reuse offsets. So every open and every
// failover starts an epoch, whether or not a loss is known. An offset and its epoch identify one record permanently. An epoch's id is
// its start time, because a restored log cannot know which ids were used after its backup. While the clock is behind the last id, ids
// rise by unpredictable steps instead.
//
// Invariants: a history is not empty; it begins at offset 0; ids and offsets increase.

import { assert } from '../errors.js'

/** The property names are part of the disk and wire formats. */
export interface Epoch {
  /** The start time, in Unix milliseconds, unless the clock was behind: see `nextEpochId`. */
  readonly id: number
  /** The offset of the epoch's first record. The epoch ends where the next one begins. */
  readonly offset: number
  /** The id of the last epoch that was merged into this one. */
  readonly idLast?: number
  /** Kafka's leader epoch: the lowest lease epoch of this epoch's batches. Set only if records may have been lost just before this epoch. */
  readonly leaderEpoch?: number
  /** Set if damage caused that loss. Unlike other losses, it may have taken records for which older ones were trimmed or compacted. */
  readonly followsDamage?: true
}

export type History = readonly Epoch[]

/** An epoch that follows a loss. */
export type Divergence = Epoch & {
  /** The first lease epoch after the loss. */
  readonly leaderEpoch: number
}

/** The maximum number of epochs that do not follow a known loss. Above this limit, the oldest is merged into its predecessor. */
const ORDINARY_EPOCHS_MAX = 16
/** The maximum number of epochs in total. Above this limit, the oldest is merged even if it is a divergence. */
const EPOCHS_MAX = 100
/** Leader epochs count the seconds since this date, so they fit in Kafka's 31 bits until 2094. */
const LEADER_EPOCH_ORIGIN_MS = Date.UTC(2026, 0, 1)
/** Clock readings after this date are ignored. A leader epoch never decreases, so one wrong clock could permanently exhaust the 31 bits. */
const LEADER_EPOCH_CLOCK_MS_MAX = Date.UTC(2093, 0, 1)

export const firstHistory = (id: number): History => [{ id, offset: 0 }]

export const isDivergence = (epoch: Epoch): epoch is Divergence => epoch.leaderEpoch !== undefined

const leaderEpochAt = (dateMs: number): number =>
  dateMs > LEADER_EPOCH_CLOCK_MS_MAX ? 0 : Math.floor((dateMs - LEADER_EPOCH_ORIGIN_MS) / 1000)

/** The leader epoch for a single host that opens with no known loss. Subtracts 1, so that a loss in the same second gets a higher epoch. */
export const leaderEpochOfOpening = (id: number): number => leaderEpochAt(id) - 1

/**
 * Converts a single host's history for Kafka clients. Each open counts as a divergence, because the disk may have been rolled back to a
 * snapshot. Its leader epoch is derived from the clock. The topic's initial epoch is omitted, as are the failovers of a former cluster (up
 * to `clusterEpochId`), which clients know by other numbers.
 */
export function asDivergences(history: History, createdMs: number, clusterEpochId = -1): Divergence[] {
  const isOpening = ({ id }: Epoch): boolean => id > clusterEpochId
  let leaderEpoch = 0
  return history
    .filter((epoch) => (isOpening(epoch) && epoch.id !== createdMs) || isDivergence(epoch))
    .map((epoch) => {
      leaderEpoch = Math.max(leaderEpoch, epoch.leaderEpoch ?? 0, isOpening(epoch) ? leaderEpochOfOpening(epoch.id) : 0)
      return { ...epoch, leaderEpoch }
    })
}

/** A leader epoch higher than `last` and than any epoch of the lost records. Kafka clients ignore a leader whose epoch has decreased. */
export const leaderEpochAfterLoss = (last: number, nowMs: number): number => Math.max(last + 1, leaderEpochAt(nowMs))

/**
 * The current time, if that is after the last id. Otherwise `skipped` ids are left out: a lost branch of the log may have continued from
 * the same history, and must not have chosen the same id. By default, the clock's milliseconds serve as a random number.
 */
export function nextEpochId(history: History, nowMs: number, skipped = Math.abs(Math.floor(nowMs)) % 1000): number {
  const { id, idLast = id } = history.at(-1)!
  return Math.floor(nowMs) > idLast ? Math.floor(nowMs) : idLast + 1 + skipped
}

/** Appends an epoch that begins at the partition's end, and drops epochs that have no records left. */
export function withEpoch(history: History, epoch: Epoch): History {
  assert(epoch.id >= nextEpochId(history, 0), 'the ids of epochs rise')
  const epochs = history.filter(({ offset }) => offset < epoch.offset)
  const leaderEpoch = epoch.leaderEpoch ?? history.slice(epochs.length).findLast(isDivergence)?.leaderEpoch
  const followsDamage = [...history.slice(epochs.length), epoch].some((each) => each.followsDamage)
  epochs.push({
    id: epoch.id,
    offset: epoch.offset,
    ...(leaderEpoch !== undefined && { leaderEpoch }),
    ...(followsDamage && { followsDamage }),
  })
  const ordinary = epochs.slice(1).filter((each) => !isDivergence(each))
  const merged = ordinary.length > ORDINARY_EPOCHS_MAX ? ordinary[0] : epochs.length > EPOCHS_MAX && epochs[1]
  if (merged) {
    const at = epochs.indexOf(merged) - 1
    epochs.splice(at, 2, { ...epochs[at], idLast: merged.idLast ?? merged.id })
  }
  return epochs
}

export const epochAt = (history: History, offset: number): Epoch => history.findLast((epoch) => epoch.offset <= offset)!

const hasId = ({ id, idLast = id }: Epoch, wanted: number): boolean => wanted >= id && wanted <= idLast

/**
 * Whether the record now at `offset` was written in epoch `id`. A null id comes from a release that recorded no epochs, and matches
 * any epoch before the first divergence.
 */
export function isSameRecord(history: History, offset: number, id: number | null): boolean {
  if (id !== null) return hasId(epochAt(history, offset), id)
  return offset < (history.find(isDivergence)?.offset ?? Number.POSITIVE_INFINITY)
}

/**
 * Returns the offset up to which the log matches what a reader has seen. The reader saw the records below `offset`, and `seen` lists their
 * most recent epochs. If the history has none of those epochs, the last one that started before them is used.
 */
export function commonEnd(history: History, seen: readonly Epoch[], offset: number): number {
  const endOf = (index: number): number => history[index + 1]?.offset ?? Number.POSITIVE_INFINITY
  let end = offset
  for (const { id, offset: first } of seen.toReversed()) {
    const index = history.findIndex((epoch) => hasId(epoch, id))
    if (index >= 0) return Math.min(end, endOf(index))
    end = first
  }
  return end === 0 ? 0 : Math.min(end, endOf(history.findLastIndex(({ id }) => id < seen[0].id)))
}

/** The end offset of a leader epoch, or undefined if no divergence followed it. */
export const endOfLeaderEpoch = (history: History, leaderEpoch: number): number | undefined =>
  history.find((epoch) => isDivergence(epoch) && epoch.leaderEpoch > leaderEpoch)?.offset

/** The latest leader epoch that began at or before `offset`. Its `endOfLeaderEpoch` is greater than `offset`. */
export const leaderEpochOfOffset = (history: History, offset: number): number =>
  history.findLast((epoch) => isDivergence(epoch) && epoch.offset <= offset)?.leaderEpoch ?? 0
