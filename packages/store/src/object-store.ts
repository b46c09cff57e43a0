// All that Walrus asks of an object store. Keys are relative to the log's prefix.

export const EXTENT_BYTES_MAX = 16 * 2 ** 20

export interface RequestOptions {
  signal?: AbortSignal | undefined
}

export interface PutOptions extends RequestOptions {
  /** Stores the object only if the key is free, atomically. */
  ifAbsent?: boolean
  /** Called with the size of each large part of the body that has been sent, in every attempt. */
  onSent?: ((bytes: number) => void) | undefined
}

export interface GetOptions extends RequestOptions {
  /** Left out: the whole object. An object that ends before the range does is `damaged`. An empty range needs no request. */
  range?: { position: number; length: number }
  /** Receives the bytes, so that the caller can reuse its memory. The result is a view of its start. */
  into?: Uint8Array
  /** A longer answer, or one that does not fit `into`, is refused as `damaged`. */
  bytesMax: number
}

export interface ListOptions extends RequestOptions {
  /** The `next` of the page before. */
  from?: string | undefined
  keysMax?: number
}

export interface Listing {
  /** Not every server sorts them. A page may be short, or empty, without being the last. */
  objects: { key: string; bytes: number }[]
  /** Undefined on the last page. */
  next: string | undefined
}

/**
 * A call repeats its request for a limited time, and then rejects with `STORE_UNAVAILABLE`; `faultOf` says why. An aborted call rejects with
 * the signal's reason, and one that `close` ends with `CLOSED`. The caller's buffers are in use until the call settles.
 *
 * A `put` or `delete` that has failed may still take effect, at any later time.
 * Reads and listings show every write that was answered before them.
 */
export interface ObjectStore {
  /** The object is the concatenation of `parts`. With `ifAbsent`, `'exists'` may be the result of an earlier attempt of this very call. */
  put(key: string, parts: readonly Uint8Array[], options?: PutOptions): Promise<'stored' | 'exists'>
  /** Undefined: there is no such object. */
  get(key: string, options: GetOptions): Promise<Uint8Array | undefined>
  list(prefix: string, options?: ListOptions): Promise<Listing>
  /** Also resolves if there is no such object. */
  delete(key: string, options?: RequestOptions): Promise<void>
  close(): Promise<void>
}
