// Checks calls, text requests and HTTP requests against `RIGHTS_TABLE`. The check runs on the receiving thread, before anything is looked
// up, queued or forwarded: node links carry no caller identity, and a refusal must not reveal which topics exist.

import { CURSOR_TOPIC, SCHEDULE_TOPIC, STAGING_TOPIC, WalrusError } from '@walrus-log/core'
import type { Caller } from '../../security/access.js'
import {
  askOnlyType,
  hasTopicRight,
  requireAnyGroup,
  requireClusterRight,
  requireGroupRight,
  requireTopicRight,
} from '../../security/rights.js'
import { type CallSource, methodOf, type NodeCalls, type NodeMethods } from '../calls/node-calls.js'
import { checkCommits } from './commits.js'
import { checkMessages, requireRelayRights } from './inbox-messages.js'
import { type RequiredRight, RIGHTS_TABLE, type RightsRule, type TextOperation } from './rights-table.js'

type AnyLine = RightsRule<readonly unknown[], unknown> & { takesCaller?: true }

const LINES = new Map(Object.entries(RIGHTS_TABLE) as [string, AnyLine][])

/** Runs a call of the binary protocol. Throws `FORBIDDEN` if the caller lacks a right, and otherwise behaves like `runNodeCall`. */
export function runCall(
  caller: Caller,
  methods: Partial<NodeMethods>,
  name: string,
  args: readonly unknown[],
  source?: CallSource,
): unknown {
  const line = LINES.get(name)
  if (caller.kind === 'node' || line === undefined) return methodOf(methods, name, args)(...args)
  if (!('topic' in line)) requireNeed(caller, line.needs, name)
  const method = methodOf(methods, name, args)
  if ('topic' in line) requireOnTopic(caller, line, name, args)
  if (name === 'relay' && caller.kind === 'token')
    requireRelayRights(caller, ...(args as Parameters<NodeCalls['relay']>))
  if (name === 'queue') return method(...args, source, caller)
  const answer = line.takesCaller ? method(...args, caller) : method(...args)
  const filter = 'topic' in line ? undefined : line.filter
  if (filter === undefined || caller.kind !== 'token') return answer
  return Promise.resolve(answer).then((all) => filter(all, caller.rights, args))
}

/** Throws `FORBIDDEN` if the caller lacks the right for a text protocol request or an HTTP page. */
export function authorize(caller: Caller, request: { operation: TextOperation | '/metrics'; topic?: string }): void {
  const { operation, topic = '' } = request
  const line = LINES.get(operation)!
  if ('topic' in line) requireOnTopic(caller, line, operation, [topic])
  else requireNeed(caller, line.needs, operation)
}

function requireOnTopic(
  caller: Caller,
  line: Extract<AnyLine, { topic: unknown }>,
  name: string,
  args: readonly unknown[],
): void {
  if (caller.kind !== 'token') return
  const topic = line.topic(args)
  const { onCursors } = line
  if (topic === CURSOR_TOPIC && onCursors !== undefined) {
    if (typeof onCursors === 'string') requireNeed(caller, onCursors, name)
    else checkCommits(caller, onCursors.commit(args))
    return
  }
  // Only backups may read these topics. No token may write to them.
  if ((topic === SCHEDULE_TOPIC || topic === STAGING_TOPIC) && /^(whereIs|ends|read|purged|histories)$/.test(name)) {
    requireClusterRight(caller, 'backup')
    return
  }
  const type = askOnlyType(caller.rights, topic, 'inbox')
  if (type !== undefined && !hasTopicRight(caller.rights, 'produce', topic) && typeof onCursors === 'object') {
    checkMessages(caller, type, onCursors.commit(args))
    return
  }
  requireTopicRight(
    caller,
    typeof line.needs === 'string' ? line.needs : line.needs(args),
    topic,
    '',
    line.owner?.(args),
  )
  if (line.group !== undefined) requireGroupRight(caller, line.group(args))
}

function requireNeed(caller: Caller, need: RequiredRight, name: string): void {
  if (need === 'any' || caller.kind === 'node') return
  if (need === 'node')
    throw new WalrusError('FORBIDDEN', `only nodes may call '${name}', and not at the client port; use the Raft port`)
  if (need === 'group') requireAnyGroup(caller)
  else if (need !== 'secret') requireClusterRight(caller, need)
  else if (caller.kind !== 'secret')
    throw new WalrusError('FORBIDDEN', `'${name}' needs the cluster's secret, not a token; pass --secret-file`)
}
