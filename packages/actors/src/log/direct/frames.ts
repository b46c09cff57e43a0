// The frames of a direct connection, between a process's main thread and the owner of a shared log. See README.md.
//
//   client: a hello, with its session's key and the number of frames that it has sent on earlier connections
//   owner:  `PONG`, or it closes the connection
//   client: frames of requests, which the owner starts in order
//   owner:  frames of replies, in any order
//
// A frame holds the items of one turn. Each item has a head, a request then its topic's name, and either may end with batches or msgpack.

import { types } from 'node:util'
import { align8 } from '@walrus-log/core'
import type { DistantPartition, PartitionEnds } from '../forward/protocol/destination.js'

/** One end of a connection. Frames arrive in order, and none is lost unless the connection ends. */
export interface DirectChannel {
  /** Copies the frame. Does nothing once the connection has ended. */
  send(frame: Uint8Array): void
  /** Call this once, in the turn in which the channel was made. A frame is valid only during its call. */
  listen(onFrame: (frame: Uint8Array) => void, onEnd: () => void): void
  /** The bytes that wait to be sent. */
  readonly queuedBytes: number
  close(): void
}

/** A request in msgpack, which is answered by `ANSWER`. Its flag is one of the two below. */
export const CALL = 0
export const TO_QUEUE = 0
export const TO_RELAY = 1
/** Answered by `ACK` or `FAIL`. Its flag is set if the lane has no earlier batch in flight. */
export const APPEND = 1
/** Starts, changes or ends the subscription with this id. Its flag is one of the three below. */
export const FOLLOW = 2
export const WANTS_NOTHING = 0
export const WANTS_ENDS = 1
export const WANTS_BATCHES = 2
export const PING = 3

/** Its value is the batch's outcome. It has ends if the batch is stored. In a queue, its flag is the number of its records if all are known to be new jobs. */
export const ACK = 4
/** The batch must be sent again. The flag is set if this attempt has stored nothing. */
export const FAIL = 5
/** New ends of a followed partition. It may have all batches since the last ones, and its value is then their segment's generation. */
export const TAIL = 6
/** The owner has ended a subscription. */
export const END = 7
export const PONG = 8
/** A piece of a call's answer, in msgpack. Its flag is one of the three below. After a failure, the client repeats the call the usual way. */
export const ANSWER = 9
export const ANSWER_ENDS = 0
export const ANSWER_CONTINUES = 1
export const ANSWER_FAILED = 2

/** A larger batch goes through the forwarding thread, which sends it while the main thread fills the next one. */
export const BATCH_BYTES_MAX = 32 * 1024
/** The limit on the jobs that an `ACK` calls new. With more, a separate request costs little for each. */
export const VERDICTS_MAX = 16
/** More new bytes than this are only announced, and are read from the files. */
export const PUSH_BYTES_MAX = 256 * 1024
/** A frame is sent before its turn ends if it has reached this size. */
const FRAME_BYTES_FULL = 64 * 1024

const KIND_AT = 0
const FLAG_AT = 1
const NAME_BYTES_AT = 2
const BATCHES_BYTES_AT = 4
/** Doubles from here on. A request has its id, `createdMs` and partition. A reply has that id, a value, and the four numbers of the ends. */
const NUMBERS_AT = 8
const REQUEST_BYTES = NUMBERS_AT + 3 * 8
const REPLY_BYTES = NUMBERS_AT + 6 * 8
const HELLO_BYTES = 4 + 8
const NONE = -1

const NO_BYTES = new Uint8Array(0)
const NO_PARTITION: DistantPartition = { topic: '', createdMs: 0, partition: 0 }

export function helloOf(key: number, frames: number): Uint8Array {
  const hello = Buffer.alloc(HELLO_BYTES)
  hello.writeDoubleLE(frames, hello.writeInt32LE(key))
  return hello
}

/** Returns undefined unless a connection's first message is a hello. */
export function readHello(message: unknown): { key: number; frames: number } | undefined {
  if (!types.isUint8Array(message) || message.length !== HELLO_BYTES) return undefined
  const view = viewOf(message)
  return { key: view.getInt32(0, true), frames: view.getFloat64(4, true) }
}

const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length)

/** Gathers items until `flush`. */
export class FrameWriter {
  readonly #send: (frame: Uint8Array) => void
  #bytes = Buffer.allocUnsafeSlow(4096)
  #view = viewOf(this.#bytes)
  #end = 0

  /** `send` must copy the frame. */
  constructor(send: (frame: Uint8Array) => void) {
    this.#send = send
  }

  request(kind: number, flag: number, id: number, key = NO_PARTITION, batch: Uint8Array = NO_BYTES): void {
    // Names of topics are ASCII.
    const { topic } = key
    const at = this.#add(kind, flag, REQUEST_BYTES + align8(topic.length), batch)
    const view = this.#view
    view.setUint16(at + NAME_BYTES_AT, topic.length, true)
    view.setFloat64(at + NUMBERS_AT, id, true)
    view.setFloat64(at + NUMBERS_AT + 8, key.createdMs, true)
    view.setFloat64(at + NUMBERS_AT + 16, key.partition, true)
    for (let index = 0; index < align8(topic.length); index++)
      view.setUint8(at + REQUEST_BYTES + index, index < topic.length ? topic.charCodeAt(index) : 0)
  }

  reply(
    kind: number,
    flag: number,
    id: number,
    value = NONE,
    ends?: PartitionEnds,
    batches: Uint8Array = NO_BYTES,
  ): void {
    const at = this.#add(kind, flag, REPLY_BYTES, batches)
    const view = this.#view
    view.setUint16(at + NAME_BYTES_AT, 0, true)
    view.setFloat64(at + NUMBERS_AT, id, true)
    view.setFloat64(at + NUMBERS_AT + 8, value, true)
    view.setFloat64(at + NUMBERS_AT + 16, ends?.first ?? NONE, true)
    view.setFloat64(at + NUMBERS_AT + 24, ends?.next ?? NONE, true)
    view.setFloat64(at + NUMBERS_AT + 32, ends?.baseOffset ?? NONE, true)
    view.setFloat64(at + NUMBERS_AT + 40, ends?.position ?? NONE, true)
  }

  /** `relay` is the partition whose relay is called. */
  call(id: number, request: Uint8Array, relay?: DistantPartition): void {
    this.request(CALL, relay === undefined ? TO_QUEUE : TO_RELAY, id, relay, request)
  }

  /** Without `bytes`, the call has failed. */
  answer(id: number, bytes: Uint8Array | undefined): void {
    if (bytes === undefined) return this.reply(ANSWER, ANSWER_FAILED, id)
    for (let at = 0; at < bytes.length; at += PUSH_BYTES_MAX) {
      const flag = at + PUSH_BYTES_MAX < bytes.length ? ANSWER_CONTINUES : ANSWER_ENDS
      this.reply(ANSWER, flag, id, NONE, undefined, bytes.subarray(at, at + PUSH_BYTES_MAX))
    }
  }

  /** Returns the item's position. */
  #add(kind: number, flag: number, headBytes: number, batches: Uint8Array): number {
    if (this.#end >= FRAME_BYTES_FULL) this.flush()
    const at = this.#end
    this.#end += headBytes + align8(batches.length)
    if (this.#end > this.#bytes.length) {
      const bytes = Buffer.allocUnsafeSlow(Math.min(2 * this.#end, this.#end + FRAME_BYTES_FULL))
      this.#bytes.copy(bytes, 0, 0, at)
      this.#bytes = bytes
      this.#view = viewOf(bytes)
    }
    this.#view.setUint8(at + KIND_AT, kind)
    this.#view.setUint8(at + FLAG_AT, flag)
    this.#view.setUint32(at + BATCHES_BYTES_AT, batches.length, true)
    if (batches.length > 0) this.#bytes.set(batches, at + headBytes)
    for (let pad = at + headBytes + batches.length; pad < this.#end; pad++) this.#bytes[pad] = 0
    return at
  }

  flush(): void {
    const end = this.#end
    this.#end = 0
    if (end > 0) this.#send(new Uint8Array(this.#bytes.buffer, 0, end))
  }
}

/** Steps through a frame's items. The other members describe the current one. */
export class FrameItems {
  readonly #frame: Uint8Array
  readonly #view: DataView
  #at = 0
  #batchesAt = 0
  #batchesBytes = 0
  #end = 0

  constructor(frame: Uint8Array) {
    this.#frame = frame
    this.#view = viewOf(frame)
  }

  /** Returns false at the end of the frame. Throws a `RangeError` if the item is cut off. */
  next(): boolean {
    const at = this.#end
    if (at === this.#frame.length) return false
    const view = this.#view
    this.#at = at
    this.#batchesAt =
      at + (this.kind < ACK ? REQUEST_BYTES : REPLY_BYTES) + align8(view.getUint16(at + NAME_BYTES_AT, true))
    this.#batchesBytes = view.getUint32(at + BATCHES_BYTES_AT, true)
    this.#end = this.#batchesAt + Math.ceil(this.#batchesBytes / 8) * 8
    if (this.#end > this.#frame.length) throw new RangeError('an item extends beyond its frame')
    return true
  }

  get kind(): number {
    return this.#frame[this.#at + KIND_AT]
  }

  get flag(): number {
    return this.#frame[this.#at + FLAG_AT]
  }

  get id(): number {
    return this.#number(0)
  }

  get batches(): Uint8Array {
    const frame = this.#frame
    return new Uint8Array(frame.buffer, frame.byteOffset + this.#batchesAt, this.#batchesBytes)
  }

  /** Of a request. */
  get key(): DistantPartition {
    const from = this.#at + REQUEST_BYTES
    const end = from + this.#view.getUint16(this.#at + NAME_BYTES_AT, true)
    let topic = ''
    for (let at = from; at < end; at++) topic += String.fromCharCode(this.#frame[at])
    return { topic, createdMs: this.#number(1), partition: this.#number(2) }
  }

  /** Of a reply. */
  get value(): number {
    return this.#number(1)
  }

  /** Of a `TAIL`. An open segment has none. */
  get generation(): number | undefined {
    const { value } = this
    return value === NONE ? undefined : value
  }

  /** Of a reply. */
  get ends(): KnownEnds | undefined {
    const next = this.#number(3)
    if (next === NONE) return undefined
    return { first: this.#number(2), baseOffset: this.#number(4), position: this.#number(5), offset: next }
  }

  #number(index: number): number {
    return this.#view.getFloat64(this.#at + NUMBERS_AT + 8 * index, true)
  }
}

/** A partition's first offset, and its acknowledged point. */
export interface KnownEnds {
  first: number
  baseOffset: number
  position: number
  offset: number
}
