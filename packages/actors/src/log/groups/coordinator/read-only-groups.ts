import { threadId } from 'node:worker_threads'
import {
  commitsMax,
  cursorWithin,
  type GroupCursors,
  groupsOf,
  isWalrusError,
  offsetInAll,
  requireOffset,
  timeMsOf,
} from '@walrus-log/core'
import type { GroupStats, HostPlace, JoinRequest, Membership, Share } from '../../client/group-messages.js'
import type { LogClient } from '../../client/log-client.js'
import type { TopicPlace } from '../../client/place.js'
import type { ConsumeFrom } from '../../common/read-range.js'
import { readFirstOffset } from '../../common/shared-partition.js'
import { highWatermark, highWatermarks, offsetOfTime } from '../../read/reader.js'
import { type CursorFiles, CursorLog } from './cursor-log.js'
import { groupStats } from './group-stats.js'

export interface ReadOnlyGroupHost extends CursorFiles {
  readonly fileSystem: string | undefined
  /** Reads the watermarks that the writing process has published. */
  refresh(): Promise<void>
  /** Returns undefined if the cursor topic does not exist. */
  openCursorTopic(): Promise<TopicPlace | undefined>
}

/**
 * The consumer groups of a read-only log. A consumer here does not join its group: it gets all partitions, starts at the committed cursors,
 * and never commits.
 */
export class ReadOnlyGroups {
  readonly place: HostPlace = { thread: threadId, log: 0 }
  readonly #host: ReadOnlyGroupHost
  readonly #client: LogClient
  readonly #shares = new Map<number, { place: TopicPlace; shares: Share[] }>()
  #log: CursorLog | undefined
  /** At this offset the table is reloaded, which drops the deleted groups and topics that the writer has forgotten. */
  #rereadAt = 0
  #members = 0

  constructor(host: ReadOnlyGroupHost, client: LogClient) {
    this.#host = host
    this.#client = client
  }

  async join({ group, from }: JoinRequest, place: TopicPlace): Promise<number> {
    const log = await this.#caughtUp()
    const { name, createdMs } = place.config
    // A group that already has cursors reads newly added partitions from their first record.
    const hasBegun = place.partitions.some(({ partition }) =>
      log?.table.get({ group, topic: name, createdMs, partition }),
    )
    const start = hasBegun ? 'start' : from
    const shares: Share[] = []
    for (const { partition, slot } of place.partitions) {
      const first = readFirstOffset(this.#client.memory, slot)
      const next = highWatermark(this.#client, place.partitions[partition])
      const known = log?.table.get({ group, topic: name, createdMs, partition })
      const cursor = known ?? { offset: await this.#startOf(place, partition, start, first, next) }
      shares.push({ partition, generation: 1, ...cursorWithin(cursor, first, next), isRevoked: false })
    }
    const member = ++this.#members
    this.#shares.set(member, { place, shares })
    return member
  }

  share({ member }: Membership): Share[] {
    const joined = this.#shares.get(member)
    if (joined === undefined) return []
    const { place, shares } = joined
    for (const { partition, slot } of place.partitions.slice(shares.length))
      shares.push({ partition, generation: 1, offset: readFirstOffset(this.#client.memory, slot), isRevoked: false })
    return [...shares]
  }

  leave({ member }: Membership): void {
    this.#shares.delete(member)
  }

  async stats(place: TopicPlace): Promise<GroupStats[]> {
    return groupStats(this.#client, place, await this.cursors(place))
  }

  async cursors({ config }: TopicPlace): Promise<GroupCursors[]> {
    const log = await this.#caughtUp()
    const groups = log === undefined ? [] : groupsOf(log.table, config.name)
    return groups.filter(({ createdMs }) => createdMs === config.createdMs)
  }

  close(): void {
    this.#shares.clear()
  }

  async #startOf(
    place: TopicPlace,
    partition: number,
    from: ConsumeFrom,
    first: number,
    next: number,
  ): Promise<number> {
    if (from === 'start') return first
    if (from === 'end') return next
    if (typeof from === 'object') {
      const { fileSystem } = this.#host
      return offsetOfTime(this.#client, place, { partition, timestampMs: timeMsOf(from)!, fileSystem })
    }
    const nexts = highWatermarks(this.#client, place.partitions)
    const offset = offsetInAll(from, next, nexts)
    requireOffset(offset, place.config.name, partition, first, next)
    return offset
  }

  async #open(): Promise<CursorLog | undefined> {
    const place = await this.#host.openCursorTopic()
    return place && new CursorLog(this.#client, this.#host, place)
  }

  async #caughtUp(): Promise<CursorLog | undefined> {
    for (;;) {
      const isNew = this.#log === undefined
      // Use a local variable, because an overlapping call may replace `#log`.
      const log = this.#log ?? (await this.#open())
      // Make cursors that were committed before this call visible.
      await this.#host.refresh()
      try {
        await log?.catchUp()
        if (log === undefined) return undefined
        const end = highWatermark(this.#client, log.place.partitions[0])
        if (isNew) this.#rereadAt = end + commitsMax(log.table)
        this.#log = end < this.#rereadAt ? log : undefined
        return log
      } catch (error) {
        // The writer has compacted the log. Read it again from its new start, which still has all cursors.
        if (this.#log === log) this.#log = undefined
        if (isNew || !(isWalrusError(error) && error.code === 'OFFSET_OUT_OF_RANGE')) throw error
      }
    }
  }
}
