import { retryThroughOutage } from '../../client/outages.js'
import type { RoomPacer } from '../../handlers/room-pacer.js'
import type { EachParts } from './run.js'

export type Outlast = <Result>(attempt: () => Promise<Result>) => Promise<Result>

/** Returns a function that repeats a step of a run while the disk is full, and through an outage if the consumer follows its topic. */
export function outlastingFaults({ client, options }: EachParts, room: RoomPacer, isEnding: () => boolean): Outlast {
  return (attempt) =>
    room.whenRoom(isEnding, () => retryThroughOutage(client, () => options.follow && !isEnding(), attempt))
}
