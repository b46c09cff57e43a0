import path from 'node:path'
import { WATERMARK_BYTES, WATERMARKS_FILE, watermarkKey } from '../../format/watermarks-file.js'
import type { TopicConfig } from '../topics/topic-store.js'
import type { WatermarkEntry } from './watermarks.js'

/** Where a partition's entry stands in the namespace's file of watermarks. */
export interface WatermarkPlace {
  file: string
  /** Byte of the entry. */
  at: number
  /** Records below it were synced in an earlier opening, as the entry says. */
  synced: number
  /** Names the partition in it. */
  key: string
  /** This opening of the log. */
  opening: number
}

/** Which partition has which place in the namespace's file of watermarks. Owned by the thread that holds the log's lock. */
export class WatermarkPlaces {
  readonly #file: string
  readonly #opening: number
  readonly #places: Map<string, WatermarkEntry>
  readonly #free: number[] = []
  #end = WATERMARK_BYTES

  /** `places`: the entries that the file has by now. */
  constructor(directory: string, opening: number, places: Map<string, WatermarkEntry>) {
    this.#file = path.join(directory, WATERMARKS_FILE)
    this.#opening = opening
    this.#places = places
    for (const { at } of places.values()) this.#end = Math.max(this.#end, at + WATERMARK_BYTES)
  }

  take(topic: string, createdMs: number, partition: number): WatermarkPlace {
    const key = watermarkKey(topic, createdMs, partition)
    let entry = this.#places.get(key)
    if (entry === undefined) {
      entry = { at: this.#free.pop() ?? this.#end, synced: 0 }
      this.#end = Math.max(this.#end, entry.at + WATERMARK_BYTES)
      this.#places.set(key, entry)
    }
    return { file: this.#file, ...entry, key, opening: this.#opening }
  }

  /** Whether an earlier opening has acknowledged records past these ends of the topic's partitions. */
  isPastEnd({ name, createdMs }: TopicConfig, ends: readonly number[]): boolean {
    return ends.some((end, partition) => {
      const entry = this.#places.get(watermarkKey(name, createdMs, partition))
      return (entry?.acknowledged ?? entry?.synced ?? 0) > end
    })
  }

  /** The topic is gone for good: other partitions may have the places of its own. */
  free({ name, createdMs, partitions }: TopicConfig): void {
    for (let partition = 0; partition < partitions; partition++) {
      const key = watermarkKey(name, createdMs, partition)
      const entry = this.#places.get(key)
      if (entry === undefined) continue
      this.#places.delete(key)
      this.#free.push(entry.at)
    }
  }
}
