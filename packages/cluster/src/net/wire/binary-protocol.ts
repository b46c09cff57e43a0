// Framing of the binary protocol. A frame is a length, the CRC-32 of what follows, and a message in msgpack or in a short form. Replicated
// batches come last and are left out of the CRC, because the follower verifies their own checksums.

import type { Writable } from 'node:stream'
import { crc32 } from 'node:zlib'
import { assert, CLUSTER_BATCH_BYTES_MAX, freeOwnBytes, holdBytes, isUint8Array } from '@walrus-log/core'
import { Packr } from '../../packr.js'
import { FrameReader } from './frame-reader.js'
import type { NodeMessage } from './messages.js'
import { fromShort, SHORT, shortHeadEnd, shortHeadOf } from './short-messages.js'
import { notAMessage, TOO_LARGE_TO_UNPACK, UNPACKED_BYTES_MAX, unpackedBytes } from './unpacked-size.js'

/** As large as a batch may be, with what is around it. */
export const FRAME_BYTES_MAX = 80 * 1024 * 1024
const HEADER_BYTES = 8
assert(CLUSTER_BATCH_BYTES_MAX + 1024 * 1024 <= FRAME_BYTES_MAX, 'a batch fits a frame, with any message around it')

/** What a node's client port is told first by who speaks as nodes do. As the length of a request it is too long. */
export const OPENING = Buffer.from('WLN1')

/** Clients in other languages write large numbers as integers of 64 bits. */
const packr = new Packr({ useRecords: false, moreTypes: false, int64AsType: 'number' })

/** Bytes from here on are not copied into their frame; for fewer, a second piece to write costs more than the copy. */
const LOAD_BYTES_MIN = 16 * 1024
/** In msgpack, bytes stand behind a tag and their length: of one byte where there are none, and of four behind this tag. */
const NO_BYTES = { value: new Uint8Array(0), packedBytes: 2 }
const MANY_BYTES = { tag: 0xc6, headBytes: 5 }

export function encodeMessage(message: unknown): Buffer {
  const body = packr.pack(message)
  const frame = Buffer.allocUnsafe(HEADER_BYTES + body.length)
  frame.writeUInt32LE(4 + body.length, 0)
  frame.writeUInt32LE(checksumOf(body, message), 4)
  frame.set(body, HEADER_BYTES)
  return frame
}

/**
 * Writes a message's frame, and returns its length. Many bytes that stand last in the message are written from where they are: they have to
 * stay unchanged, and may be given to `freeBytes` at once. `onSent` is told the length when the system has all of it.
 */
export function writeMessage(socket: Writable, message: unknown, onSent?: (bytes: number) => void): number {
  const split = splitLoad(message)
  if (split === undefined) {
    const frame = encodeMessage(message)
    socket.write(frame, onSent && (() => onSent(frame.length)))
    return frame.length
  }
  const head = headOf(split, fedBytesOf(message) > 0)
  const bytes = head.length + split.load.length
  writeInPlace(socket, head, split.load, onSent && (() => onSent(bytes)))
  return bytes
}

/** The same for a node that reads short forms. */
export function writeShortly(socket: Writable, message: NodeMessage): number {
  const head = message.to === 'copy' ? shortHeadOf(message) : undefined
  if (head === undefined) return writeMessage(socket, message)
  const { batches = NO_BYTES.value } = (message as { message: { batches?: Uint8Array } }).message
  return writeShort(socket, head, batches)
}

/** Writes the frame of a short form, as `writeMessage` does. */
export function writeShort(
  socket: Writable,
  head: Uint8Array,
  batches: Uint8Array,
  onSent?: (bytes: number) => void,
): number {
  const bytes = HEADER_BYTES + head.length + batches.length
  const sent = onSent && (() => onSent(bytes))
  const isInPlace = batches.length >= LOAD_BYTES_MIN
  const frame = Buffer.allocUnsafe(HEADER_BYTES + head.length + (isInPlace ? 0 : batches.length))
  frame.writeUInt32LE(bytes - 4, 0)
  frame.writeUInt32LE(crc32(head), 4)
  frame.set(head, HEADER_BYTES)
  if (isInPlace) writeInPlace(socket, frame, batches, sent)
  else {
    frame.set(batches, HEADER_BYTES + head.length)
    socket.write(frame, sent)
  }
  return bytes
}

function writeInPlace(socket: Writable, head: Buffer, load: Uint8Array, onSent?: () => void): void {
  const release = holdBytes(load)
  socket.cork()
  socket.write(head)
  socket.write(load, () => {
    release()
    onSent?.()
  })
  socket.uncork()
}

/** A message's last value, and the message with no bytes in its place. */
interface Split {
  rest: unknown
  load: Uint8Array
}

function splitLoad(value: unknown): Split | undefined {
  if (isUint8Array(value)) return value.length >= LOAD_BYTES_MIN ? { rest: NO_BYTES.value, load: value } : undefined
  if (Array.isArray(value)) {
    const split = splitLoad(value.at(-1))
    return split && { rest: [...value.slice(0, -1), split.rest], load: split.load }
  }
  if (typeof value !== 'object' || value === null) return undefined
  const key = Object.keys(value).at(-1)
  const split = key === undefined ? undefined : splitLoad((value as Record<string, unknown>)[key])
  return split && { rest: { ...value, [key!]: split.rest }, load: split.load }
}

/** The frame up to where the load begins. */
function headOf({ rest, load }: Split, isFed: boolean): Buffer {
  const body = packr.pack(rest).subarray(0, -NO_BYTES.packedBytes)
  const head = Buffer.allocUnsafe(HEADER_BYTES + body.length + MANY_BYTES.headBytes)
  head.set(body, HEADER_BYTES)
  head.writeUInt32BE(load.length, head.writeUInt8(MANY_BYTES.tag, HEADER_BYTES + body.length))
  head.writeUInt32LE(head.length - 4 + load.length, 0)
  const checksum = crc32(head.subarray(HEADER_BYTES))
  head.writeUInt32LE(isFed ? checksum : crc32(load, checksum), 4)
  return head
}

/** How many of a message's last bytes are the batches of a feed. */
function fedBytesOf(message: unknown): number {
  const { to, message: feed } = (message ?? {}) as { to?: unknown; message?: { batches?: unknown } }
  return to === 'copy' && isUint8Array(feed?.batches) ? feed.batches.length : 0
}

function checksumOf(packed: Buffer, message: unknown): number {
  const fedBytes = fedBytesOf(message)
  return crc32(fedBytes === 0 ? packed : packed.subarray(0, packed.length - fedBytes))
}

/** How a message to a replica begins, behind the tag and size of its map. Others are not unpacked before they are checked. */
const TO_COPY = { at: 7, bytes: Buffer.concat([packr.pack('to'), packr.pack('copy')]) }

function isToCopy(body: Buffer): boolean {
  for (let at = 0; at < TO_COPY.bytes.length; at++) if (body[TO_COPY.at + at] !== TO_COPY.bytes[at]) return false
  return true
}

/** Throws where the other side does not speak this protocol, or something was damaged on its way. */
export function decodeMessage(body: Buffer | 'refused'): unknown {
  if (body !== 'refused' && body[4] === SHORT) {
    const end = shortHeadEnd(body, 4)
    if (end <= body.length && crc32(new Uint8Array(body.buffer, body.byteOffset + 4, end - 4)) === body.readUInt32LE(0))
      return fromShort(body, 4, end)
  } else if (body !== 'refused' && body.length > 4) {
    const packed = body.subarray(4)
    const message = isToCopy(body) ? packr.unpack(packed) : undefined
    if (checksumOf(packed, message) === body.readUInt32LE(0)) return message ?? packr.unpack(packed)
  }
  throw notAMessage()
}

/** What `decodeMessage` would allocate; see `unpackedBytes`. */
export function decodedBytes(body: Buffer | 'refused'): number {
  if (body === 'refused') throw notAMessage()
  return body[4] === SHORT ? 0 : unpackedBytes(body, 4)
}

/** Cuts a socket's chunks into frames, and frees each chunk that has nothing but a part of a long frame. */
export class LongFrames extends FrameReader {
  #whole: Buffer | undefined

  /** The first frame is a greeting, and may have a lower limit. */
  constructor(firstBytesMax = FRAME_BYTES_MAX) {
    super(firstBytesMax)
  }

  override add(chunk: Buffer): void {
    super.add(chunk)
    this.#whole = chunk
  }

  override next(): Buffer | 'refused' | undefined {
    const body = super.next()
    if (Buffer.isBuffer(body)) this.bytesMax = FRAME_BYTES_MAX
    const whole = this.#whole
    this.#whole = undefined
    if (whole === undefined || !this.isChunkUsed || (Buffer.isBuffer(body) && body.buffer === whole.buffer)) return body
    super.add(NO_CHUNK)
    freeOwnBytes(whole)
    return body
  }
}

const NO_CHUNK = Buffer.alloc(0)

/** Puts what a socket gives together to messages. */
export class MessageReader {
  readonly #frames: LongFrames
  readonly #isNode: boolean

  /** A node measures each message before it unpacks it. A client takes answers of any size that fits a frame. */
  constructor(isNode = true, firstBytesMax = FRAME_BYTES_MAX) {
    this.#frames = new LongFrames(firstBytesMax)
    this.#isNode = isNode
  }

  get isInsideFrame(): boolean {
    return this.#frames.isInsideFrame
  }

  /** The messages that are whole by now. Throws as `decodeMessage` does. */
  add(chunk: Buffer): unknown[] {
    const messages: unknown[] = []
    this.#frames.add(chunk)
    for (let body = this.#frames.next(); body !== undefined; body = this.#frames.next()) {
      if (this.#isNode && decodedBytes(body) > UNPACKED_BYTES_MAX) throw new Error(TOO_LARGE_TO_UNPACK)
      messages.push(decodeMessage(body))
    }
    return messages
  }
}
