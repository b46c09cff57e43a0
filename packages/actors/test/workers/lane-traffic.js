import { ring, sleepUntilRung } from '#actors/runtime/lanes/doorbell.js'
import { LaneReader } from '#actors/runtime/lanes/lane-reader.js'
import { LaneWriter } from '#actors/runtime/lanes/lane-writer.js'
import { AtomicWords } from '#actors/runtime/lanes/layout.js'
import { MESSAGE_FRAMING } from '#actors/runtime/messages/message-lane.js'
import { seededNumbers } from './seeded.js'

/**
 * Entries that both ends of a lane can generate from the same seed: length, kind, number, seed, then words derived from the
 * number and the word's index. A torn or stale entry, or an entry from another lane, fails the check.
 *
 * @typedef {object} Traffic
 * @property {Int32Array} words
 * @property {import('@walrus-log/core').Region} region
 * @property {import('#actors/runtime/lanes/layout.js').LaneLocation} place
 * @property {number} seed
 * @property {number} entryBytesMax
 * @property {number} receiverBell
 * @property {number} senderBell
 */

const KIND = 0x5445_5354
/** Each side alternates between slow and fast phases, so that the lane is sometimes full and sometimes empty. */
const PHASE_ENTRIES = 4096
const SLOW_TURNS = 300

/** @param {number} seed @param {number} number @param {number} at */
const wordOf = (seed, number, at) => (Math.imul(number ^ seed, 0x9e37_79b1) + Math.imul(at, 0x85eb_ca6b)) >>> 0

/** @param {(below: number) => number} random @param {number} bytesMax */
const sizeOf = (random, bytesMax) => 16 + random((bytesMax - 16) / 8 + 1) * 8

/** @param {number} number @param {boolean} isSlow */
function work(number, isSlow) {
  if (!isSlow) return
  for (let turn = 0; turn < SLOW_TURNS; turn++) number = Math.imul(number, 31) + turn
  if (number === 0.5) throw new Error('unreachable; keeps the loop from being optimized away')
}

/** @param {import('@walrus-log/core').Region} region @param {number} at @param {number} bytes @param {number} seed @param {number} number */
export function writeEntry(region, at, bytes, seed, number) {
  const { u32 } = region
  const word = at >>> 2
  u32[word] = bytes
  u32[word + 1] = KIND
  u32[word + 2] = number
  u32[word + 3] = seed
  for (let index = 4; index < bytes >>> 2; index++) u32[word + index] = wordOf(seed, number, index)
}

/** Throws unless this is the entry with that number. @param {import('@walrus-log/core').Region} region @param {number} at @param {number} bytes @param {number} seed @param {number} number */
export function checkEntry(region, at, bytes, seed, number) {
  const { u32 } = region
  const word = at >>> 2
  let isIntact =
    u32[word] === bytes && u32[word + 1] === KIND && u32[word + 2] === number >>> 0 && u32[word + 3] === seed
  for (let index = 4; isIntact && index < bytes >>> 2; index++)
    isIntact = u32[word + index] === wordOf(seed, number, index)
  if (!isIntact)
    throw new Error(`entry ${number} of seed ${seed} at ${at} is not what was sent: ${u32.slice(word, word + 4)}`)
}

/** Sends entries from number 0 to `count` - 1; blocks while the lane is full. @param {Traffic} traffic @param {number} count */
export function sendAll({ words, region, place, seed, entryBytesMax, receiverBell, senderBell }, count) {
  const lane = new LaneWriter(region, new AtomicWords(words), place, MESSAGE_FRAMING)
  const random = seededNumbers(seed)
  const bytesMax = Math.min(entryBytesMax, lane.entryBytesMax)
  for (let number = 0, bytes = sizeOf(random, bytesMax); number < count;) {
    let at = lane.claim(bytes)
    if (at < 0) {
      // Including the padding at the end of the ring, an entry may need twice its size.
      sleepUntilRung(words, senderBell, () => lane.freeBytes() >= 2 * bytesMax)
      continue
    }
    // Publish up to eight entries together, as space allows.
    const together = 1 + (number & 7)
    for (let sent = 0; sent < together && number < count && at + bytes <= lane.limit; sent++) {
      writeEntry(region, at, bytes, seed, number)
      at += bytes
      work(number, (number & (PHASE_ENTRIES * 2)) !== 0)
      number++
      bytes = sizeOf(random, bytesMax)
    }
    lane.publish(at)
    ring(words, receiverBell)
  }
}

/** Receives and checks `count` entries; blocks while the lane is empty. Returns how often it slept. @param {Traffic} traffic @param {number} count */
export function receiveAll({ words, region, place, seed, entryBytesMax, receiverBell, senderBell }, count) {
  const lane = new LaneReader(region, new AtomicWords(words), place, MESSAGE_FRAMING)
  const random = seededNumbers(seed)
  const bytesMax = Math.min(entryBytesMax, place.ringBytes / 2)
  let sleeps = 0
  for (let number = 0; number < count;) {
    if (!lane.refresh()) {
      sleeps++
      sleepUntilRung(words, receiverBell, () => lane.refresh())
      continue
    }
    for (let at = lane.next(); at >= 0; at = lane.next()) {
      checkEntry(region, at, sizeOf(random, bytesMax), seed, number)
      work(number, (number & PHASE_ENTRIES) !== 0)
      number++
      // Release every 32 entries, as well as at the end.
      if ((number & 31) === 0) release()
    }
    release()
  }
  return sleeps

  function release() {
    lane.release()
    ring(words, senderBell)
  }
}
