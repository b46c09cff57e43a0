import type { Fed, Feed } from '../../replication/messages.js'
import type { Batches } from '../../replication/storage/replica-reader.js'
import type { NodeMessage } from './messages.js'

// The two messages that replicas exchange for each batch have a short form, because msgpack takes longer for their fields than the system
// takes to send them. So has the answer to a client's `read`, because a CRC of its batches would cost a sixth of the reading. It is made of
// words of 8 bytes, little-endian:
//
//   word 0    `SHORT`, the kind, and in bytes 2 and 3 the length of the partition's name
//   then      the message's numbers, as floats
//   then      the name in UTF-8, filled up with zeros
//   then      the batches, which so are aligned where the frame is

type ToReplica = Extract<NodeMessage, { to: 'copy' }>

/** A peer that greets with this version, or a later one, reads the short form. */
export const SHORT_VERSION = 5
/** No message in msgpack begins with it. */
export const SHORT = 0xc1
const FEED = 1
const FED = 2
const READ = 3
const WORD_BYTES = 8
const NUMBERS_AT = WORD_BYTES
const NAME_AT = {
  [FEED]: NUMBERS_AT + 9 * WORD_BYTES,
  [FED]: NUMBERS_AT + 5 * WORD_BYTES,
  [READ]: NUMBERS_AT + 3 * WORD_BYTES,
}
const NAME_BYTES_MAX = 1024

const words = new Float64Array((NAME_AT[FEED] + NAME_BYTES_MAX) / WORD_BYTES + 1)
const bytes = Buffer.from(words.buffer)

const wholeWords = (count: number): number => Math.ceil(count / WORD_BYTES) * WORD_BYTES

/** The short form without the batches, in memory that the next call here overwrites. Undefined: the message has none. */
export function shortHeadOf({ partition, message }: ToReplica): Uint8Array | undefined {
  let kind: keyof typeof NAME_AT
  if (message.type === 'feed' && message.batches !== undefined && message.producers === undefined) {
    kind = FEED
    words[1] = message.epoch
    words[2] = message.lease
    words[3] = message.session
    words[4] = message.first
    words[5] = message.trimmed ?? 0
    words[6] = message.purged ?? 0
    words[7] = message.next
    words[8] = message.committed
    words[9] = message.from
  } else if (
    message.type === 'fed' &&
    message.isGap === undefined &&
    message.newer === undefined &&
    message.first === undefined
  ) {
    kind = FED
    words[1] = message.epoch
    words[2] = message.session
    words[3] = message.next
    words[4] = message.synced
    words[5] = message.committed
  } else return undefined
  return headWith(kind, partition)
}

/** The same for the answer to the call `read` of that number. The receiver checks the batches. */
export function shortHeadOfRead(id: number, { first, next }: Batches): Uint8Array {
  words[1] = id
  words[2] = first
  words[3] = next
  return headWith(READ, '')!
}

function headWith(kind: keyof typeof NAME_AT, partition: string): Uint8Array | undefined {
  const nameBytes = bytes.write(partition, NAME_AT[kind])
  if (nameBytes > NAME_BYTES_MAX) return undefined
  words[0] = 0
  bytes[0] = SHORT
  bytes[1] = kind
  bytes[2] = nameBytes
  bytes[3] = nameBytes >>> 8
  const end = wholeWords(NAME_AT[kind] + nameBytes)
  for (let at = NAME_AT[kind] + nameBytes; at < end; at++) bytes[at] = 0
  return new Uint8Array(words.buffer, 0, end)
}

/** Where the batches begin in what may be a short form from `at` on; behind the end where it is none. */
export function shortHeadEnd(frame: Buffer, at: number): number {
  const kind = frame[at + 1]
  if (kind !== FEED && kind !== FED && kind !== READ) return Number.POSITIVE_INFINITY
  return at + wholeWords(NAME_AT[kind] + frame[at + 2] + (frame[at + 3] << 8))
}

/** Of a short form whose head was checked. A field that is added to one of the two messages fails to compile here. */
export function fromShort(frame: Buffer, at: number, headEnd: number): NodeMessage {
  const kind = frame[at + 1] as keyof typeof NAME_AT
  const nameAt = at + NAME_AT[kind]
  const partition = frame.toString('utf8', nameAt, nameAt + frame[at + 2] + (frame[at + 3] << 8))
  for (let from = at; from < nameAt; from++) bytes[from - at] = frame[from]
  if (kind === FED) {
    const fed: Required<Omit<Fed, 'isGap' | 'newer' | 'first'>> = {
      type: 'fed',
      epoch: whole(1),
      session: whole(2),
      next: whole(3),
      synced: whole(4),
      committed: whole(5),
    }
    return { to: 'copy', partition, message: fed }
  }
  const batches = new Uint8Array(frame.buffer, frame.byteOffset + headEnd, frame.length - headEnd)
  if (kind === READ)
    return { to: 'asker', answer: ['answer', whole(1), { first: whole(2), next: whole(3), bytes: batches }] }
  const feed: Required<Omit<Feed, 'producers'>> = {
    type: 'feed',
    epoch: whole(1),
    lease: whole(2),
    session: whole(3),
    first: whole(4),
    trimmed: whole(5),
    purged: whole(6),
    next: whole(7),
    committed: whole(8),
    from: whole(9),
    batches,
  }
  return { to: 'copy', partition, message: feed }
}

/** Rounding gives V8 its small integers back. */
const whole = (word: number): number => Math.trunc(words[word])
