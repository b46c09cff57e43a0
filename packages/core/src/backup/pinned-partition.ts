import path from 'node:path'
import { systemErrorCode } from '../errors.js'
import type { OpenPlace } from '../log/retention/trim.js'
import { STATE_FILE } from '../log/state-file.js'
import { loadSegmentHeader } from '../segment/seal.js'
import { indexFileName, parseBaseOffset, SEGMENT_FILE, segmentBases, segmentFileName } from '../segment/segment-name.js'
import type { FileSystem, OpenFile } from '../storage/file-system.js'
import { readWholeFile } from '../storage/publish-file.js'

/** How many more files the partitions of one cut may hold open, and how many more bytes they may keep in memory. */
export interface FileBudget {
  left: number
  bytesLeft: number
}

/** Returns the folder of the caller's existing copy of a sealed segment, or undefined if there is none. */
export type CopyOf = (base: number) => string | undefined

/**
 * A partition's folder as it was just before a cut. Its files are held open, so a later trim or compaction does not affect reads through
 * `fs`. Files that exceed the budget are opened on demand, and may have been deleted or rewritten by then.
 */
export class PinnedPartition {
  /** Serves the pinned folder, and passes all other paths through. */
  readonly fs: FileSystem
  readonly #fs: FileSystem
  readonly #directory: string
  readonly #budget: FileBudget
  /** Maps each file name to the open file, or to a path that is opened on demand. */
  readonly #files = new Map<string, OpenFile | string>()
  /** By base offset: the generations of the segments that are not held open. */
  readonly #unpinned = new Map<number, number>()

  constructor(fs: FileSystem, directory: string, budget: FileBudget) {
    this.#fs = fs
    this.#directory = directory
    this.#budget = budget
    const isOwn = (file: string): boolean => path.dirname(file) === directory
    this.fs = {
      open: (file, mode) => (isOwn(file) ? this.#open(path.basename(file)) : fs.open(file, mode)),
      list: (folder) => (folder === directory ? [...this.#files.keys()] : fs.list(folder)),
      exists: (file) => {
        if (file === directory) return this.#files.size > 0
        return isOwn(file) ? this.#files.has(path.basename(file)) : fs.exists(file)
      },
      makeDirectory: (folder) => fs.makeDirectory(folder),
      syncDirectory: (folder) => fs.syncDirectory(folder),
      rename: (from, to) => fs.rename(from, to),
      remove: (file) => fs.remove(file),
      removeTree: (folder) => fs.removeTree(folder),
    }
  }

  /** Call before the cut. Throws `ENOENT` if a file is deleted in the meantime. */
  pin(copyOf: CopyOf): void {
    const [fs, directory] = [this.#fs, this.#directory]
    if (!fs.exists(directory)) return
    const names = fs.list(directory)
    const copies = new Map(segmentBases(names).map((base) => [base, copyOf(base)]))
    for (const name of names.filter((name) => SEGMENT_FILE.test(name))) {
      const copy = copies.get(Number.parseInt(name, 10))
      if (copy !== undefined && fs.exists(path.join(copy, name))) this.#files.set(name, path.join(copy, name))
      else this.#hold(name)
    }
    // Read the state after listing, because a trim updates the state before deleting files. Copy it, as its file is overwritten in place.
    if (names.includes(STATE_FILE))
      this.#files.set(STATE_FILE, fileOf(readWholeFile(fs, path.join(directory, STATE_FILE))))
  }

  /** Call just after the cut. Pins the segments below `end` that were created since `pin`. Returns false if any was already deleted or compacted. */
  pinNewSegments(end: number): boolean {
    if (!this.#fs.exists(this.#directory)) return end === 0
    const last = segmentBases([...this.#files.keys()]).at(-1)
    const bases = segmentBases(this.#fs.list(this.#directory))
    const added = bases.filter((base) => base > (last ?? -1) && base < end)
    // Segments are deleted oldest first, so none is missing as long as the last pinned one exists.
    if (last !== undefined ? !bases.includes(last) : added.length > 0) return false
    // The new segments may have been merged into the last pinned one.
    const generationIn = (fs: FileSystem): number | undefined =>
      loadSegmentHeader(fs, this.#directory, last!)?.generation
    if (last !== undefined && generationIn(this.#fs) !== generationIn(this.fs)) return false
    for (const base of added) this.#hold(segmentFileName(base))
    return added.every((base) => loadSegmentHeader(this.fs, this.#directory, base)?.generation === undefined)
  }

  /**
   * Call after `pinNewSegments`. Reads the cut's last two segments into memory, as far as the budget allows. A trim empties only those: see
   * `removeTrimmedRest`. Throws `ENOENT` if it has already done so.
   */
  loadNewest(end: OpenPlace): void {
    const bases = segmentBases([...this.#files.keys()]).filter((base) => base < end.offset)
    for (const base of bases.slice(-2)) {
      const name = segmentFileName(base)
      const held = this.#files.get(name)!
      if (typeof held === 'string' || held.stub !== undefined) continue
      const file = this.#open(name)
      // The open segment may be followed by preallocated space.
      const isOpen = base === end.baseOffset && !this.#files.has(indexFileName(base))
      const length = isOpen ? end.position : file.size()
      if (length > this.#budget.bytesLeft) continue
      const bytes = new Uint8Array(length)
      const loaded = bytes.subarray(0, file.read(bytes, 0, length, 0))
      this.#budget.bytesLeft -= length
      this.#files.set(name, fileOf(loaded))
      held.close()
    }
  }

  #hold(name: string): void {
    const file = path.join(this.#directory, name)
    if (this.#budget.left > 0) {
      this.#files.set(name, this.#fs.open(file, 'read'))
      this.#budget.left--
      return
    }
    this.#files.set(name, file)
    const base = parseBaseOffset(name, '.log')
    if (base !== undefined)
      this.#unpinned.set(base, loadSegmentHeader(this.#fs, this.#directory, base)?.generation ?? 0)
  }

  #open(name: string): OpenFile {
    const file = this.#files.get(name)
    if (file === undefined) throw Object.assign(new Error(`${name} is not part of the cut`), { code: 'ENOENT' })
    const opened = typeof file === 'string' ? this.#fs.open(file, 'read') : readOnly(file)
    if (opened.stub !== undefined) return opened
    // A trim empties the newest segment after removing it, even if it is held open.
    const size = (): number => {
      const bytes = opened.size()
      if (bytes > 0 || this.#fs.exists(path.join(this.#directory, name))) return bytes
      throw Object.assign(new Error(`${name} was trimmed after the cut`), { code: 'ENOENT' })
    }
    const read: OpenFile['read'] = (target, offset, length, position) => {
      const bytes = opened.read(target, offset, length, position)
      if (bytes < length) size()
      return bytes
    }
    return { ...readOnly({ read, size }), close: () => opened.close() }
  }

  /** Whether compaction has rewritten a segment that was not held open. Records of the cut may then be missing from it. */
  isRewritten(): boolean {
    if (this.#unpinned.size === 0) return false
    try {
      const now = generationsOf(this.#fs, this.#directory)
      const [baseFirst] = now.keys()
      // A segment that is gone was merged, unless all earlier ones are gone too.
      return [...this.#unpinned].some(([base, generation]) => base >= baseFirst && now.get(base) !== generation)
    } catch (error) {
      if (systemErrorCode(error) !== 'ENOENT') throw error
      return true
    }
  }

  close(): void {
    for (const file of this.#files.values()) if (typeof file !== 'string') file.close()
    this.#files.clear()
  }
}

/** By base offset: how often compaction has rewritten each segment of a partition. */
function generationsOf(fs: FileSystem, directory: string): Map<number, number> {
  const generations = new Map<number, number>()
  if (!fs.exists(directory)) return generations
  for (const base of segmentBases(fs.list(directory))) {
    try {
      generations.set(base, loadSegmentHeader(fs, directory, base)?.generation ?? 0)
    } catch (error) {
      // The segment was deleted after the directory was listed.
      if (systemErrorCode(error) !== 'ENOENT') throw error
    }
  }
  return generations
}

const fileOf = (bytes: Uint8Array): OpenFile =>
  readOnly({
    read(target, offset, length, position) {
      const part = bytes.subarray(position, position + length)
      target.set(part, offset)
      return part.length
    },
    size: () => bytes.length,
  })

/** A read-only view. Closing it leaves `file` open. */
function readOnly(file: Pick<OpenFile, 'read' | 'size'>): OpenFile {
  const refuse = (): never => {
    throw new Error('the files of a cut are read-only')
  }
  return {
    read: (target, offset, length, position) => file.read(target, offset, length, position),
    size: () => file.size(),
    close() {},
    write: refuse,
    writeMany: refuse,
    sync: refuse,
    truncate: refuse,
  }
}
