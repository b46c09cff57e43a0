import { performance } from '../../../runtime/timers.js'
import { retryThroughOutage } from '../../client/outages.js'
import { isLackOfRoom } from '../../common/disk-room.js'
import type { RoomWaits } from './room-waits.js'
import type { EachParts } from './run.js'

/** Returns a function that repeats a step of a run while the disk is full, and through an outage if the consumer follows its topic. */
export function outlastingFaults(
  { client, options }: EachParts,
  room: RoomWaits,
  isEnding: () => boolean,
): <Result>(attempt: () => Promise<Result>) => Promise<Result> {
  return async (attempt) => {
    for (;;) {
      try {
        return await retryThroughOutage(client, () => options.follow && !isEnding(), attempt)
      } catch (error) {
        if (isEnding() || !isLackOfRoom(error)) throw error
        await room.pause(performance.now())
      }
    }
  }
}
