import { addExtension } from '../../runtime/messages/packr.js'
import { aligned } from './entry.js'
import { Special } from './sendable.js'

// Things on which both ends of a lane have to agree. The shapes of objects are sent once for each lane (msgpackr's
// `sequential` mode), so the encoder and the decoder have to see the same messages in the same order. If a message
// was packed and is not sent after all, the decoder must still get its new shapes, if the encoder says so.

/** More shapes than these on one lane at a time push the oldest out, which are then sent again. */
const STRUCTURES_MAX = 1024
/** Number of msgpackr's first structure. */
export const STRUCTURES_FROM = 0x40

/** A new one each time: msgpackr writes into it. */
export const packingOptions = (): object => ({
  sequential: true,
  useRecords: true,
  maxOwnStructures: STRUCTURES_MAX,
  moreTypes: true,
  copyBuffers: true,
  // What an instance would say of itself is not what it is: instances are refused.
  useToJSON: false,
})

/** A message is at most this long. */
export const MESSAGE_BYTES_MAX = 256 * 1024 * 1024

/** Up to this many bytes, a loop over words copies faster than the call that copies any number. */
export const LOOP_BYTES_MAX = 160

/** Bytes before the packed values of a message with bodies: their length, how many bodies, and how long each is. */
export const bodiesHeadBytes = (count: number): number => aligned(8 + 4 * count)

type Revive = (payload: unknown[]) => unknown

let revive: Revive

/** Code that unpacks in this thread says what specials become, before it does. */
export function reviveWith(reviver: Revive): void {
  revive = reviver
}

addExtension({
  Class: Special,
  type: 0x77,
  write: ({ payload }: Special) => payload,
  read: (payload: unknown[]) => revive(payload),
} as never)
