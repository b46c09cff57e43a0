// A partition's history tells which records an offset has meant. Pure.
//
// A takeover, a restore, a rescue or a power failure can shorten a log, and new records then get offsets that were used before. So each
// opening and each failover begins an epoch, whether or not anything is known to be lost. An offset together with its epoch names one record
// for ever. An epoch's id is the time at which it began, because a restored log does not know which ids its lost continuation has used.
//
// Invariants of a history: it is not empty; it begins at offset 0; ids and offsets rise.

import { assert } from '../errors.js'

/** The names of the properties are disk and wire format. */
export interface Epoch {
  /** When it began, in milliseconds since 1970. */
  readonly id: number
  /** Of its first record. It ends where the next epoch begins. */
  readonly offset: number
  /** It also stands for the epochs up to this id, which were merged into it. */
  readonly idLast?: number
  /** Set if records may have been lost just before it: the lowest lease epoch of its batches, and Kafka's leader epoch. */
  readonly leaderEpoch?: number
}

export type History = readonly Epoch[]

/** An epoch that follows a loss. */
export type Divergence = Epoch & { readonly leaderEpoch: number }

/** Older epochs that follow no known loss are merged into their predecessors. */
const ORDINARY_EPOCHS_MAX = 16
/** Beyond this many, the oldest divergence is forgotten too. */
const EPOCHS_MAX = 100
/** Leader epochs count seconds from here, so they fit Kafka's 31 bits until 2094. */
const LEADER_EPOCH_ORIGIN_MS = Date.UTC(2026, 0, 1)
/** A later date is ignored: a leader epoch never falls, so one wrong clock would use up the 31 bits for good. */
const LEADER_EPOCH_CLOCK_MS_MAX = Date.UTC(2093, 0, 1)

/** Of a partition that has had one epoch. */
export const firstHistory = (id: number): History => [{ id, offset: 0 }]

export const isDivergence = (epoch: Epoch): epoch is Divergence => epoch.leaderEpoch !== undefined

const leaderEpochAt = (dateMs: number): number =>
  dateMs > LEADER_EPOCH_CLOCK_MS_MAX ? 0 : Math.floor((dateMs - LEADER_EPOCH_ORIGIN_MS) / 1000)

/** Of an opening on one host that has noticed no loss. A loss that is noticed within the same second gets a higher one. */
export const leaderEpochOfOpening = (id: number): number => leaderEpochAt(id) - 1

/**
 * One host's history as Kafka's clients are told it. Any opening may follow a return to a snapshot, so each counts as a divergence, with a
 * leader epoch from the clock. The epoch in which the topic was created is left out. So are a cluster's failovers, up to `clusterEpochId`,
 * because its clients know them by other numbers.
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

/** Higher than `last`, and than any that a lost continuation of the log has used. Kafka's clients ignore a leader whose epoch has fallen. */
export const leaderEpochAfterLoss = (last: number, nowMs: number): number => Math.max(last + 1, leaderEpochAt(nowMs))

export function nextEpochId(history: History, nowMs: number): number {
  const { id, idLast = id } = history.at(-1)!
  return Math.max(Math.floor(nowMs), idLast + 1)
}

/** The history with an epoch that begins at the partition's end. Epochs that have no record left are dropped. */
export function withEpoch(history: History, epoch: Epoch): History {
  assert(epoch.id >= nextEpochId(history, 0), 'the ids of epochs rise')
  const epochs = history.filter(({ offset }) => offset < epoch.offset)
  const leaderEpoch = epoch.leaderEpoch ?? history.slice(epochs.length).findLast(isDivergence)?.leaderEpoch
  epochs.push({ id: epoch.id, offset: epoch.offset, ...(leaderEpoch !== undefined && { leaderEpoch }) })
  const ordinary = epochs.slice(1).filter((each) => !isDivergence(each))
  const merged = ordinary.length > ORDINARY_EPOCHS_MAX ? ordinary[0] : epochs.length > EPOCHS_MAX && epochs[1]
  if (merged) {
    const at = epochs.indexOf(merged) - 1
    epochs.splice(at, 2, { ...epochs[at], idLast: merged.idLast ?? merged.id })
  }
  return epochs
}

/** The epoch of the record at that offset. */
export const epochAt = (history: History, offset: number): Epoch => history.findLast((epoch) => epoch.offset <= offset)!

const hasId = ({ id, idLast = id }: Epoch, wanted: number): boolean => wanted >= id && wanted <= idLast

/**
 * Whether the record at `offset` is the one that had this offset in the epoch `id`. Null stands for a release that recorded no epochs, so
 * for any epoch before the first divergence.
 */
export function isSameRecord(history: History, offset: number, id: number | null): boolean {
  if (id !== null) return hasId(epochAt(history, offset), id)
  return offset < (history.find(isDivergence)?.offset ?? Number.POSITIVE_INFINITY)
}

/**
 * Compares the history with what a reader has seen: the records below `offset`, whose last epochs were `seen`. Returns the offset up to
 * which both have the same records. If none of `seen` is in the history, the clocks decide which epoch came before them.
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

/** Where the records of that leader epoch end, if a loss came after it. */
export const endOfLeaderEpoch = (history: History, leaderEpoch: number): number | undefined =>
  history.find((epoch) => isDivergence(epoch) && epoch.leaderEpoch > leaderEpoch)?.offset

/** The leader epoch that began last before the record was stored. `endOfLeaderEpoch` gives a higher offset for it. */
export const leaderEpochOfOffset = (history: History, offset: number): number =>
  history.findLast((epoch) => isDivergence(epoch) && epoch.offset <= offset)?.leaderEpoch ?? 0
