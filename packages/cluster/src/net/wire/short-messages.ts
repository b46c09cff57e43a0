import type { Replicate, ReplicateReply } from '../../replication/messages.js'
import type { Batches } from '../../replication/storage/replica-reader.js'
import type { NodeMessage } from './messages.js'

// The two messages that replicas exchange for each batch have a short form, because msgpack takes longer to encode them than the kernel
// takes to send them. So does the answer to a client's `read`, because a CRC of its batches would add a sixth to the cost of reading. A
// short form consists of little-endian 8-byte words:
//
//   word 0    `SHORT`, the kind, and in bytes 2 and 3 the length of the partition's name
//   then      the message's numbers, as floats
//   then      the name in UTF-8, padded with zeros
//   then      the batches, which are therefore aligned if the frame is

type ToReplica = Extract<NodeMessage, { to: 'copy' }>

/** The first protocol version that supports short forms. */
export const SHORT_VERSION = 5
/** No msgpack message begins with this byte. */
export const SHORT = 0xc1
const REPLICATE = 1
const REPLICATE_REPLY = 2
const READ = 3
const WORD_BYTES = 8
const NUMBERS_AT = WORD_BYTES
const NAME_AT = {
  [REPLICATE]: NUMBERS_AT + 9 * WORD_BYTES,
  [REPLICATE_REPLY]: NUMBERS_AT + 5 * WORD_BYTES,
  [READ]: NUMBERS_AT + 3 * WORD_BYTES,
}
const NAME_BYTES_MAX = 1024

const words = new Float64Array((NAME_AT[REPLICATE] + NAME_BYTES_MAX) / WORD_BYTES + 1)
const bytes = Buffer.from(words.buffer)

const wholeWords = (count: number): number => Math.ceil(count / WORD_BYTES) * WORD_BYTES

/** Encodes the short form without its batches, into memory that the next call overwrites. Returns undefined if the message has no short form. */
export function shortHeadOf({ partition, message }: ToReplica): Uint8Array | undefined {
  let kind: keyof typeof NAME_AT
  if (message.type === 'feed' && message.batches !== undefined && message.producers === undefined) {
    kind = REPLICATE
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
    message.first === undefined &&
    message.roomBytes === undefined
  ) {
    kind = REPLICATE_REPLY
    words[1] = message.epoch
    words[2] = message.session
    words[3] = message.next
    words[4] = message.synced
    words[5] = message.committed
  } else return undefined
  return headWith(kind, partition)
}

/** Like `shortHeadOf`, for the answer to the `read` with that id. The receiver verifies the batches. */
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

/** The position of the batches in the short form that starts at `at`. It is beyond the frame's end if the form is invalid. */
export function shortHeadEnd(frame: Buffer, at: number): number {
  const kind = frame[at + 1]
  if (kind !== REPLICATE && kind !== REPLICATE_REPLY && kind !== READ) return Number.POSITIVE_INFINITY
  return at + wholeWords(NAME_AT[kind] + frame[at + 2] + (frame[at + 3] << 8))
}

/** Decodes a short form whose head was verified. Adding a field to `Replicate` or `ReplicateReply` causes a compile error here. */
export function fromShort(frame: Buffer, at: number, headEnd: number): NodeMessage {
  const kind = frame[at + 1] as keyof typeof NAME_AT
  const nameAt = at + NAME_AT[kind]
  const partition = frame.toString('utf8', nameAt, nameAt + frame[at + 2] + (frame[at + 3] << 8))
  for (let from = at; from < nameAt; from++) bytes[from - at] = frame[from]
  if (kind === REPLICATE_REPLY) {
    const reply: Required<Omit<ReplicateReply, 'isGap' | 'newer' | 'first' | 'roomBytes'>> = {
      type: 'fed',
      epoch: integerAt(1),
      session: integerAt(2),
      next: integerAt(3),
      synced: integerAt(4),
      committed: integerAt(5),
    }
    return { to: 'copy', partition, message: reply }
  }
  const batches = new Uint8Array(frame.buffer, frame.byteOffset + headEnd, frame.length - headEnd)
  if (kind === READ)
    return {
      to: 'asker',
      answer: ['answer', integerAt(1), { first: integerAt(2), next: integerAt(3), bytes: batches }],
    }
  const feed: Required<Omit<Replicate, 'producers'>> = {
    type: 'feed',
    epoch: integerAt(1),
    lease: integerAt(2),
    session: integerAt(3),
    first: integerAt(4),
    trimmed: integerAt(5),
    purged: integerAt(6),
    next: integerAt(7),
    committed: integerAt(8),
    from: integerAt(9),
    batches,
  }
  return { to: 'copy', partition, message: feed }
}

/** Truncating lets V8 represent the float as a small integer. */
const integerAt = (word: number): number => Math.trunc(words[word])
