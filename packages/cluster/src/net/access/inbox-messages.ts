// Checks the method of each record that an `--ask-only` token appends to an entity inbox or relays, because a deletion is an ordinary message.

import { isShardOp, type RelayRequest } from '@walrus-log/actors/internal/log/forward/protocol/relay.js'
import { decodeRelayedBatch } from '@walrus-log/actors/internal/log/forward/protocol/relayed-messages.js'
import { batchLength, decodeRecords, isBatchThinned, WalrusError } from '@walrus-log/core'
import { submittedBatches } from '../../replication/checked-batches.js'
import type { TokenCaller } from '../../security/access.js'
import {
  askOnlyType,
  deletionForbidden,
  hasTopicRight,
  requireTopicRight,
  topicOfPartition,
} from '../../security/rights.js'

/** The prefix of built-in methods, such as `walrus:delete`. No handler may use it. */
const RESERVED_PREFIX = 'walrus:'
const ANSWERS_SUFFIX = '.answers'
// MessagePack's type bytes.
const ARRAY_OF_THREE = 0x93
const FIXSTR = 0xa0
const FIXSTR_BYTES_MAX = 31
const STR8 = 0xd9
const STR16 = 0xda

/** Throws `FORBIDDEN` unless each record is a message to one of the entities' own handlers. */
export function checkMessages(caller: TokenCaller, type: string, batches: Uint8Array): void {
  const region = submittedBatches(batches)
  if (region === undefined) throw notMessages(type)
  for (let at = 0; at < batches.length; at += batchLength(region, at)) {
    if (isBatchThinned(region, at)) throw notMessages(type)
    for (const { value } of decodeRecords(region, at)) checkMessage(caller, type, value)
  }
}

/** The relay stands in for the inbox, so a shard must be allowed to read that, and a sender to append these messages to it. */
export function requireRelayRights(caller: TokenCaller, partition: string, request: RelayRequest): void {
  const answers = topicOfPartition(partition)
  if (!answers.endsWith(ANSWERS_SUFFIX))
    throw new WalrusError('FORBIDDEN', `${answers} has no relay; send messages with walrus.entities`)
  const inbox = `${answers.slice(0, -ANSWERS_SUFFIX.length)}.inbox`
  if (isShardOp(request[0])) return requireTopicRight(caller, 'consume', inbox)
  const type = askOnlyType(caller.rights, inbox, 'inbox')
  if (type === undefined || hasTopicRight(caller.rights, 'produce', inbox))
    return requireTopicRight(caller, 'produce', inbox)
  if ((request[0] !== 'send' && request[0] !== 'leave') || request[3] === null) return
  const batch = decodeRelayedBatch(request[3])
  if (batch === undefined) throw notMessages(type)
  for (const { value } of batch.messages) checkMessage(caller, type, value)
}

function checkMessage(caller: TokenCaller, type: string, value: Uint8Array | null): void {
  const method = value === null ? undefined : methodOf(Buffer.from(value.buffer, value.byteOffset, value.length))
  if (method === undefined) throw notMessages(type)
  if (method.startsWith(RESERVED_PREFIX)) throw deletionForbidden(caller, type)
}

/** A message is `[method, args, mark]`. Only the encoding that senders use is accepted, so that no decoder can see a different method. */
function methodOf(value: Buffer): string | undefined {
  if (value.length < 4 || value[0] !== ARRAY_OF_THREE) return undefined
  const kind = value[1]
  const [start, length] =
    kind === STR16 ? [4, value.readUInt16BE(2)] : kind === STR8 ? [3, value[2]] : [2, kind - FIXSTR]
  if (start === 2 && (length < 0 || length > FIXSTR_BYTES_MAX)) return undefined
  const method = value.toString('utf8', start, start + length)
  return method.includes('\uFFFD') ? undefined : method
}

const notMessages = (type: string): WalrusError =>
  new WalrusError('FORBIDDEN', `this token may append only messages to ${type}.inbox; send them with walrus.entities`)
