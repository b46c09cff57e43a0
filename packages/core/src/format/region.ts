import { endianness } from 'node:os'
import { types } from 'node:util'
import type { WasmMemory } from './wasm.js'
import { allocateHashed, hashCopied, hashedBytes, type Xxh3, xxh3 } from './xxh3.js'

if (endianness() !== 'LE') {
  throw new Error('Walrus for Node addresses its little-endian format in place and runs on little-endian hosts only')
}

/**
 * One piece of memory under the views that the format code needs, so that none is made per record or per batch.
 * Owns nothing: the buffer stays the creator's. Positions are bytes and, for `u32` and `f64`, multiples of 4 and 8.
 */
export class Region {
  readonly u8: Uint8Array
  readonly u32: Uint32Array
  /** The same words, signed: a small number of -1 costs nothing, one of 2^32 - 1 an object until the code is compiled. */
  readonly i32: Int32Array
  readonly f64: Float64Array
  readonly bytes: Buffer
  readonly byteLength: number
  /** Hashes in place; undefined in memory that WebAssembly cannot see. */
  readonly #code: Xxh3 | undefined
  readonly #buffer: ArrayBufferLike
  /** Where this piece begins in its buffer. */
  readonly #from: number
  readonly #isShared: boolean

  /**
   * Views over `memory`, or over `bytes` of it from `from` on (a multiple of 8). Memory from `allocateHashed` is hashed where
   * it lies, any other by way of a copy.
   */
  constructor(memory: ArrayBufferLike | WasmMemory, from = 0, bytes?: number) {
    const isHashed = 'buffer' in memory
    const buffer = isHashed ? memory.buffer : memory
    const byteLength = bytes ?? (isHashed ? hashedBytes(memory) : memory.byteLength) - from
    this.u8 = new Uint8Array(buffer, from, byteLength)
    this.u32 = new Uint32Array(buffer, from, byteLength >>> 2)
    this.i32 = new Int32Array(buffer, from, byteLength >>> 2)
    this.f64 = new Float64Array(buffer, from, byteLength >>> 3)
    this.bytes = Buffer.from(buffer as ArrayBuffer, from, byteLength)
    this.byteLength = byteLength
    this.#code = isHashed ? xxh3(memory) : undefined
    this.#buffer = buffer
    this.#from = from
    this.#isShared = !types.isArrayBuffer(buffer)
  }

  static allocate(bytes: number): Region {
    return new Region(new ArrayBuffer(Math.ceil(bytes / 8) * 8))
  }

  /** At least `bytes`, for windows that are filled again and again: batches in them are checked in place. */
  static allocateHashed(bytes: number): Region {
    return new Region(allocateShared(bytes))
  }

  /** A view of some bytes: half the cost of `u8.subarray`, which asks the array for its kind first. */
  view(at: number, bytes: number): Uint8Array {
    return new Uint8Array(this.#buffer, this.#from + at, bytes)
  }

  /**
   * Copies `source` to `at`; it has to fit. Uses `fill`, which calls `memcpy`. V8's own copy into shared memory goes
   * byte by byte (`base::Relaxed_Memcpy`) unless both ends are aligned alike, and takes five times as long for 760
   * bytes. The call of `fill` costs as much as copying some 128 bytes that way.
   */
  put(at: number, source: Uint8Array): void {
    const { length } = source
    if (length <= LOOP_BYTES_MAX) {
      for (let index = 0; index < length; index++) this.u8[at + index] = source[index]
      return
    }
    const areAlike = ((source.byteOffset ^ at) & 7) === 0
    if (this.#isShared && length > (areAlike ? WORDS_BYTES_MAX : SHIFTED_BYTES_MAX))
      this.bytes.fill(source, at, at + length)
    else this.u8.set(source, at)
  }

  /** XXH3 of the bytes in [from, to), at least `XXH3_BYTES_MIN` of them: the low 32 bits. */
  hash(from: number, to: number): number {
    if (this.#code === undefined) return hashCopied(this.u8, from, to) >>> 0
    return this.#code.hash(this.#from + from, to - from) >>> 0
  }
}

/**
 * Shared memory of at least `bytes` that is hashed in place. Or plain shared memory, if the process may not have the
 * gigabytes of address space that the former takes.
 */
export function allocateShared(bytes: number): WasmMemory | SharedArrayBuffer {
  try {
    return allocateHashed(bytes)
  } catch {
    return new SharedArrayBuffer(Math.ceil(bytes / 8) * 8)
  }
}

/** Up to here a plain loop is faster than a call (`npm run bench` has both). */
const LOOP_BYTES_MAX = 32
/** Up to here V8's own copy in shared memory is no slower than `memcpy` and its call: byte by byte, and word by word. */
const SHIFTED_BYTES_MAX = 128
const WORDS_BYTES_MAX = 4096

/** What glibc maps by itself whatever was freed before is above 32 MiB (`M_MMAP_THRESHOLD`). */
const MAPPED_BYTES_MIN = 33 * 1024 * 1024

/**
 * Plain shared memory of at least `bytes`. Its pages cost nothing until they are touched, and are given back when it
 * is collected. Memory from the heap would be written to at once, and kept, so that a process that opens logs again
 * and again would grow by some megabytes each time.
 */
export function allocateMapped(bytes: number): SharedArrayBuffer {
  return new SharedArrayBuffer(Math.max(bytes, MAPPED_BYTES_MIN))
}

const TWO_32 = 4_294_967_296

/** Reads an unsigned 64-bit number; beyond 2^53 the result is not exact, which callers refuse by range. */
export function readU64(region: Region, at: number): number {
  return region.u32[at >>> 2] + region.u32[(at >>> 2) + 1] * TWO_32
}

export function writeU64(region: Region, at: number, value: number): void {
  region.u32[at >>> 2] = value >>> 0
  region.u32[(at >>> 2) + 1] = Math.floor(value / TWO_32)
}
