import { holdRings, releaseRings } from '../../runtime/lanes/doorbell.js'
import { queueMicrotask } from '../../runtime/timers.js'
import type { PartitionLane } from '../lanes/partition-lane.js'

/** A producer's open batches, one a lane. */
export interface OpenBatches {
  /** Whether `closeDue` is to be called at the end of this turn. */
  isCloseDue: boolean
  /** Whether its sender has gathered the records already, and ends their batch itself. */
  readonly isGathered: boolean
  closeDue(): void
}

/**
 * Decides after each record when its batch is closed, which is when the segment writer gets to see it: at once if the
 * writer sleeps, because nothing is won by gathering more, else when the producer's turn of the event loop ends.
 *
 * Some batches end before that. One that is full (`BATCH_PUBLISH_BYTES`) ends in `PartitionLane.reserve`. Another one begins for records that
 * cannot be in the same batch (`appendBatch`, a far timestamp, a sequence that was sent before), and `ready` and `flush`
 * close all.
 */
export function closeWhenDue(lane: PartitionLane, batches: OpenBatches): void {
  if (lane.isLookDue() && !batches.isGathered && lane.isWriterIdle) lane.publish()
  else if (!batches.isCloseDue) {
    batches.isCloseDue = true
    if (due.push(batches) === 1) queueMicrotask(closeAllDue)
  }
}

/** Of this thread's producers. */
const due: OpenBatches[] = []

/** The writer gets the batches of all producers at once, so that one write and one sync do for them. */
function closeAllDue(): void {
  holdRings()
  try {
    for (const batches of due.splice(0)) batches.closeDue()
  } finally {
    releaseRings()
  }
}
