import { types } from 'node:util'
import { requireMemory, WASM_PAGE_BYTES, type WasmMemory, wasm } from './wasm.js'
import { XXH3_CODE } from './xxh3-code.js'

/** The exports of `xxh3.wat`, bound to one memory. Positions are in bytes. Results are the low 32 bits, signed. */
export interface Xxh3 {
  /** The hash of `length` bytes, at least `XXH3_BYTES_MIN`. */
  hash(at: number, length: number): number
  /** Starts a streaming hash. The total input must exceed 240 bytes. */
  begin(): void
  /** Consumes `count` blocks of 1,024 bytes. More input must follow. */
  blocks(at: number, count: number): void
  /** Consumes the last `length` (at least 1) of `total` bytes, and returns the hash. The input's last 64 bytes must be in memory. */
  end(at: number, length: number, total: number): number
}

/** The minimum input size of `hash`. Every batch is longer than this. */
export const XXH3_BYTES_MIN = 17

/**
 * Allocates memory that `xxh3` can hash in place. The caller's bytes start at 0, and the last page is reserved for the hash code.
 * Keep it small: V8 runs a major garbage collection in a thread for each 64 MiB of such memory that the thread creates or receives.
 */
export function allocateHashed(bytes: number, shared = true): WasmMemory {
  const pages = Math.ceil(bytes / WASM_PAGE_BYTES) + 1
  return new wasm.Memory({ initial: pages, maximum: pages, shared })
}

/** The number of bytes available to the caller. */
export const hashedBytes = (memory: WasmMemory): number => memory.buffer.byteLength - WASM_PAGE_BYTES

const codes: { shared?: object; private?: object } = {}
const instances = new WeakMap<WasmMemory, Xxh3>()

/** Returns this thread's XXH3 instance for a memory from `allocateHashed`. Compiles about 2 KB of code synchronously on first use. */
export function xxh3(memory: WasmMemory): Xxh3 {
  let instance = instances.get(memory)
  if (instance === undefined) {
    const kind = types.isSharedArrayBuffer(memory.buffer) ? 'shared' : 'private'
    codes[kind] ??= compile(kind)
    const secretAt = hashedBytes(memory)
    instance = new wasm.Instance(codes[kind], { walrus: { memory, secretAt } }).exports as Xxh3
    instances.set(memory, instance)
  }
  return instance
}

/** In a module's import of a memory, the flags follow the name and one more byte. */
const FLAGS_AT = 'memory'.length + 1
const FLAG_SHARED = 2

/** A module accepts either shared memories or private ones. `xxh3.wat` declares the former. */
function compile(kind: keyof typeof codes): object {
  const bytes = Buffer.from(XXH3_CODE, 'base64')
  if (kind === 'private') bytes[bytes.indexOf('memory') + FLAGS_AT] &= ~FLAG_SHARED
  return new wasm.Module(bytes)
}

/** The chunk size for hashing memory that WebAssembly cannot access. */
const COPY_BYTES = 256 * 1024
const BLOCK_BYTES = 1024
const LOOK_BACK_BYTES = 64
/** The copies are followed by a part that the scratch memory lends out: see `Region.staging`. */
export const STAGING_AT = LOOK_BACK_BYTES + COPY_BYTES
const STAGING_BYTES_MIN = 65 * 1024

interface Scratch {
  memory: WasmMemory
  bytes: Uint8Array
  code: Xxh3
}

let scratch: Scratch | undefined

/** This thread's scratch memory. It is private, because V8 copies into shared memory slowly. Throws `RESOURCE_EXHAUSTED`. */
export function requireScratch(): Scratch {
  if (scratch !== undefined) return scratch
  const memory = requireMemory(() => allocateHashed(STAGING_AT + STAGING_BYTES_MIN, false))
  scratch = { memory, bytes: new Uint8Array(memory.buffer), code: xxh3(memory) }
  return scratch
}

/** Hashes bytes from any memory, by copying them into this thread's scratch memory. */
export function hashCopied(source: Buffer, from: number, to: number): number {
  const { bytes, code } = requireScratch()
  const total = to - from
  if (total <= COPY_BYTES) {
    source.copy(bytes, 0, from, to)
    return code.hash(0, total)
  }
  code.begin()
  let at = from
  for (; to - at > COPY_BYTES; at += COPY_BYTES) {
    source.copy(bytes, LOOK_BACK_BYTES, at, at + COPY_BYTES)
    code.blocks(LOOK_BACK_BYTES, COPY_BYTES / BLOCK_BYTES)
  }
  source.copy(bytes, 0, at - LOOK_BACK_BYTES, to)
  return code.end(LOOK_BACK_BYTES, to - at, total)
}
