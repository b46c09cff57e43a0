import {
  areJournalBatches,
  type BatchJudge,
  hasSnapshotFrom,
  isErrorOf,
  JOURNAL_SEARCH_BYTES,
  mayBeJournal,
  ownerBySettings,
  Region,
  systemErrorCode,
  type TopicOwner,
  WalrusError,
} from '@walrus-log/core'
import type { Catalog } from '../metadata/catalog.js'
import type { ReplicaStatus } from '../replication/replica-calls.js'
import type { Batches } from '../replication/storage/replica-log.js'
import type { LogEnds } from '../replication/waiting-calls.js'

interface Reads {
  endsOf(partition: string): Promise<LogEnds>
  at(node: number): {
    read(partition: string, from: number): Promise<Batches | null>
    copyStatus(partition: string): Promise<ReplicaStatus>
  }
}

/** Determines which topics belong to a journal or to entities, including topics that an earlier version created. */
export class TopicOwners {
  readonly #catalog: Catalog
  readonly #reads: Reads

  constructor(catalog: Catalog, reads: Reads) {
    this.#catalog = catalog
    this.#reads = reads
  }

  /** The owner according to the metadata alone. */
  known(topic: string): TopicOwner | undefined {
    return knownOwner(this.#catalog, topic)
  }

  /** Also reads the first records of a topic that may be an unmarked journal. Rejects with `ASK_TIMEOUT` while they are unavailable. */
  async find(topic: string): Promise<TopicOwner | undefined> {
    const config = this.#catalog.configOf(topic)
    const known = this.known(topic)
    if (known !== undefined || config === undefined || !mayBeJournal(config)) return known
    const isJournal = await this.#search(topic, 0, (region, bytes) => areJournalBatches(topic, region, bytes))
    return isJournal ? 'journal' : undefined
  }

  /** Whether a snapshot replaces the journal's records before that offset. */
  hasSnapshotFrom(topic: string, before: number): Promise<boolean> {
    return this.#search(topic, before, (region, bytes) => hasSnapshotFrom(before, region, bytes))
  }

  #search(topic: string, from: number, judge: BatchJudge): Promise<boolean> {
    return this.#judgeBatches(this.#catalog.keyOf(topic, 0), from, judge).catch((cause) => {
      // Treat a corrupt record as no match. Throwing would block the trim that could remove it.
      if (isErrorOf('RangeError', cause) || systemErrorCode(cause) === 'SEGMENT_CORRUPT') return false
      throw unavailable(topic, cause)
    })
  }

  async #judgeBatches(partition: string, start: number, judge: BatchJudge): Promise<boolean> {
    const { first, next } = await this.#reads.endsOf(partition)
    // Start at the leader's first local record. Failing on manually trimmed records would block the trim that discards them.
    const { firstHere = first } = await this.#leaderOf(partition).copyStatus(partition)
    for (let from = Math.max(first, firstHere, start), searched = 0; from < next && searched < JOURNAL_SEARCH_BYTES;) {
      const { bytes, next: after } = await this.#read(partition, from)
      const region = Region.allocate(bytes.length)
      region.u8.set(bytes)
      const verdict = judge(region, bytes.length)
      if (verdict !== undefined || after <= from) return verdict ?? false
      searched += bytes.length
      from = after
    }
    return false
  }

  #leaderOf(partition: string): ReturnType<Reads['at']> {
    return this.#reads.at(this.#catalog.chains.get(partition)!.at(-1)!.holder)
  }

  async #read(partition: string, from: number): Promise<Batches> {
    const batches = await this.#leaderOf(partition).read(partition, from)
    if (batches === null) throw unavailable(partition)
    return batches
  }
}

export function knownOwner(catalog: Catalog, topic: string): TopicOwner | undefined {
  const config = catalog.configOf(topic)
  return config && ownerBySettings(config, (other) => catalog.configOf(other))
}

function unavailable(topic: string, cause?: unknown): WalrusError {
  const message = `the records of ${topic} cannot be read now to check that no journal needs them; retry`
  return new WalrusError('ASK_TIMEOUT', message, { cause })
}
