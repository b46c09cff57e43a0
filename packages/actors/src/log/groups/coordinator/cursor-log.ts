import {
  CURSOR_TOPIC,
  CURSOR_TOPIC_REQUEST,
  type CursorEntry,
  type CursorKey,
  CursorTable,
  commitsMax,
  cursorCopies,
  inOrder,
  SCHEDULE_TOPIC,
  WalrusError,
} from '@walrus-log/core'
import type { LogClient } from '../../client/log-client.js'
import type { TopicPlace } from '../../client/place.js'
import { highWatermark } from '../../read/reader.js'
import { readFirstOffset } from '../../shared/shared-partition.js'
import { CursorWriter } from '../cursor-writer.js'

export { CURSOR_TOPIC, CURSOR_TOPIC_REQUEST }

/** What the host does on threads that may wait for a disk. */
export interface CursorFiles {
  readCursors(directory: string, from: number | undefined, end: number): Promise<CursorEntry[]>
  trimCursors(directory: string, before: number): Promise<void>
}

/** The cursor log as the host sees it: what it says, read on demand, and its length. Owned by the host's thread. */
export class CursorLog {
  readonly place: TopicPlace
  readonly table = new CursorTable()
  /** Where it is to be made shorter again. */
  compactAt: number
  readonly #client: LogClient
  readonly #files: CursorFiles
  #writer: CursorWriter | undefined
  #readTo: number | undefined
  /** Calls that read or shorten run one after the other. */
  readonly #inOrder = inOrder()

  constructor(client: LogClient, files: CursorFiles, place: TopicPlace) {
    this.#client = client
    this.#files = files
    this.place = place
    this.compactAt = readFirstOffset(client.memory, place.partitions[0].slot) + commitsMax(this.table)
  }

  /** Brings the table up to all that is durable at the call. */
  catchUp(): Promise<void> {
    return this.#inOrder(() => this.#catchUp())
  }

  async #catchUp(): Promise<void> {
    const [partition] = this.place.partitions
    const end = highWatermark(this.#client, partition)
    if (end === (this.#readTo ?? 0)) return
    for (const entry of await this.#files.readCursors(partition.directory, this.#readTo, end)) {
      this.table.maybeTake(entry)
    }
    this.#readTo = end
  }

  /** Resolves when the cursors are durable. */
  write(cursors: readonly Omit<CursorEntry, 'version'>[], isAtomic = false): Promise<void> {
    return this.#cursorWriter().write(cursors, isAtomic)
  }

  /** Copies what is alive to the log's end and removes what is said again by that. `isLong`: however few commits it has. */
  compact(deadKeys: () => Promise<(key: CursorKey) => boolean>, isLong = false): Promise<number> {
    return this.#inOrder(async () => {
      const [partition] = this.place.partitions
      if (!isLong && highWatermark(this.#client, partition) < this.compactAt) return this.compactAt
      await this.#catchUp()
      const before = this.#readTo ?? 0
      // Asked for only now: a cursor that has been read speaks of a topic that was there by then.
      this.table.forget(await deadKeys())
      await this.#cursorWriter().copy(cursorCopies(this.table))
      await this.#files.trimCursors(partition.directory, before)
      this.compactAt = highWatermark(this.#client, partition) + commitsMax(this.table)
      return this.compactAt
    })
  }

  #cursorWriter(): CursorWriter {
    // Grants make the log longer too, even if no consumer ever commits.
    this.#writer ??= new CursorWriter(this.#client, { place: this.place, compactAt: this.compactAt })
    return this.#writer
  }
}

/** Throws `INVALID_ARGUMENT` for the names of the topics that store cursors and scheduled records. */
export function requireNotReserved(name: string): void {
  if (name !== CURSOR_TOPIC && name !== SCHEDULE_TOPIC) return
  const content = name === CURSOR_TOPIC ? 'the cursors of consumer groups' : 'scheduled records'
  throw new WalrusError('INVALID_ARGUMENT', `the topic ${name} is reserved for ${content}; choose another name`, {
    field: 'topic',
  })
}
