// Checks the batches that a token appends to `__cursors`. All groups share that partition, so rights are checked per record.

import type { TransactionRequest } from '@walrus-log/actors/internal/log/transaction/protocol.js'
import {
  batchLength,
  batchProducerEpoch,
  batchProducerId,
  type CursorEntry,
  decodeCursor,
  decodeRecords,
  isBatchThinned,
  isName,
  isWalrusError,
  PARTITIONS_MAX,
  talliedKey,
  UNNAMED_PRODUCER_ID_MIN,
  WalrusError,
} from '@walrus-log/core'
import { submittedBatches } from '../../replication/checked-batches.js'
import type { Caller, TokenCaller } from '../../security/access.js'
import { GET_GROUP, requireAnyGroup, requireGroupRight, requireTopicRight } from '../../security/rights.js'

/** An offset that no record has. It becomes the version of a decoded cursor that carries no version of its own. */
const NO_OFFSET = -1
/** The largest number allowed in a commit. It leaves room for the coordinator to increment the number. */
const NUMBER_MAX = 2 ** 52
/** A tally has three numbers of up to 16 digits. */
const TALLY_BYTES_MAX = 50

/** Throws `FORBIDDEN` unless all records are ordinary commits, or tallies of dropped records, for groups and topics that the caller has rights to. */
export function checkCommits(caller: TokenCaller, batches: Uint8Array): void {
  requireAnyGroup(caller)
  const region = submittedBatches(batches)
  if (region === undefined) throw notCommits('a batch is malformed')
  for (let at = 0; at < batches.length; at += batchLength(region, at)) {
    // Require an unnamed producer with epoch 0. Any other id or epoch could fence another producer, such as the coordinator.
    if (batchProducerId(region, at) < UNNAMED_PRODUCER_ID_MIN || batchProducerEpoch(region, at) !== 0)
      throw notCommits('its producer has a name')
    if (isBatchThinned(region, at)) throw notCommits('a batch skips offsets')
    for (const { key, headers, value } of decodeRecords(region, at)) {
      // An ordinary commit has no key. Only the receipts that `GET` writes have one.
      if (key !== null || headers !== null) throw notCommits('a record has a key or headers')
      const cursor = commitOf(value)
      requireTopicRight(caller, 'consume', cursor.topic)
      requireGroupRight(caller, cursor.group)
      if (isOfKafka(cursor)) throw notCommits("a record is one that only Kafka's coordinator writes")
    }
  }
}

/** Throws `FORBIDDEN` unless the caller may produce to every target, and commit for the source's group. */
export function requireTransactionRights(caller: Caller, { batches, source }: TransactionRequest): void {
  if (source?.group === GET_GROUP)
    throw new WalrusError('FORBIDDEN', `only nodes commit for the group ${GET_GROUP}; use another group`)
  if (caller.kind !== 'token') return
  for (const topic of new Set(batches.map((batch) => batch.topic))) requireTopicRight(caller, 'produce', topic)
  // Only a stage sends an empty request, to wait for its records. Any request can store a name, so it needs some right.
  if (source === null) return batches.length === 0 ? requireAnyGroup(caller) : undefined
  requireTopicRight(caller, 'consume', source.topic)
  requireGroupRight(caller, source.group)
}

function commitOf(value: Uint8Array | null): CursorEntry {
  let cursor: CursorEntry
  try {
    cursor = decodeCursor(value, NO_OFFSET)
  } catch (error) {
    throw isWalrusError(error) ? notCommits('a record is not a cursor') : error
  }
  // A tally needs the same rights as its cursor.
  Object.assign(cursor, talliedKey(cursor))
  const { group, version, partition, createdMs, offset, generation, marks } = cursor
  if (version !== NO_OFFSET) throw notCommits('a cursor has a copied version')
  if ((cursor.data?.length ?? 0) > TALLY_BYTES_MAX) throw notCommits('a record has group data')
  if (cursor.isDeleted) throw notCommits('a record deletes a cursor')
  if (group === GET_GROUP) throw notCommits(`only nodes commit for the group ${GET_GROUP}`)
  const isCount = (number: number): boolean => Number.isInteger(number) && number >= 0 && number < NUMBER_MAX
  if (![partition, createdMs, offset, generation, marks?.end ?? 0].every(isCount) || partition >= PARTITIONS_MAX)
    throw notCommits('a number of a cursor is out of range')
  return cursor
}

const isOfKafka = ({ group, topic, metadata, negativeOffset }: CursorEntry): boolean =>
  !isName(group) || !isName(topic) || metadata !== undefined || negativeOffset !== undefined

const notCommits = (reason: string): WalrusError =>
  new WalrusError('FORBIDDEN', `a token may append only commits to __cursors, but ${reason}; commit with a consumer`)
