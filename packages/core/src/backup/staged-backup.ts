// Keeps a complete backup unchanged until its successor is complete.
//
// 1. A run accesses the backup through a `StagedBackup`, which stages every change in `.next`: a new file under the same path, and a
//    removal as an empty file `.gone-<name>`. A later run resumes from there, unless the backup has changed in the meantime.
// 2. Each new file is moved next to the one that it replaces, as `.next-<name>`. A power failure may lose a file that is moving between
//    directories, so an interruption here makes the next run start over.
// 3. `.next/.ready` is written. From then on the new backup is complete, and `finishStagedBackup` does not need the source.
// 4. The changes are applied while the backup is marked as incomplete. This step only renames and removes, and is safe to repeat.

import { createHash } from 'node:crypto'
import path from 'node:path'
import { systemErrorCode } from '../errors.js'
import { WATERMARKS_FILE } from '../format/watermarks-file.js'
import { isName } from '../log/topics/names.js'
import { CONFIG_FILE } from '../log/topics/topic-file.js'
import { TopicStore } from '../log/topics/topic-store.js'
import { copyFile } from '../storage/copy-file.js'
import type { FileSystem, OpenFile } from '../storage/file-system.js'
import {
  fileBytes,
  listIfDirectory,
  publishFile,
  readWholeFile,
  removeIfExists,
  TEMPORARY_SUFFIX,
} from '../storage/publish-file.js'
import { INCOMPLETE_FILE, isIncomplete, markIncomplete, READY_FILE, STAGE_FOLDER } from './whole-backup.js'

const GONE_PREFIX = '.gone-'
const NEXT_PREFIX = '.next-'
/** A digest of the backup that the changes apply to. */
const BASE_FILE = '.base'

/** A file system that shows the backup in `target` with the staged changes applied. Paths outside `target` are passed through. */
export class StagedBackup implements FileSystem {
  readonly #fs: FileSystem
  readonly #target: string
  readonly #stage: string
  readonly #base: Uint8Array
  /** Paths in the backup that count as removed, including their contents. A staged file with the same path is still visible. */
  readonly #gone = new Set<string>()

  constructor(fs: FileSystem, target: string) {
    this.#fs = fs
    this.#target = path.join(target, '.')
    this.#stage = path.join(target, STAGE_FOLDER)
    this.#base = digestOf(fs, target)
    const file = path.join(this.#stage, BASE_FILE)
    if (fs.exists(file) && Buffer.compare(readWholeFile(fs, file), this.#base) === 0) this.#loadGone(this.#target)
    else dropStage(fs, target)
  }

  #loadGone(directory: string): void {
    for (const name of listIfDirectory(this.#fs, this.#staged(directory)!) ?? []) {
      if (name.startsWith(GONE_PREFIX)) this.#gone.add(path.join(directory, name.slice(GONE_PREFIX.length)))
      else this.#loadGone(path.join(directory, name))
    }
  }

  /** The file's path in the stage, or undefined if the file is outside the backup. */
  #staged(file: string): string | undefined {
    const relative = path.relative(this.#target, file)
    const isOutside = relative === '..' || relative.startsWith(`..${path.sep}`) || path.isAbsolute(relative)
    return isOutside ? undefined : path.join(this.#stage, relative)
  }

  /** Whether the previous backup has the path, and it has not been removed. */
  #isKept(file: string): boolean {
    for (let at = file; at.length > this.#target.length; at = path.dirname(at)) if (this.#gone.has(at)) return false
    return this.#fs.exists(file)
  }

  #makeStaged(directory: string): void {
    const fs = this.#fs
    if (!fs.exists(path.join(this.#stage, BASE_FILE))) {
      fs.makeDirectory(this.#stage)
      publishFile(fs, this.#stage, BASE_FILE, this.#base)
    }
    if (!fs.exists(directory)) fs.makeDirectory(directory)
  }

  #copyToStage(file: string, staged: string): void {
    const fs = this.#fs
    if (fs.exists(staged) || !this.#isKept(file)) return
    this.#makeStaged(path.dirname(staged))
    replaceByCopy(fs, file, staged)
  }

  /** Marks the file as removed. The marker is synced, or a power failure could bring back the previous backup's file. */
  #hide(file: string, staged: string): void {
    if (!this.#isKept(file)) return
    const directory = path.dirname(staged)
    this.#makeStaged(directory)
    this.#fs.open(path.join(directory, GONE_PREFIX + path.basename(file)), 'create').close()
    this.#fs.syncDirectory(directory)
    this.#gone.add(file)
  }

  open(file: string, mode: 'read' | 'write' | 'create'): OpenFile {
    const staged = this.#staged(file)
    if (staged === undefined) return this.#fs.open(file, mode)
    if (mode === 'create') this.#makeStaged(path.dirname(staged))
    else if (mode === 'write') this.#copyToStage(file, staged)
    else if (!this.#fs.exists(staged) && this.#isKept(file)) return this.#fs.open(file, mode)
    return this.#fs.open(staged, mode)
  }

  list(directory: string): string[] {
    const staged = this.#staged(directory)
    if (staged === undefined) return this.#fs.list(directory)
    const isKept = this.#isKept(directory)
    const kept = isKept ? this.#fs.list(directory).filter((name) => !this.#gone.has(path.join(directory, name))) : []
    const added = isKept && !this.#fs.exists(staged) ? [] : this.#fs.list(staged)
    return [...new Set([...kept, ...added])].filter((name) => !name.startsWith(GONE_PREFIX))
  }

  exists(file: string): boolean {
    const staged = this.#staged(file)
    return staged === undefined ? this.#fs.exists(file) : this.#isKept(file) || this.#fs.exists(staged)
  }

  makeDirectory(directory: string): void {
    if (!this.#isKept(directory)) this.#makeStaged(this.#staged(directory)!)
  }

  syncDirectory(directory: string): void {
    const staged = this.#staged(directory) ?? directory
    if (this.#fs.exists(staged)) this.#fs.syncDirectory(staged)
  }

  /** Does not move the previous backup's files along with a directory. */
  rename(from: string, to: string): void {
    const fs = this.#fs
    const [stagedFrom, stagedTo] = [this.#staged(from)!, this.#staged(to)!]
    if (!fs.exists(stagedFrom) && listIfDirectory(fs, from) === undefined) this.#copyToStage(from, stagedFrom)
    this.#makeStaged(path.dirname(stagedTo))
    if (fs.exists(stagedFrom)) fs.rename(stagedFrom, stagedTo)
    if (this.#isKept(from)) fs.syncDirectory(path.dirname(stagedTo))
    this.#hide(from, stagedFrom)
  }

  remove(file: string): void {
    const staged = this.#staged(file)!
    const wasKept = this.#isKept(file)
    this.#hide(file, staged)
    if (wasKept) removeIfExists(this.#fs, staged)
    else this.#fs.remove(staged)
  }

  removeTree(directory: string): void {
    const staged = this.#staged(directory)!
    this.#hide(directory, staged)
    this.#fs.removeTree(staged)
  }

  /** Step 4 never removes a topic's folder, but moves it aside. */
  moveTopicAside(folder: string): void {
    this.removeTree(folder)
  }

  /** Runs steps 2 to 4. */
  commit(): void {
    const fs = this.#fs
    if (!fs.exists(this.#stage)) return
    removeIfExists(fs, path.join(this.#stage, BASE_FILE))
    fs.syncDirectory(this.#stage)
    this.#moveBeside(this.#stage, this.#target, NEXT_PREFIX)
    // Opening the backup as a log creates this file. Remove it now, so that finding it later proves that the backup has been opened since.
    removeIfExists(fs, path.join(this.#target, WATERMARKS_FILE))
    fs.syncDirectory(this.#target)
    publishFile(fs, this.#stage, READY_FILE, new Uint8Array())
    finishStagedBackup(fs, this.#target)
  }

  /** Step 2. Leaves the stage's directories and markers in place. `prefix` is empty inside a new directory. */
  #moveBeside(from: string, to: string, prefix: string): void {
    const fs = this.#fs
    for (const name of fs.list(from)) {
      if (name.startsWith(GONE_PREFIX) || name === INCOMPLETE_FILE) continue
      const [staged, beside] = [path.join(from, name), path.join(to, prefix + name)]
      if (listIfDirectory(fs, staged) === undefined) moveFile(fs, staged, beside)
      else if (prefix !== '' && this.#isKept(path.join(to, name))) this.#moveBeside(staged, path.join(to, name), prefix)
      else {
        fs.makeDirectory(beside)
        this.#moveBeside(staged, beside, '')
      }
    }
    fs.syncDirectory(to)
  }
}

/** Runs or resumes step 4, if the stage is ready. The caller holds the lock of `target`, a namespace's directory. */
export function finishStagedBackup(fs: FileSystem, target: string): void {
  const stage = path.join(target, STAGE_FOLDER)
  if (!fs.exists(path.join(stage, READY_FILE))) return
  // Skip the staged changes if an earlier release has opened the backup as a log in the meantime, because its writes must be kept.
  if (!fs.exists(path.join(target, WATERMARKS_FILE))) {
    if (!isIncomplete(fs, target)) markIncomplete(fs, target)
    for (const [staged, directory] of stagedDirectories(fs, stage, target)) applyChanges(fs, staged, directory)
    if (!isIncomplete(fs, stage)) fs.remove(path.join(target, INCOMPLETE_FILE))
    fs.syncDirectory(target)
  }
  dropStage(fs, target)
}

/** Removes what an interrupted run has staged. */
export function dropStage(fs: FileSystem, target: string): void {
  const stage = path.join(target, STAGE_FOLDER)
  if (!fs.exists(stage)) return
  for (const name of [BASE_FILE, READY_FILE]) removeIfExists(fs, path.join(stage, name))
  fs.syncDirectory(stage)
  for (const [, directory] of stagedDirectories(fs, stage, target)) {
    const left = suffixesOf(fs, directory, NEXT_PREFIX)
    for (const name of left) fs.removeTree(path.join(directory, NEXT_PREFIX + name))
    if (left.length > 0) fs.syncDirectory(directory)
  }
  fs.removeTree(stage)
  fs.syncDirectory(target)
}

/** Each directory of the stage with its counterpart in the backup, parents first. */
function* stagedDirectories(fs: FileSystem, staged: string, directory: string): Generator<[string, string]> {
  if (listIfDirectory(fs, staged) === undefined) return
  yield [staged, directory]
  for (const name of fs.list(staged)) yield* stagedDirectories(fs, path.join(staged, name), path.join(directory, name))
}

const suffixesOf = (fs: FileSystem, directory: string, prefix: string): string[] =>
  (listIfDirectory(fs, directory) ?? [])
    .filter((name) => name.startsWith(prefix))
    .map((name) => name.slice(prefix.length))

function applyChanges(fs: FileSystem, staged: string, directory: string): void {
  // A power failure may bring back a directory that the run had removed from the stage.
  if (!fs.exists(directory)) return
  const gone = suffixesOf(fs, staged, GONE_PREFIX)
  const topics = new TopicStore(fs, directory)
  for (const name of gone) {
    if (topics.has(name)) topics.moveAside(name)
    else fs.removeTree(path.join(directory, name))
  }
  if (gone.length > 0) fs.syncDirectory(directory)
  for (const name of gone) fs.remove(path.join(staged, GONE_PREFIX + name))
  // Sync the removals, because a marker that reappeared after a power failure would remove the new file of the same name.
  fs.syncDirectory(staged)
  for (const name of suffixesOf(fs, directory, NEXT_PREFIX))
    fs.rename(path.join(directory, NEXT_PREFIX + name), path.join(directory, name))
  fs.syncDirectory(directory)
}

function moveFile(fs: FileSystem, from: string, to: string): void {
  try {
    fs.rename(from, to)
  } catch (error) {
    // `EXDEV` means that a topic or a partition of the backup is on another disk, so copy the file instead.
    if (systemErrorCode(error) !== 'EXDEV') throw error
    replaceByCopy(fs, from, to)
  }
}

function replaceByCopy(fs: FileSystem, from: string, to: string): void {
  removeIfExists(fs, to + TEMPORARY_SUFFIX)
  copyFile(fs, from, to + TEMPORARY_SUFFIX)
  fs.rename(to + TEMPORARY_SUFFIX, to)
}

/** A digest of the backup, which changes when the backup is opened for writing or another release writes a backup to the same place. */
function digestOf(fs: FileSystem, target: string): Uint8Array {
  const hash = createHash('sha256')
  const watermarks = path.join(target, WATERMARKS_FILE)
  if (fs.exists(watermarks)) hash.update(readWholeFile(fs, watermarks))
  const visit = (file: string): void => {
    const names = listIfDirectory(fs, file)
    hash.update(`${path.relative(target, file)} ${names?.length ?? fileBytes(fs, file)}\n`)
    for (const name of names?.sort() ?? []) if (isName(name)) visit(path.join(file, name))
  }
  for (const name of fs.list(target).sort())
    if (isName(name) && fs.exists(path.join(target, name, CONFIG_FILE))) visit(path.join(target, name))
  return hash.digest()
}
