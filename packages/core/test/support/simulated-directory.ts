import path from 'node:path'
import { below, type Random } from './random.js'
import { SimulatedFile } from './simulated-file.js'

export type Entry = SimulatedFile | SimulatedDirectory

interface EntryChange {
  name: string
  entry: Entry | undefined
}

/** The number of file sectors and directory changes lost in a power failure. */
export interface PowerLoss {
  sectorsLost: number
  changesLost: number
}

/** A directory's visible entries and its durable entries. */
export class SimulatedDirectory {
  entries = new Map<string, Entry>()
  durable = new Map<string, Entry>()
  /** Changes since the last sync, oldest first. Each inner array is atomic. */
  #pending: EntryChange[][] = []

  set(name: string, entry: Entry): void {
    this.#change([{ name, entry }])
  }

  remove(name: string): void {
    this.#change([{ name, entry: undefined }])
  }

  rename(from: string, to: string): void {
    this.#change([
      { name: from, entry: undefined },
      { name: to, entry: this.entries.get(from) },
    ])
  }

  sync(): void {
    this.durable = new Map(this.entries)
    this.#pending = []
  }

  #change(changes: EntryChange[]): void {
    apply(this.entries, changes)
    this.#pending.push(changes)
  }

  /** Copies the visible, durable and pending state. An entry that appears in several of them is copied only once. */
  clone(copies = new Map<Entry, Entry>()): SimulatedDirectory {
    const copy = new SimulatedDirectory()
    copies.set(this, copy)
    const copyOf = (entry: Entry): Entry => {
      const known = copies.get(entry)
      if (known !== undefined) return known
      const made = entry instanceof SimulatedDirectory ? entry.clone(copies) : entry.clone()
      copies.set(entry, made)
      return made
    }
    for (const [name, entry] of this.entries) copy.entries.set(name, copyOf(entry))
    for (const [name, entry] of this.durable) copy.durable.set(name, copyOf(entry))
    copy.#pending = this.#pending.map((changes) => {
      return changes.map(({ name, entry }) => ({ name, entry: entry && copyOf(entry) }))
    })
    return copy
  }

  /** Reverts this directory and everything below it to what reached the disk. */
  losePower(random: Random, settled = new Set<Entry>()): PowerLoss {
    settled.add(this)
    const loss: PowerLoss = { sectorsLost: 0, changesLost: 0 }
    // Some file systems preserve the order of directory changes, and others do not.
    const isInOrder = random() < 0.5
    const reached = below(random, this.#pending.length + 1)
    for (const [at, changes] of this.#pending.entries()) {
      if (isInOrder ? at < reached : random() < 0.5) apply(this.durable, changes)
      else loss.changesLost++
    }
    this.#pending = []
    this.entries = new Map(this.durable)
    for (const entry of this.entries.values()) {
      if (settled.has(entry)) continue
      settled.add(entry)
      if (entry instanceof SimulatedFile) loss.sectorsLost += entry.losePower(random).sectorsLost
      else {
        const below = entry.losePower(random, settled)
        loss.sectorsLost += below.sectorsLost
        loss.changesLost += below.changesLost
      }
    }
    return loss
  }

  /** Yields all files recursively, with their paths. */
  *files(directory = '/'): Generator<[string, SimulatedFile]> {
    for (const [name, entry] of this.entries) {
      const place = path.join(directory, name)
      if (entry instanceof SimulatedFile) yield [place, entry]
      else yield* entry.files(place)
    }
  }
}

function apply(entries: Map<string, Entry>, changes: readonly EntryChange[]): void {
  for (const { name, entry } of changes) {
    if (entry === undefined) entries.delete(name)
    else entries.set(name, entry)
  }
}
