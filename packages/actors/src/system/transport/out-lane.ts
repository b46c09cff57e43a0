import { Region } from '@walrus-log/core'
import { ring } from '../../runtime/lanes/doorbell.js'
import { LaneReader } from '../../runtime/lanes/lane-reader.js'
import { LaneWriter } from '../../runtime/lanes/lane-writer.js'
import { AtomicWords, type LanePlace, POSITION_SHIFT } from '../../runtime/lanes/layout.js'
import { DOORBELL_SLEEPING } from '../../runtime/memory/layout.js'
import { setBit } from '../../runtime/memory/slot-bits.js'
import { MESSAGE_FRAMING } from '../../runtime/messages/message-lane.js'
import type { ActorMemory } from './actor-memory.js'
import type { BegunLedger } from './begun-ledger.js'
import { aligned, nameBytes, writeHeader } from './entry.js'
import {
  giveBackOldRing,
  movedPlace,
  moveRing,
  readingPlace,
  takeLargerRing,
  undoMove,
  writingPlace,
} from './lane-rings.js'
import {
  BEGUN_COUNT_MASK,
  ENTRY_ASK,
  ENTRY_BIG_AT,
  ENTRY_HEADER_BYTES,
  ENTRY_KIND,
  ENTRY_LENGTH,
  ENTRY_LIFE,
  ENTRY_PAYLOAD,
  ENTRY_RECEIPT,
  ENTRY_SLOT,
  FLAG_BIG,
  FLAG_NAMED,
  KIND_ANSWER,
  KIND_CONTROL,
  KIND_FRESH,
  KIND_MOVED,
  KIND_PART,
  KIND_SHIFT,
  KIND_STRUCTURES,
  KIND_TELL,
  LANE_BEGUN_AT,
  LANE_HEAD_AT,
  LANE_RECEIVER_LIFE_AT,
  LANE_TAIL_AT,
  LIFE_TAG_MASK,
  LIFE_TAG_SHIFT,
  laneAt,
  METHOD_UNNUMBERED,
  THREAD_DOORBELL_AT,
  THREAD_READY_AT,
  threadAt,
} from './layout.js'
import { MessageEncoder } from './message-encoder.js'
import { wantHead, wantHeadNoMore } from './room.js'
import type { RefCodec } from './sendable.js'

/** A ring that was found full so often is replaced by a larger one. */
const FULLS_MAX = 2
/** Names that are told once a lane; further ones travel with each message. */
const METHODS_MAX = 4096
/**
 * Entries are published at the latest when there are this many of them, or this many bytes. An ask or a tell takes up to a
 * microsecond to write, and a receiver that is faster looks for the next ones for some 20 µs: one that sleeps by then has
 * to be rung.
 */
const PUBLISH_ENTRIES = 16
const PUBLISH_BYTES = 2048

/** What has no room yet. Its payload is a copy of its own. */
interface Waiting {
  /** Of the whole, and of its last part. */
  header: Uint32Array
  payload: Uint8Array
  from: number
}

/**
 * The sending end of the lane to one life of one thread. Entries are written at once, and published in batches: the first
 * of a turn and whatever finds its receiver asleep go at once, the rest with `publish`, or when it is enough.
 *
 * Messages that are never refused wait in this thread while there is no room; users' messages are refused meanwhile, so
 * that all stay in order.
 */
export class OutLane {
  readonly to: number
  /** Which thread of that number it leads to. */
  readonly life: number
  /** Users' messages that were sent on it. */
  sent = 0
  readonly #memory: ActorMemory
  readonly #ledger: BegunLedger
  readonly #from: number
  readonly #at: number
  readonly #bellAt: number
  readonly #readyAt: number
  #lane: LaneWriter
  /** How often it was found full since it has this ring. */
  #fulls = 0
  #hasOldRing = false
  readonly #encoder: MessageEncoder
  readonly #methods = new Map<string, number>()
  /** The method of the last message and its number, or -1: a run of equal messages looks it up once. */
  #lastMethod = ''
  #lastNumber = -1
  readonly #waiting: Waiting[] = []
  /** Where the last entry ends that is written and not published; 0: there is none. */
  #end = 0
  #unpublishedEntries = 0
  #unpublishedBytes = 0
  #isFirst = true
  #name: Uint8Array | undefined

  /** `ledger`: that of the sending thread. */
  constructor(memory: ActorMemory, ledger: BegunLedger, from: number, to: number, life: number, refs: RefCodec) {
    this.#memory = memory
    this.#ledger = ledger
    this.#from = from
    this.to = to
    this.life = life
    this.#at = laneAt(from, to)
    this.#bellAt = threadAt(to) + THREAD_DOORBELL_AT
    this.#readyAt = threadAt(to) + THREAD_READY_AT
    this.#lane = this.#writerAt(this.#takePlace())
    this.#encoder = new MessageEncoder(refs, 'args')
  }

  /** Takes over the ring that the lane has from an earlier thread, or gives it one. */
  #takePlace(): LanePlace {
    const { words } = this.#memory
    const at = this.#at
    undoMove(this.#memory, at)
    if (words[at + LANE_RECEIVER_LIFE_AT] !== this.life) {
      // The receiver of before has ended, and this one has not looked yet: what is there belongs to no receiver.
      giveBackOldRing(this.#memory, at, true)
      Atomics.store(words, at + LANE_HEAD_AT, 0)
      Atomics.store(words, at + LANE_TAIL_AT, 0)
      words[at + LANE_BEGUN_AT] = 0
    }
    const place = writingPlace(this.#memory, at)
    wantHeadNoMore(words, at)
    Atomics.store(words, at + LANE_RECEIVER_LIFE_AT, this.life)
    return place
  }

  /** Something of what is never refused waits for room. */
  get isWaiting(): boolean {
    return this.#waiting.length > 0
  }

  /** Something is written and not published. */
  get isUnpublished(): boolean {
    return this.#end !== 0
  }

  /** Encodes a user's message, and returns the bytes that it takes, which count against the mailbox. */
  encode(args: readonly unknown[]): number {
    this.#encoder.encode(args)
    return ENTRY_HEADER_BYTES + aligned(this.#encoder.bytes)
  }

  /** Sends what `encode` made ready. Returns false where there is no room: nothing is taken then. */
  sendEncoded(method: string, slot: number, life: number, receipt: number, ask: number): boolean {
    if (this.#waiting.length > 0 && this.flush()) {
      this.refuse()
      return false
    }
    if (this.#encoder.isFresh) this.#beginAnew()
    const isLast = method === this.#lastMethod && this.#lastNumber >= 0
    let number = isLast ? this.#lastNumber : this.#methods.get(method)
    let kind = (KIND_TELL << KIND_SHIFT) | this.#encoder.encoding
    let isNew = false
    if (number === undefined) {
      kind |= FLAG_NAMED
      isNew = this.#methods.size < METHODS_MAX
      number = isNew ? this.#methods.size : METHOD_UNNUMBERED
      this.#name = nameBytes(method)
    }
    if (!this.#put(kind | number, slot, life, receipt, ask, false)) {
      this.refuse()
      return false
    }
    if (isNew) this.#methods.set(method, number)
    if (!isLast && number !== METHOD_UNNUMBERED) {
      this.#lastMethod = method
      this.#lastNumber = number
    }
    this.sent++
    return true
  }

  /** What `encode` made ready is not sent. The structures that it defined have to reach the receiver all the same. */
  refuse(): void {
    this.#name = undefined
    if (!this.#encoder.hasNewStructures) return
    if (this.#encoder.isFresh) this.#beginAnew()
    this.#put((KIND_STRUCTURES << KIND_SHIFT) | this.#encoder.encoding, 0, 0, 0, 0, true)
  }

  /** What `encode` made ready is too long to be sent, even for the structures that it defined: both ends start over. */
  giveUp(): void {
    if (this.#encoder.hasNewStructures) this.#encoder.reset()
  }

  /** Sends a message that is never refused. Throws where a part of it cannot be sent. */
  sendControl(message: readonly unknown[], kind = KIND_CONTROL): void {
    this.#encoder.encode(message)
    if (this.#encoder.isFresh) this.#beginAnew()
    this.#put((kind << KIND_SHIFT) | this.#encoder.encoding, 0, 0, 0, 0, true)
  }

  /** The same for an answer. Encoded by itself it is as short, and as fast, as what it answers. */
  sendAnswer(ask: number, value: unknown): void {
    this.#encoder.encode([value])
    if (this.#encoder.isFresh) this.#beginAnew()
    this.#put((KIND_ANSWER << KIND_SHIFT) | this.#encoder.encoding, 0, 0, 0, ask, true)
  }

  /** Tells the receiver that nothing of before counts, and which life of this thread begins. */
  #beginAnew(): void {
    this.#encoder.isFresh = false
    this.#methods.clear()
    this.#lastNumber = -1
    const life = this.#memory.lifeOf(this.#from)
    if (this.#waiting.length === 0) {
      const at = this.#claim(ENTRY_HEADER_BYTES)
      if (at >= 0) {
        writeHeader(this.#memory.region.u32, at, ENTRY_HEADER_BYTES, KIND_FRESH << KIND_SHIFT, 0, 0, life, 0, 0, 0)
        return this.#written(at, ENTRY_HEADER_BYTES)
      }
    }
    this.#wait(KIND_FRESH << KIND_SHIFT, 0, life, 0, 0, EMPTY)
  }

  /** Writes an entry with what is encoded. Where there is no room it waits, if it has to be kept. */
  #put(kind: number, slot: number, life: number, receipt: number, ask: number, isKept: boolean): boolean {
    const name = this.#name
    const payloadBytes = this.#encoder.bytes + (name === undefined ? 0 : name.length)
    const entryBytes = ENTRY_HEADER_BYTES + aligned(payloadBytes)
    if (this.#waiting.length === 0) {
      if (entryBytes <= this.#lane.entryBytesMax) {
        const at = this.#claim(entryBytes)
        if (at >= 0) {
          writeHeader(this.#memory.region.u32, at, entryBytes, kind, payloadBytes, slot, life, receipt, ask, 0)
          this.#writePayload(this.#memory.region, at + ENTRY_HEADER_BYTES)
          this.#written(at, entryBytes)
          return true
        }
      } else {
        if (this.#putBig(kind, payloadBytes, slot, life, receipt, ask)) return true
        // Where it is the arena that has no room, the message goes in parts, whose rest waits here.
        if (this.#lane.freeBytes() > PUBLISH_BYTES) isKept = true
      }
    }
    if (!isKept) return false
    const payload = Region.allocate(aligned(payloadBytes))
    this.#writePayload(payload, 0)
    this.#wait(kind, slot, life, receipt, ask, payload.u8.subarray(0, payloadBytes))
    this.flush()
    return true
  }

  #wait(kind: number, slot: number, life: number, receipt: number, ask: number, payload: Uint8Array): void {
    const header = new Uint32Array(ENTRY_HEADER_BYTES / 4)
    header[ENTRY_KIND] = kind
    header[ENTRY_SLOT] = slot
    header[ENTRY_LIFE] = life
    header[ENTRY_RECEIPT] = receipt
    header[ENTRY_ASK] = ask
    this.#waiting.push({ header, payload, from: 0 })
  }

  #writePayload(region: Region, at: number): void {
    const name = this.#name
    if (name === undefined) return this.#encoder.write(region, at)
    this.#name = undefined
    region.put(at, name)
    this.#encoder.write(region, at + name.length)
  }

  /** A message that is too long for the ring lies in a run of the arena, which the receiver gives back. */
  #putBig(kind: number, payloadBytes: number, slot: number, life: number, receipt: number, ask: number): boolean {
    const at = this.#claim(ENTRY_HEADER_BYTES)
    if (at < 0) return false
    const { chunks, region } = this.#memory
    const runAt = chunks.take(aligned(payloadBytes))
    if (runAt < 0) return false
    this.#writePayload(region, runAt)
    writeHeader(
      this.#memory.region.u32,
      at,
      ENTRY_HEADER_BYTES,
      kind | FLAG_BIG,
      payloadBytes,
      slot,
      life,
      receipt,
      ask,
      runAt,
    )
    this.#written(at, ENTRY_HEADER_BYTES)
    return true
  }

  /** Sends what waits, as far as there is room. Returns whether something still waits. */
  flush(): boolean {
    const partBytesMax = this.#lane.entryBytesMax - ENTRY_HEADER_BYTES
    while (this.#waiting.length > 0) {
      const { header, payload, from } = this.#waiting[0]
      const bytes = Math.min(payload.length - from, partBytesMax)
      const entryBytes = ENTRY_HEADER_BYTES + aligned(bytes)
      const at = this.#claim(entryBytes)
      if (at < 0) return true
      const isLast = from + bytes === payload.length
      const { region } = this.#memory
      const { u32 } = region
      const word = at >>> 2
      u32.set(header, word)
      u32[word + ENTRY_LENGTH] = entryBytes
      u32[word + ENTRY_PAYLOAD] = bytes
      if (!isLast) u32[word + ENTRY_KIND] = KIND_PART << KIND_SHIFT
      region.put(at + ENTRY_HEADER_BYTES, payload.subarray(from, from + bytes))
      this.#written(at, entryBytes)
      if (isLast) this.#waiting.shift()
      else this.#waiting[0].from += bytes
    }
    return false
  }

  /** Where an entry of this many bytes may be written, after those that are not published yet; -1: there is no room. */
  #claim(entryBytes: number): number {
    if (this.#end !== 0) {
      if (this.#end + entryBytes <= this.#lane.limit) return this.#end
      this.publish()
    }
    if (this.#fulls >= FULLS_MAX) this.#grow()
    const at = this.#lane.claim(entryBytes)
    if (at < 0) this.#fulls++
    return at
  }

  /** Goes on in a larger ring, where there is one, as soon as there is room to say so. */
  #grow(): void {
    const at = this.#lane.claim(ENTRY_HEADER_BYTES)
    if (at < 0) return
    this.#fulls = 0
    const ring = takeLargerRing(this.#memory, this.#at)
    if (ring === 0) return
    writeHeader(this.#memory.region.u32, at, ENTRY_HEADER_BYTES, KIND_MOVED << KIND_SHIFT, 0, ring, 0, 0, 0, 0)
    const place = moveRing(this.#memory, this.#at, ring, this.#lane.positionAt(at + ENTRY_HEADER_BYTES))
    this.#end = at + ENTRY_HEADER_BYTES
    this.publish()
    this.#lane = this.#writerAt(place)
    this.#hasOldRing = true
  }

  #writerAt(place: LanePlace): LaneWriter {
    return new LaneWriter(this.#memory.region, new AtomicWords(this.#memory.words), place, MESSAGE_FRAMING)
  }

  #written(at: number, entryBytes: number): void {
    this.#end = at + entryBytes
    this.#unpublishedEntries++
    this.#unpublishedBytes += entryBytes
    const isEnough = this.#unpublishedEntries >= PUBLISH_ENTRIES || this.#unpublishedBytes >= PUBLISH_BYTES
    // A plain look is enough to decide that, and `Atomics.load` is a call in compiled code too.
    if (this.#isFirst || isEnough || this.#memory.words[this.#bellAt] === DOORBELL_SLEEPING) {
      this.#isFirst = false
      this.publish()
    }
  }

  /** Lets the receiver see all that is written. */
  publish(): void {
    if (this.#end === 0) return
    // Who sees an answer sees the room that its question has left, and may ask again at once.
    this.#ledger.flush()
    this.#lane.publish(this.#end)
    this.#end = 0
    this.#unpublishedEntries = 0
    this.#unpublishedBytes = 0
    setBit(this.#memory.words, this.#readyAt, this.#from)
    ring(this.#memory.words, this.#bellAt)
  }

  /** A turn is over: what it wrote is published, and the next one's first entry goes at once. */
  endTurn(): void {
    this.publish()
    this.#isFirst = true
    if (this.#hasOldRing) this.#hasOldRing = !giveBackOldRing(this.#memory, this.#at)
  }

  /** Whether an entry of this many bytes has room. */
  hasRoom(entryBytes: number): boolean {
    if (this.#waiting.length > 0 && this.flush()) return false
    this.publish()
    const { entryBytesMax } = this.#lane
    // As `claim` may want it, with the padding before it. One that is too long has a run of the arena.
    return this.#lane.freeBytes() >= (entryBytes <= entryBytesMax ? 2 * entryBytes : entryBytesMax)
  }

  /** Asks for a ring when half of the lane is free. Look again after that. */
  wantRoom(): void {
    this.publish()
    const { words } = this.#memory
    const tail = Atomics.load(words, this.#at + LANE_TAIL_AT)
    wantHead(words, this.#at, (tail - (this.#lane.entryBytesMax >>> POSITION_SHIFT)) | 0)
  }

  wantRoomNoMore(): void {
    wantHeadNoMore(this.#memory.words, this.#at)
  }

  /** The receiver has ended. Gives back what only it would have, and returns how many messages no actor had begun with. */
  end(): number {
    this.publish()
    this.#waiting.length = 0
    this.#giveBackRuns()
    const begun = this.#memory.words[this.#at + LANE_BEGUN_AT]
    const isOurs = begun >>> LIFE_TAG_SHIFT === (this.#memory.lifeOf(this.#from) & LIFE_TAG_MASK)
    return isOurs ? (this.sent - begun) & BEGUN_COUNT_MASK : this.sent
  }

  /** Runs of large messages that the receiver did not take. */
  #giveBackRuns(): void {
    const { words, region, chunks } = this.#memory
    const readerAt = (place: LanePlace): LaneReader => {
      const reader = new LaneReader(region, new AtomicWords(words), place, MESSAGE_FRAMING)
      reader.look()
      return reader
    }
    let reader = readerAt(readingPlace(this.#memory, this.#at))
    for (let at = reader.next(); at >= 0; at = reader.next()) {
      const word = at >>> 2
      if (region.u32[word + ENTRY_KIND] >>> KIND_SHIFT === KIND_MOVED) {
        reader.release()
        reader = readerAt(movedPlace(this.#at, region.u32[word + ENTRY_SLOT]))
        continue
      }
      if ((region.u32[word + ENTRY_KIND] & FLAG_BIG) === 0) continue
      chunks.give(region.u32[word + ENTRY_BIG_AT], aligned(region.u32[word + ENTRY_PAYLOAD]))
    }
  }
}

const EMPTY = new Uint8Array(0)
