// What other nodes send is looked at before a peer, or the log, gets it: an entry that no node can read would stop them all.

import { isUint8Array, WalrusError } from '@walrus-log/core'
import { Packr } from '../packr.js'
import type { MembersChange, Message } from '../raft/raft.js'
import * as z from '../schema.js'
import { type Decided, isRepeatable } from './metadata.js'

const count = z.int().nonnegative()
const node = z.int().positive()
const bytes = z.custom<Uint8Array>(isUint8Array)
const member = z.object({ id: node, isVoter: z.boolean(), context: z.string() })
const letter = { from: node, to: node, term: count }
const entry = z.object({ index: count, term: count, data: bytes.nullable(), members: z.array(member).nullable() })
const matches = z.array(z.tuple([node, count])).nullable()

const message: z.ZodType<Message> = z.discriminatedUnion('type', [
  z.object({
    ...letter,
    type: z.literal('append'),
    previousIndex: count,
    previousTerm: count,
    entries: z.array(entry),
    committed: count,
    round: count,
    matches,
  }),
  z.object({ ...letter, type: z.literal('appended'), index: count, round: count }),
  z.object({
    ...letter,
    type: z.literal('refused'),
    previousIndex: count,
    hintIndex: count,
    hintTerm: count,
    round: count,
  }),
  z.object({
    ...letter,
    type: z.literal('snapshot'),
    index: count,
    indexTerm: count,
    members: z.array(member),
    totalBytes: count,
    offset: count,
    bytes,
  }),
  z.object({ ...letter, type: z.literal('snapshotTaken'), index: count, offset: count }),
  z.object({ ...letter, type: z.literal('takeOver') }),
  z.object({
    ...letter,
    type: z.literal('voteRequest'),
    isPreVote: z.boolean(),
    isTransfer: z.boolean(),
    lastIndex: count,
    lastTerm: count,
  }),
  z.object({ ...letter, type: z.literal('vote'), isPreVote: z.boolean(), isGranted: z.boolean() }),
  z.object({ ...letter, type: z.literal('outdated') }),
])

export const membersChange: z.ZodType<MembersChange> = z.discriminatedUnion('type', [
  z.object({ type: z.literal('set'), member }),
  z.object({ type: z.literal('remove'), id: node, data: bytes.optional(), after: count.optional() }),
])

const decided: z.ZodType<Decided> = z.tuple([
  count,
  count,
  count,
  z
    .object({
      expected: z.array(z.tuple([z.string(), count])).optional(),
      set: z.array(z.tuple([z.string(), z.unknown()])),
      drop: z.array(z.string()).optional(),
    })
    .refine(isRepeatable, 'a register that is set takes no expected version'),
])

const packr = new Packr({ useRecords: false, moreTypes: false })

/** What is wrong with the form of a peer's message. */
export function wrongFormOf(given: unknown): string | undefined {
  const { error } = message.safeParse(given)
  return error && `malformed message: ${textOf(error)}`
}

/** Throws `INVALID_ARGUMENT` where the bytes are no change of the registers. */
export function requireProposal(data: unknown): void {
  let value: unknown
  try {
    value = packr.unpack(bytes.parse(data))
  } catch {
    // Said below.
  }
  const { error } = decided.safeParse(value)
  if (error) {
    const message = `invalid metadata change (${textOf(error)}); run the same version of walrus on all nodes`
    throw new WalrusError('INVALID_ARGUMENT', message)
  }
}

const textOf = ({ issues: [{ path, message }] }: z.ZodError): string => `${path.join('.') || 'all of it'}: ${message}`
