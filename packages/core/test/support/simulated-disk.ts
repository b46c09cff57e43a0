import path from 'node:path'
import { RESERVE_FILE } from '#core/storage/disk-reserve.js'
import type { FileSystem, OpenFile } from '#core/storage/file-system.js'
import { below, type Random } from './random.js'
import { SimulatedDirectory } from './simulated-directory.js'
import { SECTOR_BYTES, SimulatedFile } from './simulated-file.js'

export type { Random } from './random.js'

/** The kinds of fault, all of which are counted. I/O errors and a full disk can also be planned for a specific call. */
export type Fault =
  /** A call fails with EIO and has no effect. */
  | 'read error'
  | 'write error'
  | 'metadata error'
  /** A write stores only its first bytes, then fails with EIO. */
  | 'short write'
  /** A sync fails with EIO; the dirty pages are dropped. */
  | 'sync error'
  | 'directory sync error'
  /** A background write-back fails and drops the dirty pages. The file's next sync reports it. */
  | 'write-back error'
  /** A call to `exists` fails. */
  | 'look error'
  /** The disk is full: a write stops at some byte with ENOSPC, and no file can be created. */
  | 'disk full'
  | 'process died'
  | 'power lost'
  | 'sector lost'
  | 'directory change lost'
  | 'page dropped'
  | 'bit rotten'

type Operation = 'read' | 'write' | 'metadata' | 'sync' | 'directory sync'

/**
 * An in-memory disk. Fault model:
 * - Each unsynced sector may reach the platter independently, at any time, in any version that it has had. So may the file's length.
 * - Unsynced directory changes reach it either in order up to some point or independently, whether or not their files were synced.
 * - Synced data survives.
 * - A process may die before any call, with or without a power failure.
 * - Any call may fail. A failed sync drops the dirty pages.
 * - A failed background write-back also drops them, but they stay readable until the file's next sync reports the failure.
 * - The disk may fill up at any byte, and bits may rot.
 *
 * Calls that read or change anything are numbered, so that a fault can be planned for each. Existence checks are numbered separately.
 */
export class SimulatedDisk implements FileSystem {
  /** The number of calls left before the process dies. */
  callsLeft = Number.POSITIVE_INFINITY
  /** The probability of each fault at every call that it can affect. */
  readonly rates = new Map<Fault, number>()
  /** Scheduled faults, with the number of applicable calls left before each one. */
  readonly coming = new Map<Fault, number>()
  /** How many operations failed for lack of space. */
  timesFull = 0
  /** A fault planned for a specific call, counted from 1. `wasPlaced` reports whether it applied to that call. */
  planned: { call: number; fault: 'error' | 'disk full' | 'short write' | 'look error' } | undefined
  wasPlaced = false
  /** The call, counted from 1, before which the process dies. */
  dieAt: number | undefined
  /** Whether the power fails when the process dies. The disk's owner must act on this. */
  isPowerLostWithProcess = false
  calls = 0
  looks = 0
  /** An action that simulates another thread, run after this many more calls. */
  meanwhile: { calls: number; action: () => void } | undefined
  /** The directories in which a segment's pages were dropped since the last power failure. Their data may be readable but not durable. */
  readonly droppedIn = new Set<string>()
  /** The free space. Only writes to unallocated sectors reduce it. Removing a file raises it, and so does truncating a reserve. */
  bytesFree = Number.POSITIVE_INFINITY
  readonly counts = new Map<Fault, number>()
  /** Receives a line for each call, for debugging a failure. */
  trace: ((line: string) => void) | undefined
  readonly #random: Random
  /** Caches split paths, because splitting a path is slower than looking up its file. */
  readonly #parts = new Map<string, string[]>()
  #root = new SimulatedDirectory()
  #incarnation = 0
  /** The incarnation in which each file was removed. A power failure may bring it back, or leave it with two names. */
  readonly #removedIn = new WeakMap<SimulatedFile, number>()
  #isCalm = false

  /** `random` decides when the faults in `rates` occur. */
  constructor(random: Random = () => 1) {
    this.#random = random
  }

  /** Whether the process has died. All of its further calls fail. */
  get isDead(): boolean {
    return this.callsLeft < 0
  }

  /** Runs `action` with faults disabled, for checks. */
  calmly<Result>(action: () => Result): Result {
    const was = this.#isCalm
    this.#isCalm = true
    try {
      return action()
    } finally {
      this.#isCalm = was
    }
  }

  /** Returns a disk with the same files and no faults configured. */
  clone(random = this.#random): SimulatedDisk {
    const copy = new SimulatedDisk(random)
    copy.#root = this.#root.clone()
    return copy
  }

  /** Starts a new process, which invalidates all open files. */
  restart(): void {
    this.#incarnation++
    this.callsLeft = Number.POSITIVE_INFINITY
  }

  /** Turns the disk off and on again. */
  losePower(random: Random): void {
    this.restart()
    this.trace?.('POWER LOST')
    this.#count('power lost')
    this.droppedIn.clear()
    const { sectorsLost, changesLost } = this.#root.losePower(random)
    this.#count('sector lost', sectorsLost)
    this.#count('directory change lost', changesLost)
  }

  /** Writes back some dirty pages, as the OS does in the background. */
  writeBack(random: Random): void {
    for (const [name, file] of this.#root.files()) {
      if (file.dirty.size > 0 && this.#occurs('write-back error')) this.#drop(name, file, true)
      else file.writeBack(random)
    }
  }

  /** The number of files with a failed write-back that no sync has reported yet. */
  get unseenFailures(): number {
    return [...this.#root.files()].filter(([, file]) => file.isFailureUnseen).length
  }

  #drop(name: string, file: SimulatedFile, isUnseen: boolean): void {
    file.isFailureUnseen = isUnseen
    this.#count('page dropped', file.failSync(this.#chance, !isUnseen))
    if (name.endsWith('.log')) this.droppedIn.add(path.dirname(name))
  }

  #isDue(fault: Fault): boolean {
    const left = this.coming.get(fault)
    if (left !== undefined) this.coming.set(fault, left - 1)
    if (left === 0) this.coming.delete(fault)
    const rate = this.rates.get(fault)
    return left === 0 || (rate !== undefined && this.#random() < rate)
  }

  /** Whether a fault that is not tied to a numbered call occurs now. */
  #occurs(fault: Fault): boolean {
    if (this.#isCalm || !this.#isDue(fault)) return false
    this.#count(fault)
    this.trace?.(`  ${fault}`)
    return true
  }

  /** Flips a bit in one of the directory's live files. Returns the file's name and the byte position. */
  rot(directory: string, random: Random): { name: string; at: number } | undefined {
    const files: [string, SimulatedFile][] = []
    for (const [name, entry] of this.#directory(directory).entries) {
      // Temporary files and preserved damaged files hold no live data.
      if (name.endsWith('.tmp') || name.includes('.damaged-')) continue
      if (entry instanceof SimulatedFile && entry.cache.length > 0) files.push([name, entry])
    }
    if (files.length === 0) return undefined
    const [name, file] = files[below(random, files.length)]
    this.#count('bit rotten')
    return { name, at: file.rot(random) }
  }

  open(file: string, mode: 'read' | 'write' | 'create'): OpenFile {
    this.#step(mode === 'create' ? 'metadata' : 'read', `open to ${mode} ${path.basename(file)}`)
    const directory = this.#directory(path.dirname(file))
    const name = path.basename(file)
    let node = directory.entries.get(name)
    if (mode === 'create') {
      if (node !== undefined) throw systemError('EEXIST', file)
      if (this.bytesFree <= 0 && !this.#isCalm) {
        this.#count('disk full')
        throw systemError('ENOSPC', 'the disk is full')
      }
      node = new SimulatedFile()
      directory.set(name, node)
    }
    if (node === undefined) throw systemError('ENOENT', file)
    if (!(node instanceof SimulatedFile)) throw systemError('EISDIR', file)
    return this.#handle(node, path.resolve(file))
  }

  #handle(node: SimulatedFile, file: string): OpenFile {
    const name = path.basename(file)
    const incarnation = this.#incarnation
    const step = (operation: Operation, what: string): Fault | undefined => {
      if (incarnation !== this.#incarnation) throw systemError('EBADF', 'a file from before the end of its process')
      return this.#step(operation, `${what} ${name}`)
    }
    const write = (source: Uint8Array, position: number): void => {
      const fault = step('write', `write ${source.length} at ${position} of`)
      const taken =
        fault === undefined ? this.#takeSpace(node, source.length, position) : below(this.#chance, source.length)
      node.write(source.subarray(0, taken), position)
      if (fault === 'disk full' || (fault === undefined && taken < source.length)) {
        if (fault === undefined) this.#count('disk full')
        throw systemError('ENOSPC', 'the disk is full')
      }
      if (fault === 'short write') throw systemError('EIO', 'a part of it was written')
    }
    return {
      read: (target, offset, length, position) => {
        step('read', `read ${length} at ${position} of`)
        const part = node.cache.subarray(position, position + length)
        target.set(part, offset)
        return part.length
      },
      write: (source, offset, length, position) => write(source.subarray(offset, offset + length), position),
      writeMany: (views, position) => write(Buffer.concat(views), position),
      sync: () => {
        if (step('sync', 'sync') === undefined && (this.#isCalm || !node.isFailureUnseen)) {
          node.isFailureUnseen = false
          node.sync()
          const isGone = this.#removedIn.get(node) === incarnation && this.#entry(file) !== node
          if (isGone) throw systemError('ENOENT', `${file} was removed`)
          return
        }
        this.#drop(file, node, false)
        // Some file systems allocate space only at write-back.
        const isFull = this.bytesFree < SECTOR_BYTES
        if (isFull) this.timesFull++
        throw Object.assign(systemError(isFull ? 'ENOSPC' : 'EIO', 'the sync failed'), { syscall: 'fdatasync' })
      },
      truncate: (length) => {
        step('metadata', `truncate to ${length}`)
        if (name === RESERVE_FILE) this.bytesFree += node.freeFrom(length)
        node.resize(length)
      },
      size: () => node.cache.length,
      close() {},
    }
  }

  /** Like `#random`, but maps 1 to 0.5, because the default random source always returns 1. */
  readonly #chance: Random = () => {
    const number = this.#random()
    return number === 1 ? 0.5 : number
  }

  /** Allocates space for a write, and returns the number of bytes that fit. */
  #takeSpace(node: SimulatedFile, bytes: number, position: number): number {
    for (let at = position; at < position + bytes;) {
      const sector = Math.floor(at / SECTOR_BYTES)
      const next = Math.min((sector + 1) * SECTOR_BYTES, position + bytes)
      if (!node.allocated.has(sector)) {
        if (this.bytesFree < next - at) return Math.min(at - position + Math.max(this.bytesFree, 0), bytes)
        this.bytesFree -= next - at
        node.bytesTaken += next - at
      }
      at = next
    }
    return bytes
  }

  list(directory: string): string[] {
    this.#step('read', 'list')
    return [...this.#directory(directory).entries.keys()]
  }

  makeDirectory(directory: string): void {
    const missing: string[] = []
    let at = path.resolve(directory)
    for (; this.#entry(at) === undefined; at = path.dirname(at)) missing.unshift(at)
    // As in `NodeFileSystem`, each directory is durable before it has any entries.
    this.syncDirectory(path.dirname(at))
    for (const name of missing) {
      this.#step('metadata', `makeDirectory ${name}`)
      this.#directory(path.dirname(name)).set(path.basename(name), new SimulatedDirectory())
      this.syncDirectory(path.dirname(name))
    }
  }

  makeUnsyncedDirectory(directory: string): void {
    this.#step('metadata', `makeUnsyncedDirectory ${directory}`)
    if (this.#entry(directory) !== undefined) return
    if (this.bytesFree <= 0 && !this.#isCalm) {
      this.#count('disk full')
      throw systemError('ENOSPC', 'the disk is full')
    }
    this.#directory(path.dirname(directory)).set(path.basename(directory), new SimulatedDirectory())
  }

  syncDirectory(directory: string): void {
    if (this.#step('directory sync', `syncDirectory ${directory}`) !== undefined)
      throw systemError('EIO', 'the sync of a directory failed')
    this.#directory(directory).sync()
  }

  rename(from: string, to: string): void {
    this.#step('metadata', `rename to ${path.basename(to)}`)
    const directory = this.#directory(path.dirname(from))
    const entry = directory.entries.get(path.basename(from))
    if (entry === undefined) throw systemError('ENOENT', from)
    if (path.dirname(from) === path.dirname(to)) return directory.rename(path.basename(from), path.basename(to))
    // Either directory may reach the platter without the other.
    this.#directory(path.dirname(to)).set(path.basename(to), entry)
    directory.remove(path.basename(from))
  }

  remove(file: string): void {
    this.#step('metadata', `remove ${path.basename(file)}`)
    const directory = this.#directory(path.dirname(file))
    const entry = directory.entries.get(path.basename(file))
    if (entry === undefined) throw systemError('ENOENT', file)
    directory.remove(path.basename(file))
    if (!(entry instanceof SimulatedFile)) return
    this.bytesFree += entry.bytesTaken
    this.#removedIn.set(entry, this.#incarnation)
  }

  /** Makes one call per file and directory, so a crash can interrupt it anywhere. */
  removeTree(directory: string): void {
    const entry = this.#entry(directory)
    if (entry === undefined) return
    if (entry instanceof SimulatedDirectory) {
      for (const name of [...entry.entries.keys()]) this.removeTree(path.join(directory, name))
    }
    this.remove(directory)
  }

  exists(file: string): boolean {
    if (!this.#isCalm) this.looks++
    const isPlanned = !this.#isCalm && this.planned?.fault === 'look error' && this.planned.call === this.looks
    if (isPlanned) this.wasPlaced = true
    if (isPlanned || this.#occurs('look error')) throw systemError('EIO', `cannot check whether ${file} exists`)
    return this.#entry(file) !== undefined
  }

  #entry(name: string): SimulatedFile | SimulatedDirectory | undefined {
    let parts = this.#parts.get(name)
    if (parts === undefined) {
      // The first part is empty, or a drive.
      parts = path.resolve(name).split(path.sep).slice(1).filter(Boolean)
      this.#parts.set(name, parts)
    }
    let at: SimulatedFile | SimulatedDirectory | undefined = this.#root
    for (const part of parts) at = at instanceof SimulatedDirectory ? at.entries.get(part) : undefined
    return at
  }

  #directory(name: string): SimulatedDirectory {
    const entry = this.#entry(name)
    if (entry === undefined) throw systemError('ENOENT', name)
    if (!(entry instanceof SimulatedDirectory)) throw systemError('ENOTDIR', name)
    return entry
  }

  /** Counts a call and injects any fault that is due. A fault with side effects is returned for the caller to apply. */
  #step(operation: Operation, what: string): Fault | undefined {
    if (this.#isCalm) return undefined
    if (this.meanwhile !== undefined && --this.meanwhile.calls < 0) {
      const { action } = this.meanwhile
      this.meanwhile = undefined
      action()
    }
    this.calls++
    this.trace?.(`${this.calls} ${what}`)
    if (this.dieAt === this.calls) this.callsLeft = 0
    if ((operation !== 'read' || this.dieAt === this.calls) && --this.callsLeft < 0) {
      if (this.callsLeft === -1) this.#count('process died')
      throw systemError('EIO', 'the process died')
    }
    if (this.isDead) throw systemError('EIO', 'the process died')
    const fault = this.#faultOf(operation)
    if (fault === undefined) return undefined
    this.#count(fault)
    this.trace?.(`  ${fault}`)
    if (fault === 'read error' || fault === 'write error' || fault === 'metadata error') {
      throw systemError('EIO', fault)
    }
    return fault
  }

  #faultOf(operation: Operation): Fault | undefined {
    const { planned } = this
    if (planned?.call === this.calls && planned.fault !== 'look error') {
      const fault = planned.fault === 'error' ? ERRORS[operation] : operation === 'write' ? planned.fault : undefined
      this.wasPlaced = fault !== undefined
      return fault
    }
    const faults: Fault[] = operation === 'write' ? ['write error', 'short write', 'disk full'] : [ERRORS[operation]]
    return faults.find((fault) => this.#isDue(fault))
  }

  #count(fault: Fault, by = 1): void {
    if (fault === 'disk full') this.timesFull++
    if (by > 0) this.counts.set(fault, (this.counts.get(fault) ?? 0) + by)
  }
}

const ERRORS: Record<Operation, Fault> = {
  read: 'read error',
  write: 'write error',
  metadata: 'metadata error',
  sync: 'sync error',
  'directory sync': 'directory sync error',
}

function systemError(code: string, what: string): Error {
  return Object.assign(new Error(`${code}: ${what}`), { code })
}
