import { type FileSystem, type OpenFile, systemErrorCode } from '@walrus-log/core'

/** Identifies a file. `head` distinguishes it from any other file that has had the same path. */
export interface SeenFile {
  path: string
  head: Buffer
}

/** Limit on files held open for a cut: a quarter of the lowest common per-process limit on open files. */
export const PINNED_FILES_MAX = 64

const OUTDATED = 'EOUTDATED'

/** The error for a file that the log has replaced since it was inspected. The caller must take a new cut. */
export const outdatedError = (file: string): Error =>
  Object.assign(new Error(`${file} has changed since the cut was taken`), { code: OUTDATED })

/** Whether the error means that a file was replaced or removed, or that its topic was deleted. */
export const isOutdated = (error: unknown): boolean =>
  [OUTDATED, 'ENOENT', 'UNKNOWN_TOPIC'].includes(systemErrorCode(error))

export function readHead(file: OpenFile, bytes: number): Buffer {
  const head = Buffer.alloc(bytes)
  return head.subarray(0, file.read(head, 0, bytes, 0))
}

export function withFile<Result>(fs: FileSystem, name: string, action: (file: OpenFile) => Result): Result {
  const file = fs.open(name, 'read')
  try {
    return action(file)
  } finally {
    file.close()
  }
}

/**
 * Opens the files of one cut. Some are pinned (held open), so that a trim or a compaction cannot remove them before they are uploaded. The
 * others are opened for each read, which throws `outdatedError` or `ENOENT` if the file has changed.
 *
 * Invariant: `#pinned.size <= PINNED_FILES_MAX`.
 */
export class CutFiles {
  readonly #fs: FileSystem
  readonly #pinned = new Map<string, OpenFile>()

  constructor(fs: FileSystem) {
    this.#fs = fs
  }

  maybePin(seen: SeenFile): void {
    if (this.#pinned.size < PINNED_FILES_MAX) this.#pinned.set(seen.path, this.#open(seen))
  }

  unpin(seen: SeenFile): void {
    this.#pinned.get(seen.path)?.close()
    this.#pinned.delete(seen.path)
  }

  unpinAll(): void {
    for (const file of this.#pinned.values()) file.close()
    this.#pinned.clear()
  }

  use<Result>(seen: SeenFile, action: (file: OpenFile) => Result): Result {
    const pinned = this.#pinned.get(seen.path)
    const file = pinned ?? this.#open(seen)
    try {
      return action(file)
    } catch (error) {
      // A trim empties the newest segment after removing it, even if it is pinned.
      throw systemErrorCode(error) === 'SEGMENT_CORRUPT' && !this.#fs.exists(seen.path)
        ? outdatedError(seen.path)
        : error
    } finally {
      if (pinned === undefined) file.close()
    }
  }

  #open(seen: SeenFile): OpenFile {
    const file = this.#fs.open(seen.path, 'read')
    try {
      if (!readHead(file, seen.head.length).equals(seen.head)) throw outdatedError(seen.path)
      return file
    } catch (error) {
      file.close()
      throw error
    }
  }
}
