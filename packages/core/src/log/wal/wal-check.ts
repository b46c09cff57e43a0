// Lets a read-only process check whether a partition's segments contain everything in its write-ahead log.

import { verifyCommand } from '../../advice.js'
import { WalrusError } from '../../errors.js'
import type { WalEntry } from '../../format/wal-file.js'
import type { FileSystem, OpenFile } from '../../storage/file-system.js'
import { namespaceOf, readWal, type WalContents, writerOf } from './wal-folder.js'
import { isCompleteFor, lossOf, ticketIfReadable, visitSegments, type WalProblem, walLost } from './wal-replay.js'

/** Checks the partitions of one namespace, and reads each writer's files once for all of them. */
export class WalCheck {
  readonly #fs: FileSystem
  readonly #contents = new Map<number, WalContents>()

  constructor(fs: FileSystem) {
    this.#fs = fs
  }

  /** The partition's problem, if any. `isLost` means that the WAL is missing or damaged. A replay fixes any other problem. */
  problemOf(directory: string): (WalProblem & { isLost: boolean }) | undefined {
    const held = ticketIfReadable(this.#fs, directory)
    if (!held?.isCurrent || this.#compare(directory, held.ticket) === undefined) return undefined
    // Check again: a live writer, which not every system can detect, may have issued or cleared the ticket since its files were read.
    this.#contents.delete(writerOf(held.ticket))
    const problem = this.#compare(directory, held.ticket)
    const after = ticketIfReadable(this.#fs, directory)
    return after?.isCurrent && after.ticket === held.ticket ? problem : undefined
  }

  /** Throws `SEGMENT_CORRUPT` if the segments may lack acknowledged records. With `skip`, tolerates a missing or damaged WAL. */
  require(directory: string, skip: boolean): void {
    const problem = this.problemOf(directory)
    if (problem === undefined || (problem.isLost && skip)) return
    if (problem.isLost) throw walLost(directory, problem)
    const { file, position, what } = problem
    const message = `${file} ${what}; open the log for writing once, or run '${verifyCommand(directory, 'partition', 'skip')}': both replay it`
    throw new WalrusError('SEGMENT_CORRUPT', message, { file, position })
  }

  #compare(directory: string, ticket: number): ReturnType<WalCheck['problemOf']> {
    const writer = writerOf(ticket)
    const contents = this.#contents.getOrInsertComputed(writer, () => readWal(this.#fs, namespaceOf(directory), writer))
    let problem: ReturnType<WalCheck['problemOf']>
    visitSegments(this.#fs, directory, contents.writes.get(ticket) ?? [], 'read', (segment, writes, file) => {
      const lacking = writes.find((write) => !hasWrite(segment, write))
      if (lacking === undefined) return
      const what = 'lacks records that are only in the write-ahead log, as is normal after a power loss'
      problem ??= { file, position: lacking.position, what, isLost: false }
    })
    return problem ?? (isCompleteFor(ticket, contents) ? undefined : { ...lossOf(directory, contents), isLost: true })
  }
}

function hasWrite(segment: OpenFile, { position, bytes }: WalEntry): boolean {
  const found = Buffer.allocUnsafe(bytes.length)
  return segment.read(found, 0, bytes.length, position) === bytes.length && found.equals(bytes)
}
