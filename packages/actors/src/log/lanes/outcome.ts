import { constants } from 'node:os'
import { getSystemErrorName } from 'node:util'
import {
  clusterTimeoutError,
  deniedInDoubt,
  type MissingNodes,
  type Region,
  systemErrorCode,
  WalrusError,
} from '@walrus-log/core'
import { ownerTimeoutError, storeFencedError, topicFullError } from '../common/errors.js'
import { readDenial } from '../forward/protocol/shared-denials.js'

/**
 * A batch's outcome is the number in its acknowledgement slot: its base offset, or a negative number that encodes why it was rejected. A
 * fraction of 0.5 marks a stored duplicate whose offsets are not consecutive or no longer known. Errors are encoded as numbers so that they
 * cross threads without a message.
 */
export type RefusalKind =
  | 'write'
  | 'sync'
  | 'open'
  | 'writer'
  | 'closed'
  | 'deleted'
  | 'fenced'
  | 'sequence'
  /** A write or sync failed, and the written data could not be truncated. */
  | 'unknown'
  /** A remote log timed out. `'untaken'`: no node accepted the batch. `'unanswered'`: a node may have accepted it. */
  | 'untaken'
  | 'unanswered'
  /** A secured cluster denied the batch. With `'denied-in-doubt'`, an earlier attempt may have stored it. */
  | 'denied'
  | 'denied-in-doubt'
  /** The batch is in the local files, but the object store has not confirmed it. */
  | 'unstored'
  /** Another host has taken over the log in the object store. */
  | 'store-fenced'
  /** The partition does not know this Kafka producer, and the batch is not the producer's first. */
  | 'unknown-producer'
  /** A remote partition has lost records that the producer had relied on. An earlier attempt may have stored the batch. */
  | 'diverged'
  /** A buffer's leader or owner has refused the batch until it timed out. */
  | 'topic-full'

const KINDS: readonly RefusalKind[] = [
  'write',
  'sync',
  'open',
  'writer',
  'closed',
  'deleted',
  'fenced',
  'sequence',
  'unknown',
  'untaken',
  'unanswered',
  'denied',
  'denied-in-doubt',
  'unstored',
  'store-fenced',
  'unknown-producer',
  'diverged',
  'topic-full',
]
const KIND_BITS = 8
const ATTEMPTS = { write: 'a write', sync: 'a sync', open: 'the start of a new segment' }

export function encodeRefusal(kind: RefusalKind, error?: unknown): number {
  const name = systemErrorCode(error)
  const errno = (constants.errno as Record<string, number>)[name] ?? 0
  return -(errno * 2 ** KIND_BITS + KINDS.indexOf(kind) + 1)
}

/** How many bits of an outcome hold node ids. Four flag bits follow, for "more nodes missing", "long ids", "another cluster responded" and "a disk is full". */
const NODES_BITS = 40
/** With this fifth flag, the log is shared, and those bits hold its owner's process id instead. */
const OF_OWNER = 16 * 2 ** NODES_BITS
/** Set beside the owner's process id if its disk had no room for the last attempt. */
const OWNER_IS_FULL = 2 ** (NODES_BITS - 1)
/** The width of a node id. An outcome has room for five short ids or two long ones. */
const ID_BITS = { short: 8, long: 20 }

/** `missing` lists the nodes that do not respond. */
export function encodeTimeout(
  kind: 'untaken' | 'unanswered',
  missing: readonly number[],
  meetsOtherCluster = false,
  isDiskFull = false,
): number {
  const isLong = missing.some((node) => node >= 2 ** ID_BITS.short)
  const bits = isLong ? ID_BITS.long : ID_BITS.short
  const named = missing.slice(0, NODES_BITS / bits)
  const ids = named.reduceRight((higher, node) => higher * 2 ** bits + node, 0)
  const flags =
    Number(named.length < missing.length) + 2 * Number(isLong) + 4 * Number(meetsOtherCluster) + 8 * Number(isDiskFull)
  return encodeRefusal(kind) - (ids + flags * 2 ** NODES_BITS) * 2 ** KIND_BITS
}

/** `pid` is that of a shared log's owner, or 0 if there is none. */
export const encodeOwnerTimeout = (kind: 'untaken' | 'unanswered', pid: number): number =>
  encodeRefusal(kind) - (OF_OWNER + pid) * 2 ** KIND_BITS

/** The outcome of a resent batch that a shared log's owner has refused. An earlier attempt may have stored it. */
export function encodeRefusedInDoubt(refusal: number, pid: number): number {
  const errno = errnoOf(refusal)
  const isFull = errno === constants.errno.ENOSPC || errno === constants.errno.EDQUOT
  return encodeOwnerTimeout('unanswered', isFull ? OWNER_IS_FULL + pid : pid)
}

function timeoutError(where: string, packed: number, isInDoubt: boolean, remedy: string): WalrusError {
  const what = `an append to ${where}`
  if (packed >= OF_OWNER + OWNER_IS_FULL) {
    // A job or a record whose handler meets this error waits for room, and does not fail.
    const full = decodeRefusal(encodeRefusal('write', { code: 'ENOSPC' }), where)
    if (!isInDoubt) return full
    const message = `${what} may or may not have succeeded, because an attempt got no answer, and the next met a full disk; free some space, then ${remedy}`
    return new WalrusError('UNKNOWN_OUTCOME', message, { cause: full })
  }
  if (packed >= OF_OWNER) return ownerTimeoutError(what, packed - OF_OWNER, isInDoubt, remedy)
  return clusterTimeoutError(what, missingOf(packed), isInDoubt, remedy)
}

/** Encodes a denial as an outcome. `denial` is the number that `SharedDenials.store` returned. */
export const encodeDenial = (kind: 'denied' | 'denied-in-doubt', denial: number): number =>
  encodeRefusal(kind) - denial * 2 ** KIND_BITS

function missingOf(packed: number): MissingNodes {
  const flags = Math.floor(packed / 2 ** NODES_BITS)
  const base = 2 ** (flags & 2 ? ID_BITS.long : ID_BITS.short)
  const nodes: number[] = []
  for (let ids = packed % 2 ** NODES_BITS; ids > 0; ids = Math.floor(ids / base)) nodes.push(ids % base)
  return { nodes, hasOthers: flags % 2 === 1, meetsOtherCluster: (flags & 4) !== 0, isDiskFull: flags >= 8 }
}

const kindOf = (outcome: number): RefusalKind => KINDS[(-outcome % 2 ** KIND_BITS) - 1]
const errnoOf = (outcome: number): number => Math.floor(-outcome / 2 ** KIND_BITS)

/** Whether the batch may have been stored. In that case only the log knows the next sequence. */
export const mayBeStored = (outcome: number): boolean =>
  kindOf(outcome) === 'unanswered' ||
  kindOf(outcome) === 'denied-in-doubt' ||
  kindOf(outcome) === 'diverged' ||
  isUnstored(outcome)
export const isUnstored = (outcome: number): boolean => outcome < 0 && kindOf(outcome) === 'unstored'
export const isTimeout = (outcome: number): boolean =>
  kindOf(outcome) === 'untaken' || kindOf(outcome) === 'unanswered' || isUnstored(outcome)
export const isFenced = (outcome: number): boolean => outcome === encodeRefusal('fenced')
export const isOutOfSequence = (outcome: number): boolean => outcome === encodeRefusal('sequence')

function fenced(where: string): WalrusError {
  return new WalrusError(
    'PRODUCER_FENCED',
    `a newer producer has opened this producerId, or thousands of newer ones have replaced it, so ${where} rejects this one; close it`,
  )
}

/** Builds the error for an append that was never sent, because an earlier batch timed out with this outcome. */
export function unsentError(outcome: number, where: string): WalrusError {
  if (!isUnstored(outcome))
    return decodeRefusal(outcome - encodeRefusal(kindOf(outcome)) + encodeRefusal('untaken'), where)
  return new WalrusError(
    'STORE_UNAVAILABLE',
    `the object store has not confirmed earlier appends to ${where}, so this one was not written; send it again`,
  )
}

/** Builds the error for the records of a rejected batch. The messages of denials are read from `arena`. */
export function decodeRefusal(outcome: number, where: string, arena?: Region): WalrusError {
  const kind = kindOf(outcome)
  const errno = errnoOf(outcome)
  if (kind === 'denied') return readDenial(arena, errno)
  if (kind === 'denied-in-doubt') return deniedInDoubt(`an append to ${where}`, readDenial(arena, errno))
  if (kind === 'untaken') return timeoutError(where, errno, false, 'send it again')
  if (kind === 'unanswered') {
    const remedy =
      'retry a commit, or a message with the same id. For a record, check whether it is stored, or reopen its producerId and check lastSequences'
    return timeoutError(where, errno, true, remedy)
  }
  if (kind === 'store-fenced') return storeFencedError()
  if (kind === 'topic-full') return topicFullError(where)
  if (kind === 'diverged') {
    return new WalrusError(
      'LOG_DIVERGED',
      `${where} may have lost records since this producer was opened, so its sequences no longer apply; reopen its producerId, and continue after lastSequences`,
    )
  }
  if (kind === 'unstored') {
    return new WalrusError(
      'UNKNOWN_OUTCOME',
      `the object store has not confirmed an append to ${where}, and a commit may still include it; check whether the record is stored, or reopen its producerId and check lastSequences`,
    )
  }
  const name = errno === 0 ? undefined : getSystemErrorName(-errno)
  const cause =
    name === undefined ? undefined : Object.assign(new Error(`${name} from the file system`), { code: name, errno })
  if (kind === 'writer') {
    return new WalrusError(
      'WRITER_FAILED',
      `the writer of ${where} failed too often and will not be restarted; close the log, find the cause in its events, and reopen it`,
    )
  }
  if (kind === 'closed') return new WalrusError('CLOSED', `the log was closed before ${where} accepted the record`)
  if (kind === 'fenced') return fenced(where)
  if (kind === 'sequence') {
    return new WalrusError(
      'OUT_OF_SEQUENCE',
      `the sequence does not follow the last one accepted in ${where}; the records in between were rejected or never sent: send them first`,
    )
  }
  if (kind === 'unknown-producer')
    return new WalrusError('OUT_OF_SEQUENCE', `${where} does not know the producer; begin at sequence 0`, {
      expected: 0,
    })
  if (kind === 'deleted') return new WalrusError('UNKNOWN_TOPIC', `the topic of ${where} was deleted; create it again`)
  if (kind === 'unknown') {
    return new WalrusError(
      'UNKNOWN_OUTCOME',
      `a disk error hit ${where} (${name ?? 'unknown error'}), and its files cannot be truncated: if the process exits before truncation succeeds, the record may remain in the log. A producer with a producerId can resend it without creating a duplicate`,
      { cause },
    )
  }
  if (name === 'ENOSPC' || name === 'EDQUOT') {
    return new WalrusError(
      'DISK_FULL',
      `the disk has no room for ${where}; free some space, then send the record again`,
      {
        cause,
      },
    )
  }
  return new WalrusError(
    'SEGMENT_POISONED',
    `${ATTEMPTS[kind]} of ${where} failed (${name ?? 'unknown error'}); its segment ends at the last acknowledged record, and unacknowledged records are not in the log: send them again`,
    { cause },
  )
}
