import { EXTENT_BYTES_MAX } from './formats.js'

/** A writer's thresholds. Simulations lower them. */
export interface Tuning {
  /** A standby takes over after this time without a commit. */
  leaseMs: number
  /** An idle writer commits this often. Default: a third of `leaseMs`. */
  idleMs: number
  /** How long the short tail of a sealed file waits for other tails, so that they can share a pack. */
  settleMs: number
  /** During a long commit, finished uploads are staged this often, so that they are not lost if the writer dies. */
  stageMs: number
  checkpointCommits: number
  /** The minimum size of an open file's data objects; the maximum is just under twice this. Also limits the data in a commit or pack. */
  dataBytes: number
  /** A sealed file's tail gets its own data object if it is at least this large. */
  packBelowBytes: number
  /** Files per page: 10,000 segments, with three files each, need two pages. */
  pageFiles: number
  /** A checkpoint lists up to this many settled files inline. A page is rewritten once this many of its rows are removed. */
  looseFiles: number
}

export const GRACE_MS = 600_000

export function tuningOf(given: Partial<Tuning> = {}): Tuning {
  const {
    leaseMs = 30_000,
    idleMs = leaseMs / 3,
    settleMs = 10_000,
    stageMs = 1000,
    checkpointCommits = 300,
    dataBytes = EXTENT_BYTES_MAX / 2,
    packBelowBytes = dataBytes / 8,
    pageFiles = 16_384,
    looseFiles = 256,
  } = given
  return { leaseMs, idleMs, settleMs, stageMs, checkpointCommits, dataBytes, packBelowBytes, pageFiles, looseFiles }
}
