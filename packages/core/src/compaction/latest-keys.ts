import type { Region } from '../format/region.js'

/** The limit on distinct keys per pass. Each key takes about 100 bytes of memory plus its own length. */
export const COMPACTION_KEYS_MAX = 1_000_000
const KEY_BYTES_MAX = 128 * 1024 * 1024

/** The offset of the newest record of each key in a range of a partition. Pure. It may be queried before the whole range has been added. */
export class LatestKeys {
  readonly #offsets = new Map<string, number>()
  readonly #keysMax: number
  #bytes = 0

  constructor(keysMax = COMPACTION_KEYS_MAX) {
    this.#keysMax = keysMax
  }

  get isFull(): boolean {
    return this.#offsets.size >= this.#keysMax || this.#bytes >= KEY_BYTES_MAX
  }

  /** Records must be added in offset order. */
  note(region: Region, keyAt: number, keyLength: number, offset: number): void {
    const key = textOf(region, keyAt, keyLength)
    const { size } = this.#offsets
    this.#offsets.set(key, offset)
    if (this.#offsets.size > size) this.#bytes += keyLength
  }

  /** Whether a newer record with this key is known. */
  isSuperseded(region: Region, keyAt: number, keyLength: number, offset: number): boolean {
    const latest = this.#offsets.get(textOf(region, keyAt, keyLength))
    return latest !== undefined && latest > offset
  }
}

/** Latin-1 maps each byte to one character, so distinct keys give distinct strings. */
const textOf = (region: Region, at: number, length: number): string => region.bytes.toString('latin1', at, at + length)
