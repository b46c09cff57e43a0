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

/** Allocates memory that `xxh3` can hash in place. The caller's bytes start at 0, and the last page is reserved for the hash code. */
export function allocateHashed(bytes: number): WasmMemory {
  const pages = Math.ceil(bytes / WASM_PAGE_BYTES) + 1
  return new wasm.Memory({ initial: pages, maximum: pages, shared: true })
}

/** The number of bytes available to the caller. */
export const hashedBytes = (memory: WasmMemory): number => memory.buffer.byteLength - WASM_PAGE_BYTES

let code: object | undefined
const instances = new WeakMap<WasmMemory, Xxh3>()

/** Returns this thread's XXH3 instance for a memory from `allocateHashed`. Compiles about 2 KB of code synchronously on first use. */
export function xxh3(memory: WasmMemory): Xxh3 {
  let instance = instances.get(memory)
  if (instance === undefined) {
    code ??= new wasm.Module(Buffer.from(XXH3_CODE, 'base64'))
    const secretAt = hashedBytes(memory)
    instance = new wasm.Instance(code, { walrus: { memory, secretAt } }).exports as Xxh3
    instances.set(memory, instance)
  }
  return instance
}

/** The chunk size for hashing memory that WebAssembly cannot access. */
const COPY_BYTES = 256 * 1024
const BLOCK_BYTES = 1024
const LOOK_BACK_BYTES = 64

let scratch: { bytes: Uint8Array; code: Xxh3 } | undefined

function allocateScratch(): { bytes: Uint8Array; code: Xxh3 } {
  const memory = requireMemory(() => allocateHashed(LOOK_BACK_BYTES + COPY_BYTES))
  return { bytes: new Uint8Array(memory.buffer), code: xxh3(memory) }
}

/** Hashes bytes from any memory, by copying them into this thread's scratch buffer. */
export function hashCopied(source: Uint8Array, from: number, to: number): number {
  scratch ??= allocateScratch()
  const { bytes, code } = scratch
  const total = to - from
  if (total <= COPY_BYTES) {
    bytes.set(source.subarray(from, to))
    return code.hash(0, total)
  }
  code.begin()
  let at = from
  for (; to - at > COPY_BYTES; at += COPY_BYTES) {
    bytes.set(source.subarray(at, at + COPY_BYTES), LOOK_BACK_BYTES)
    code.blocks(LOOK_BACK_BYTES, COPY_BYTES / BLOCK_BYTES)
  }
  bytes.set(source.subarray(at - LOOK_BACK_BYTES, to))
  return code.end(LOOK_BACK_BYTES, to - at, total)
}
