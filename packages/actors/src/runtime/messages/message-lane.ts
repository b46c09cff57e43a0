import type { Region } from '@walrus-log/core'
import { LaneReader } from '../lanes/lane-reader.js'
import { LaneWriter } from '../lanes/lane-writer.js'
import { AtomicWords, type LaneFraming, type LaneLocation } from '../lanes/layout.js'
import { Packr } from './packr.js'

/** An entry has four header words (length, kind, payload length, the message's length), followed by part of a msgpack message. */
export const MESSAGE_FRAMING: LaneFraming = { frameAt: 0, entryBytesMin: 16 }
const HEADER_BYTES = 16
const KIND_PART = 0x4d50_4152
const KIND_LAST = 0x4d4c_5354

/** Longer messages are split into parts, so that any message fits in any lane. */
const PART_BYTES_MAX = 8 * 1024

// Without `useRecords`, a `Map` would arrive as an object. Each message carries its own record definitions.
const packr = new Packr({ useRecords: true, moreTypes: true, copyBuffers: true })

/** Sends msgpack messages over a lane, in order. Messages that do not fit yet are queued in this thread. */
export class MessageSender {
  readonly #region: Region
  readonly #lane: LaneWriter
  readonly #waiting: Uint8Array[] = []
  readonly #partBytes: number
  #partFrom = 0
  readonly #ring: () => void

  constructor(region: Region, words: Int32Array, place: LaneLocation, ring: () => void) {
    this.#region = region
    this.#lane = new LaneWriter(region, new AtomicWords(words), place, MESSAGE_FRAMING)
    this.#partBytes = Math.min(PART_BYTES_MAX, this.#lane.entryBytesMax - HEADER_BYTES)
    this.#ring = ring
  }

  send(message: unknown): void {
    this.#waiting.push(Uint8Array.prototype.slice.call(packr.pack(message)))
    this.flush()
  }

  /** Sends as much of the queue as fits. Returns whether anything is left. */
  flush(): boolean {
    let sent = false
    while (this.#waiting.length > 0) {
      const bytes = this.#waiting[0]
      const part = bytes.subarray(this.#partFrom, this.#partFrom + this.#partBytes)
      const entryBytes = HEADER_BYTES + ((part.length + 7) & ~7)
      const at = this.#lane.claim(entryBytes)
      if (at < 0) break
      const isLast = this.#partFrom + part.length === bytes.length
      const word = at >>> 2
      this.#region.u32[word] = entryBytes
      this.#region.u32[word + 1] = isLast ? KIND_LAST : KIND_PART
      this.#region.u32[word + 2] = part.length
      this.#region.u32[word + 3] = bytes.length
      this.#region.put(at + HEADER_BYTES, part)
      this.#lane.publish(at + entryBytes)
      sent = true
      this.#partFrom += part.length
      if (!isLast) continue
      this.#waiting.shift()
      this.#partFrom = 0
    }
    if (sent) this.#ring()
    return this.#waiting.length > 0
  }
}

/** Receives msgpack messages from a lane, and copies each out of shared memory. */
export class MessageReceiver {
  readonly #region: Region
  readonly #lane: LaneReader
  /** The message that is arriving, and how much of it has. */
  #message: Uint8Array | undefined
  #filled = 0
  readonly #onRoom: () => void

  constructor(region: Region, words: Int32Array, place: LaneLocation, onRoom: () => void) {
    this.#region = region
    this.#lane = new LaneReader(region, new AtomicWords(words), place, MESSAGE_FRAMING)
    this.#onRoom = onRoom
  }

  /** Returns all messages that have arrived completely. */
  receive(): unknown[] {
    if (!this.#lane.refresh()) return []
    const messages: unknown[] = []
    for (let at = this.#lane.next(); at >= 0; at = this.#lane.next()) {
      const word = at >>> 2
      const length = this.#region.u32[word + 2]
      const part = this.#region.view(at + HEADER_BYTES, length)
      const isLast = this.#region.u32[word + 1] === KIND_LAST
      if (isLast && this.#message === undefined) {
        messages.push(packr.unpack(part.slice()))
        continue
      }
      this.#message ??= Buffer.allocUnsafeSlow(this.#region.u32[word + 3])
      this.#message.set(part, this.#filled)
      this.#filled += length
      if (!isLast) continue
      messages.push(packr.unpack(this.#message))
      this.#message = undefined
      this.#filled = 0
    }
    this.#lane.release()
    this.#onRoom()
    return messages
  }
}
