/** How much data loss the user accepts during recovery. */
export type RecoveryMode = 'strict' | 'tail' | 'skip'

/**
 * What follows the first damage in a segment:
 *
 * - `nothing`: no intact batch of the segment.
 * - `unacknowledged`: intact batches, but none proves that the damaged one was acknowledged. The disk wrote later pages first and
 *   then lost power.
 * - `acknowledged`: a later batch proves that the damaged one had been acknowledged. This is corruption.
 */
export type AfterDamage = 'nothing' | 'unacknowledged' | 'acknowledged'

export type RecoveryAction =
  /** Truncate at the damage. */
  | 'cut'
  /** Keep the file, including the intact batches after the damage. Readers see a gap. */
  | 'keep-and-skip'
  /** Refuse to open, and report the file and position. */
  | 'refuse'

/** The action for every combination of mode and damage. `recovery.test.ts` tests each one. */
const DECISIONS: Record<RecoveryMode, Record<AfterDamage, RecoveryAction>> = {
  strict: { nothing: 'cut', unacknowledged: 'cut', acknowledged: 'refuse' },
  tail: { nothing: 'cut', unacknowledged: 'cut', acknowledged: 'cut' },
  skip: { nothing: 'cut', unacknowledged: 'keep-and-skip', acknowledged: 'keep-and-skip' },
}

/** Evidence from the data that follows a damaged position. */
export interface Witness {
  batchCount: number
  acknowledgedOffset: number
}

/** `offset` is the first damaged or missing offset. */
export function classifyDamage(offset: number, ...witnesses: Witness[]): AfterDamage {
  if (witnesses.some(({ acknowledgedOffset }) => acknowledgedOffset > offset)) return 'acknowledged'
  return witnesses.some(({ batchCount }) => batchCount > 0) ? 'unacknowledged' : 'nothing'
}

export function decideRecovery(mode: RecoveryMode, after: AfterDamage): RecoveryAction {
  return DECISIONS[mode][after]
}
