// Passes a cluster's denials from the forwarding thread to producers and waiting readers, which can only receive numbers from that thread.
// The node's message explains which right is missing and how to grant it, so the message is stored in the arena, and the number points to
// it.

import { align8, DENIAL_CODES, type Region, systemErrorCode, WalrusError } from '@walrus-log/core'
import { ARENA_CHUNK_BYTES } from '../../../runtime/memory/layout.js'
import type { SharedMemory } from '../../../runtime/memory/shared-memory.js'

/** A node's refusal of a batch for its content is passed on like a denial. */
const CODES = [...DENIAL_CODES, 'RECORD_TOO_LARGE', 'INVALID_ARGUMENT'] as const

/** Whether an append stored nothing, and would be refused again. */
export const isFinalRefusal = (error: unknown): error is WalrusError =>
  (CODES as readonly string[]).includes(systemErrorCode(error))

/** A message is stored as its length followed by UTF-8. A denial's number is the position of the UTF-8 (or 0) plus the index of its code. */
const LENGTH_BYTES = 8
const TEXT_BYTES_MAX = 2048

/** Owned by the forwarding thread. It allocates one chunk at the first denial, and never modifies a stored message. */
export class SharedDenials {
  readonly #memory: SharedMemory
  readonly #known = new Map<string, number>()
  #at = -1
  #end = -1

  constructor(memory: SharedMemory) {
    this.#memory = memory
  }

  /** Stores a denial, and returns a number below 2^31 for `readDenial`. If the message does not fit, the number encodes only the code. */
  store({ code, message }: WalrusError): number {
    const known = this.#known.get(message)
    if (known !== undefined) return known
    const { arena, chunks } = this.#memory
    const index = (CODES as readonly string[]).indexOf(code)
    if (this.#at < 0) {
      this.#at = chunks.take(ARENA_CHUNK_BYTES)
      this.#end = this.#at + ARENA_CHUNK_BYTES
    }
    const text = Buffer.from(message.slice(code.length + 2)).subarray(0, TEXT_BYTES_MAX)
    const textAt = this.#at + LENGTH_BYTES
    if (this.#at < 0 || textAt + text.length > this.#end) return index
    arena.u32[this.#at >>> 2] = text.length
    arena.put(textAt, text)
    this.#at = textAt + align8(text.length)
    this.#known.set(message, textAt + index)
    return textAt + index
  }
}

/** May be called in any thread. */
export function readDenial(arena: Region | undefined, denial: number): WalrusError {
  const index = denial % LENGTH_BYTES
  const textAt = denial - index
  const fallback =
    index < DENIAL_CODES.length
      ? "access was refused; check this client's token, and its rights with 'walrus token list'"
      : 'the cluster has refused the batch; run the same version of walrus everywhere'
  const text =
    textAt === 0 || arena === undefined
      ? fallback
      : Buffer.from(arena.view(textAt, arena.u32[(textAt - LENGTH_BYTES) >>> 2])).toString()
  return new WalrusError(CODES[index], text)
}
