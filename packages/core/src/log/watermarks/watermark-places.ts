import path from 'node:path'
import { WATERMARK_BYTES, WATERMARKS_FILE, watermarkKey } from '../../format/watermarks-file.js'
import type { TopicConfig } from '../topics/topic-store.js'
import type { WatermarkEntry } from './watermarks.js'

/** The location of a partition's entry in the namespace's watermarks file. */
export interface WatermarkPlace {
  file: string
  /** The entry's byte position. */
  at: number
  /** The offset up to which the partition was synced before the log was opened, according to the entry. */
  synced: number
  /** The partition's `watermarkKey`. */
  key: string
  /** The id of the current open of the log. */
  opening: number
}

/** Allocates the partitions' entries in the namespace's watermarks file. Owned by the thread that holds the log's lock. */
export class WatermarkPlaces {
  readonly #file: string
  readonly #opening: number
  readonly #entries: Map<string, WatermarkEntry>
  readonly #free: number[] = []
  #end = WATERMARK_BYTES

  /** `entries` are the file's existing entries. */
  constructor(directory: string, opening: number, entries: Map<string, WatermarkEntry>) {
    this.#file = path.join(directory, WATERMARKS_FILE)
    this.#opening = opening
    this.#entries = entries
    for (const { at } of entries.values()) this.#end = Math.max(this.#end, at + WATERMARK_BYTES)
  }

  take(topic: string, createdMs: number, partition: number): WatermarkPlace {
    const key = watermarkKey(topic, createdMs, partition)
    let entry = this.#entries.get(key)
    if (entry === undefined) {
      entry = { at: this.#free.pop() ?? this.#end, synced: 0 }
      this.#end = Math.max(this.#end, entry.at + WATERMARK_BYTES)
      this.#entries.set(key, entry)
    }
    return { file: this.#file, ...entry, key, opening: this.#opening }
  }

  /** Whether records beyond `ends` had been acknowledged before the log was opened. */
  isPastEnd({ name, createdMs }: TopicConfig, ends: readonly number[]): boolean {
    return ends.some((end, partition) => {
      const entry = this.#entries.get(watermarkKey(name, createdMs, partition))
      return (entry?.acknowledged ?? entry?.synced ?? 0) > end
    })
  }

  /** Releases a deleted topic's entries for reuse. */
  free({ name, createdMs, partitions }: TopicConfig): void {
    for (let partition = 0; partition < partitions; partition++) {
      const key = watermarkKey(name, createdMs, partition)
      const entry = this.#entries.get(key)
      if (entry === undefined) continue
      this.#entries.delete(key)
      this.#free.push(entry.at)
    }
  }
}
