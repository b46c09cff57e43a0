// Finds the states that have reminders while a partition is opened, without decoding any. Pure.

import { unpack } from '../../log/values/msgpack.js'
import type { DueItems } from '../../runtime/due-index.js'
import type { StateHeaders } from './entity-state.js'

const MAP_16 = 0xde
const FLOAT_64 = 0xcb
/** The string `due` in msgpack. */
const DUE = [0xa3, 0x64, 0x75, 0x65]

const scratch = new DataView(new ArrayBuffer(8))

/** Returns a state's `due` header, or infinity if it has none. If present, it is always the first header. */
export function dueMsIn(bytes: Uint8Array, from: number, length: number): number {
  const at = from + (bytes[from] === MAP_16 ? 3 : 1)
  if (length <= DUE.length) return Number.POSITIVE_INFINITY
  for (let index = 0; index < DUE.length; index++) if (bytes[at + index] !== DUE[index]) return Number.POSITIVE_INFINITY
  // Fall back to a full decode if the time is not a float. Only times in the first weeks of 1970 are packed as integers.
  if (bytes[at + DUE.length] !== FLOAT_64) return (unpack(bytes.subarray(from, from + length)) as StateHeaders).due!
  for (let index = 0; index < 8; index++) scratch.setUint8(index, bytes[at + DUE.length + 1 + index])
  return scratch.getFloat64(0)
}

/** Invariant: the first `#count` elements of `#offsets` are in ascending order. */
export class DueStates {
  #offsets: Float64Array = new Float64Array(0)
  #dueMs: Float64Array = new Float64Array(0)
  #count = 0
  #batchFrom = 0

  add(offset: number, dueMs: number): void {
    if (this.#count === this.#offsets.length) {
      this.#offsets = doubled(this.#offsets)
      this.#dueMs = doubled(this.#dueMs)
    }
    this.#offsets[this.#count] = offset
    this.#dueMs[this.#count++] = dueMs
  }

  /** With `isDue`, the states that were added since the last call become due immediately. */
  endBatch(isDue: boolean): void {
    if (isDue) this.#dueMs.fill(0, this.#batchFrom, this.#count)
    this.#batchFrom = this.#count
  }

  /** Returns the collected items, except for superseded states that compaction has not removed yet. */
  keep(newest: { forEach(visit: (offset: number) => void): void }): DueItems {
    const [offsets, dueMs] = [this.#offsets, this.#dueMs]
    const isNewest = new Uint8Array(this.#count)
    if (this.#count > 0) {
      newest.forEach((offset) => {
        const at = this.#indexOf(offset)
        if (offsets[at] === offset) isNewest[at] = 1
      })
    }
    let kept = 0
    for (let at = 0; at < this.#count; at++) {
      if (isNewest[at] === 0) continue
      offsets[kept] = offsets[at]
      dueMs[kept++] = dueMs[at]
    }
    return { ids: offsets.subarray(0, kept), dueMs: dueMs.subarray(0, kept) }
  }

  /** The index of the first offset at or above `offset`, or the last index. Offsets are distinct integers, which narrows the search. */
  #indexOf(offset: number): number {
    const offsets = this.#offsets
    const last = this.#count - 1
    let low = Math.min(Math.max(last - (offsets[last] - offset), 0), last)
    let high = Math.min(offset - offsets[0], last)
    while (low < high) {
      const middle = (low + high) >>> 1
      if (offsets[middle] < offset) low = middle + 1
      else high = middle
    }
    return low
  }
}

function doubled(numbers: Float64Array): Float64Array {
  const larger = new Float64Array(Math.max(2 * numbers.length, 1024))
  larger.set(numbers)
  return larger
}
