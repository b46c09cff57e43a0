// The second line of defence against two owners, for file systems whose locks do not exclude each other. The file `.shared/mark` names the
// last process that became the owner, or that is about to. An owner checks it regularly:
//
//   it finds               because                                   so it
//   its own mark           all is well
//   a claim, or nothing    another process has got the lock too      writes its mark again, which makes that process give up
//   another owner's mark   another process has opened the files too  stops at once
//
// Waiting for the answer to a claim delays each takeover. So a process claims only where locks are known to be unreliable.

import { randomUUID } from 'node:crypto'
import fs from 'node:fs'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import {
  FILE_MODE,
  giveToFileOwner,
  hasUnreliableLocks,
  SHARED_FOLDER,
  systemErrorCode,
  WalrusError,
} from '@walrus-log/core'

/** How often an owner checks its files. */
const CHECK_MS = 1000
const UNRELIABLE_CHECK_MS = 200
/** How long a claim must stay unanswered. */
const CLAIM_MS = 5 * UNRELIABLE_CHECK_MS

/** Both have the same length, so that a mark can be overwritten in place, also on a full disk. */
const [OWNER, CLAIM] = ['owner ', 'claim ']

export class OwnerMark {
  /** The interval at which to call `check`. */
  readonly checkMs: number
  readonly #directory: string
  readonly #file: string
  /** Exists once two owners have met. */
  readonly #evidence: string
  readonly #id = randomUUID()
  /** An earlier owner's mark that could not be overwritten. */
  #leftover: string | undefined

  constructor(directory: string) {
    this.#directory = directory
    this.#file = path.join(directory, SHARED_FOLDER, 'mark')
    this.#evidence = path.join(directory, SHARED_FOLDER, 'unreliable-locks')
    this.checkMs = hasUnreliableLocks(directory) || fs.existsSync(this.#evidence) ? UNRELIABLE_CHECK_MS : CHECK_MS
  }

  /** Call this with the owner's lock, before touching the log. Rejects with `LOCKED` if another process has that lock too. */
  async take(): Promise<void> {
    if (this.checkMs === UNRELIABLE_CHECK_MS && this.#maybeWrite(CLAIM)) {
      await sleep(CLAIM_MS)
      if (this.#read() !== CLAIM + this.#id) throw this.#twoOwners('so this process stays out')
    }
    if (this.#maybeWrite(OWNER)) return
    // It may belong to another user.
    await fs.promises.rm(this.#file).catch(() => {})
    if (!this.#maybeWrite(OWNER)) this.#leftover = this.#read()
  }

  /** Throws `LOCKED` if another owner has opened the files, and a system error if the mark cannot be read. */
  check(): void {
    const found = this.#read()
    if (found === OWNER + this.#id || found === this.#leftover) return
    if (!found.startsWith(OWNER)) return void this.#maybeWrite(OWNER)
    maybeWrite(this.#evidence, '')
    throw this.#twoOwners('so this process has stopped writing, and recent records may be damaged')
  }

  /** Opens the file each time, because that makes a network file system drop what it has cached. */
  #read(): string {
    try {
      return fs.readFileSync(this.#file, 'latin1')
    } catch (error) {
      if (systemErrorCode(error) !== 'ENOENT') throw error
      return ''
    }
  }

  #maybeWrite(kind: string): boolean {
    return maybeWrite(this.#file, kind + this.#id)
  }

  #twoOwners(consequence: string): WalrusError {
    return new WalrusError(
      'LOCKED',
      `another process owns ${this.#directory} too, because the locks of its file system do not exclude each other, ${consequence}; keep the log on a local disk or a named volume`,
    )
  }
}

/** A full disk must not keep a log from being opened and trimmed. */
function maybeWrite(file: string, text: string): boolean {
  let descriptor: number | undefined
  try {
    descriptor = fs.openSync(file, fs.constants.O_WRONLY | fs.constants.O_CREAT, FILE_MODE)
    giveToFileOwner(file)
    fs.writeSync(descriptor, text, 0)
    fs.ftruncateSync(descriptor, text.length)
    return true
  } catch {
    return false
  } finally {
    if (descriptor !== undefined) fs.closeSync(descriptor)
  }
}
