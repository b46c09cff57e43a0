import { holdRings, releaseRings } from '../../runtime/lanes/doorbell.js'
import { asMicrotask } from '../../runtime/microtask.js'
import type { PartitionLane } from '../lanes/partition-lane.js'

/** A producer's open batches, one per lane. */
export interface OpenBatches {
  /** Whether a call of `closeDue` is scheduled for the end of this callback. */
  isCloseDue: boolean
  /** Whether the sender does its own batching, and closes each batch itself. */
  readonly isGathered: boolean
  closeDue(): void
}

/**
 * Decides after each record when to close its batch, which publishes it to the segment writer. If the writer is asleep, the batch is closed
 * at once, because waiting gains nothing. Otherwise it is closed at the end of the producer's callback, or later: see joining.ts.
 *
 * A batch ends earlier if it is full (see `PartitionLane.reserve`), if the next record cannot join it (most calls of `appendBatch`, a
 * distant timestamp, a repeated sequence), or if `ready` or `flush` is called.
 */
export function closeWhenDue(lane: PartitionLane, batches: OpenBatches): void {
  if (lane.isIdleCheckDue() && !batches.isGathered && lane.isWriterIdle) lane.publish()
  else if (!batches.isCloseDue) {
    batches.isCloseDue = true
    if (due.push(batches) === 1) closeAllSoon()
  }
}

/** This thread's producers that have a batch to close. */
const due: OpenBatches[] = []

const closeAllSoon = asMicrotask(closeAllDue)

/** Publishes the batches of all producers together, so that they share one write and one sync. */
function closeAllDue(): void {
  holdRings()
  try {
    const closing = due.splice(0)
    for (let index = 0; index < closing.length; index++) closing[index].closeDue()
  } finally {
    releaseRings()
  }
}
