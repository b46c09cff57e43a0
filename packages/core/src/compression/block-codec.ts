/** Compresses and decompresses one block synchronously. */
export interface BlockCodec {
  /** The result is valid until the next call, and may be longer than the source. */
  compress(source: Uint8Array): Uint8Array
  /** Decompresses into `target`. Returns false unless the data decodes to exactly `target.length` bytes. */
  decompress(stored: Uint8Array, target: Uint8Array): boolean
}
