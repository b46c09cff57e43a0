// A node's side of the call `appendMany`: runs one `appendAll` for each partition, and answers each as soon as it is done.

import { type AnswerMessage, answerCall, isUint8Array, WalrusError } from '@walrus-log/core'
import type { Machine } from '../../machine.js'
import type { NodeCalls } from './node-calls.js'

/** The maximum number of parts in one call. */
export const PARTS_MAX = 1024

export type AppendManyArguments = Parameters<NodeCalls['appendMany']>

/** Throws if the arguments are inconsistent, so that a malformed call appends nothing. */
export function checkAppendMany(args: readonly unknown[]): AppendManyArguments {
  if (isAppendMany(args)) return args as AppendManyArguments
  throw new WalrusError(
    'INVALID_ARGUMENT',
    `invalid arguments for 'appendMany' (they must be 1 to ${PARTS_MAX} partitions, a list of booleans and a length for each, and batches of the total length); see docs/internals/protocol.md`,
  )
}

function isAppendMany(args: readonly unknown[]): boolean {
  const [partitions, firsts, lengths, batches] = args
  if (args.length !== 4 || !isUint8Array(batches)) return false
  if (!Array.isArray(partitions) || !Array.isArray(firsts) || !Array.isArray(lengths)) return false
  const count = partitions.length
  if (count === 0 || count > PARTS_MAX || firsts.length !== count || lengths.length !== count) return false
  let total = 0
  for (let part = 0; part < count; part++) {
    if (typeof partitions[part] !== 'string' || !Number.isSafeInteger(lengths[part]) || lengths[part] < 0) return false
    if (!Array.isArray(firsts[part]) || !firsts[part].every(isBoolean)) return false
    total += lengths[part]
  }
  return total === batches.length
}

const isBoolean = (value: unknown): boolean => typeof value === 'boolean'

export interface AppendManyOptions {
  machine: Pick<Machine, 'soon'>
  appendAll: (partition: string, firsts: boolean[], batches: Uint8Array) => unknown
  /** Sends the results of some parts. Each result's id is the index of its part. */
  send: (answers: AnswerMessage[], isLast: boolean) => void
}

/** Results that complete in the same turn of the event loop are sent in one message. */
export function runAppendMany(
  [partitions, firsts, lengths, batches]: AppendManyArguments,
  options: AppendManyOptions,
): void {
  let done: AnswerMessage[] = []
  let open = partitions.length
  const sendDone = (): void => {
    const answers = done
    done = []
    if (answers.length > 0) options.send(answers, open === 0)
  }
  const onAnswer = (answer: AnswerMessage): void => {
    done.push(answer)
    if (--open === 0) sendDone()
    else if (done.length === 1) options.machine.soon(sendDone)
  }
  for (let part = 0, at = 0; part < partitions.length; at += lengths[part++]) {
    // Copy the batches, because a replica may free them, and a slow replica would otherwise keep the whole frame in memory.
    const own = Buffer.from(batches.subarray(at, at + lengths[part]))
    answerCall(options, ['call', part, 'appendAll', [partitions[part], firsts[part], own]], onAnswer)
  }
}
