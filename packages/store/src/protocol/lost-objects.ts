// Objects that the manifest references but the bucket lacks, because something other than the collector deleted them.

import { systemErrorCode } from '@walrus-log/core'
import { dataKey, extentsOf } from './keys.js'
import type { ManifestState } from './manifest.js'
import type { StoreSession } from './session.js'
import type { Extent, StoredFile } from './types.js'

/** A file that cannot be restored, and its first missing object. */
export interface Gap {
  file: StoredFile
  key: string
}

/** Fills `into` from the disk, verified against the file's checksums. False if the disk does not have those bytes. */
export type ReadLocal = (file: StoredFile, position: number, into: Uint8Array) => boolean | Promise<boolean>

const isData = ({ key }: Extent): boolean => key.startsWith('data/')

/** Tracks lost objects, and uploads lost data objects again. The writer commits all other repairs. */
export class LostObjects {
  readonly keys = new Set<string>()
  readonly #session: StoreSession
  readonly #manifest: ManifestState
  readonly #readLocal: ReadLocal | undefined

  constructor(session: StoreSession, manifest: ManifestState, readLocal: ReadLocal | undefined) {
    this.#session = session
    this.#manifest = manifest
    this.#readLocal = readLocal
  }

  of(file: StoredFile): Extent[] {
    return this.keys.size === 0 ? [] : extentsOf(file).filter(({ key }) => this.keys.has(key))
  }

  /** Lists the files that have lost objects. Also forgets lost objects that no file needs any longer, except for those in `kept`. */
  gaps(kept: readonly string[]): Gap[] {
    const needed = new Set(kept)
    const gaps: Gap[] = []
    for (const file of this.#manifest.files()) {
      const lost = this.of(file)
      for (const { key } of lost) needed.add(key)
      if (lost.length > 0) gaps.push({ file, key: lost[0].key })
    }
    for (const key of this.keys) if (!needed.has(key)) this.keys.delete(key)
    return gaps
  }

  /** Finds a file's missing objects, with one listing for its data objects and one GET for each other extent. */
  async find(file: StoredFile): Promise<string[]> {
    const { store, signal } = this.#session
    const extents = extentsOf(file)
    const unseen = new Map(extents.filter(isData).map(({ key, length }) => [key, length]))
    const prefix = dataKey(file, 0, 0).slice(0, -'0.0'.length)
    for (let from: string | undefined; unseen.size > 0;) {
      const { objects, next } = await this.#session.persist(() => store.list(prefix, { from, signal }))
      for (const { key, bytes } of objects) if (unseen.get(key) === bytes) unseen.delete(key)
      if (next === undefined) break
      from = next
    }
    const missing = [...unseen.keys()]
    for (const extent of extents) if (!isData(extent) && !(await this.#exists(extent))) missing.push(extent.key)
    return missing
  }

  /** Forgets objects that have reappeared. In each partition it stops at the first missing object, so a large loss costs few requests. */
  async recheck(gaps: readonly Gap[]): Promise<void> {
    const incomplete = new Set<string>()
    for (const { file } of gaps) {
      for (const extent of this.of(file)) {
        if (incomplete.has(file.partition)) break
        if (await this.#exists(extent)) this.keys.delete(extent.key)
        else incomplete.add(file.partition)
      }
    }
  }

  /**
   * Uploads the file's lost data objects from the disk, with the same keys and bytes. Resolves to true if the file's tail is also lost and
   * is available on the disk.
   */
  async putBack(file: StoredFile): Promise<boolean> {
    const read = async (position: number, length: number): Promise<Uint8Array | undefined> => {
      const bytes = Buffer.allocUnsafe(length)
      return (await this.#readLocal?.(file, position, bytes)) ? bytes : undefined
    }
    let position = 0
    for (const { key, length } of extentsOf(file).filter(isData)) {
      if (this.keys.has(key)) {
        const bytes = await read(position, length)
        if (bytes === undefined) return false
        await this.#session.put(key, [bytes])
        this.keys.delete(key)
      }
      position += length
    }
    return (
      this.of(file).some((extent) => !isData(extent)) && (await read(position, file.bytes - position)) !== undefined
    )
  }

  async #exists({ key, position, length }: Extent): Promise<boolean> {
    const session = this.#session
    try {
      const last = await session.persist(() => session.bucket.get(key, { position: position + length - 1, length: 1 }))
      return last !== undefined
    } catch (error) {
      if (systemErrorCode(error) === 'SEGMENT_CORRUPT') return false
      throw error
    }
  }
}
