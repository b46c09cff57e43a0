// Pure functions that check a token's rights, and build the errors that name a missing right.

import { checkName, isWalrusError, shown, type TopicOwner, WalrusError } from '@walrus-log/core'
import { partitionOf } from '../metadata/catalog.js'
import { isOwnTopic } from '../metadata/own-topics.js'
import { ANONYMOUS, type Caller, type Rights, type TokenCaller } from './access.js'

export const NO_RIGHTS: Rights = { produce: [], consume: [], admin: [], group: [], monitor: false, operate: false }

/** The rights that are lists of patterns. */
export const PATTERN_RIGHTS = ['produce', 'consume', 'admin', 'group'] as const

/** `describe` is not granted separately: any right on a topic includes it. */
export type TopicRight = 'describe' | 'produce' | 'consume' | 'admin'

/** `backup` is `operate` together with `consume` on all topics, so that no backup silently lacks a topic. */
export type ClusterRight = 'monitor' | 'operate' | 'backup'

/** The consumer group that the text protocol's `GET` uses in each topic. No client can join it. */
export const GET_GROUP = '__get'
/** The group that assigns the partitions of an entity type. */
const ENTITIES_GROUP = 'entities'
const ENTITY_SUFFIXES = { events: '', states: '.states', answers: '.answers', inbox: '.inbox' } as const

/** The topic name in a partition key: `trips` for `trips~1/0`. */
export const topicOfPartition = (key: string): string => partitionOf(key).topic

function matches(patterns: readonly string[], name: string): boolean {
  for (const pattern of patterns) {
    if (pattern === name || (pattern.endsWith('*') && name.startsWith(pattern.slice(0, -1)))) return true
  }
  return false
}

/** Whether the rights include `right` on the topic. No pattern matches the cluster's internal topics. */
export function hasTopicRight(rights: Rights, right: TopicRight, topic: string): boolean {
  if (isOwnTopic(topic)) return false
  if (right === 'consume' && askOnlyType(rights, topic, 'answers') !== undefined) return true
  if (right !== 'describe') return matches(rights[right], topic) || matches(rights.admin, topic)
  return (
    hasTopicRight(rights, 'produce', topic) ||
    hasTopicRight(rights, 'consume', topic) ||
    askOnlyType(rights, topic, 'inbox') !== undefined ||
    mayOpenForAsking(rights, topic, 'events') ||
    mayOpenForAsking(rights, topic, 'states')
  )
}

/** The entity type that owns this topic, if that type is in `askOnly`. */
export function askOnlyType({ askOnly }: Rights, topic: string, owner: 'inbox' | 'answers'): string | undefined {
  return askOnly?.find((type) => type + ENTITY_SUFFIXES[owner] === topic)
}

export const deletionForbidden = (caller: TokenCaller, type: string): WalrusError =>
  forbidden(caller, `may send messages to the entities ${type}, but not delete them`, `--ask ${type}`)

/** Whether a client may open the topic in order to message an entity type. It uses only two of the type's four topics, but opens or creates all. */
function mayOpenForAsking(rights: Rights, topic: string, owner: TopicOwner | null | undefined): boolean {
  const kind = entityKindOf(topic, owner)
  if (kind === undefined) return false
  if (rights.askOnly?.includes(kind)) return true
  return hasTopicRight(rights, 'produce', `${kind}.inbox`) && hasTopicRight(rights, 'consume', `${kind}.answers`)
}

/** Returns undefined if a topic with that name and owner belongs to no entity type. */
function entityKindOf(topic: string, owner: TopicOwner | null | undefined): string | undefined {
  if (owner == null || !Object.hasOwn(ENTITY_SUFFIXES, owner)) return undefined
  const suffix = ENTITY_SUFFIXES[owner as keyof typeof ENTITY_SUFFIXES]
  return topic.endsWith(suffix) ? topic.slice(0, topic.length - suffix.length) : undefined
}

export const hasGroupRight = (rights: Rights, group: string): boolean => matches(rights.group, group)

export function hasClusterRight(rights: Rights, right: ClusterRight): boolean {
  if (right === 'backup') return rights.operate && (rights.consume.includes('*') || rights.admin.includes('*'))
  return rights.operate || rights[right]
}

/** The `require` functions throw `FORBIDDEN`, and restrict only tokens. `owner` is the owner for which the caller opens the topic. */
export function requireTopicRight(
  caller: Caller,
  right: TopicRight,
  topic: string,
  purpose = '',
  owner?: TopicOwner | null,
): void {
  if (caller.kind !== 'token' || hasTopicRight(caller.rights, right, topic)) return
  if (isOwnTopic(topic))
    throw new WalrusError('FORBIDDEN', `${topic} is the cluster's own topic, and no token may do this; use another one`)
  // Reject an invalid name first. It cannot be granted, and must not appear in a suggested command that people paste into a shell.
  checkName('topic', topic)
  const kind = entityKindOf(topic, owner)
  const lack =
    right === 'describe' ? `has no right on topic ${topic}` : `lacks the right '${right}' on topic ${topic}${purpose}`
  if (kind !== undefined)
    throw forbidden(
      caller,
      lack,
      `--entities ${kind} to run these entities, or instead with --ask ${kind} to send to them`,
    )
  if (right === 'describe') {
    // The client may need either right, and an unneeded grant cannot be undone, so let the operator choose.
    throw forbidden(caller, lack, `--consume ${topic} to read, or instead with --produce ${topic} to write`)
  }
  throw forbidden(caller, lack, `--${right} ${topic}`)
}

/** The effect that opening a topic would have. `owner` is the owner of the new topic. */
export type OpeningEffect = { does: 'create'; owner?: TopicOwner | null | undefined } | { does: 'change' }

export function requireEffectRight(caller: Caller, topic: string, effect: OpeningEffect): void {
  if (caller.kind !== 'token') return
  if (effect.does === 'change') requireTopicRight(caller, 'admin', topic, ', which a change of its settings needs')
  else if (!mayOpenForAsking(caller.rights, topic, effect.owner))
    requireTopicRight(caller, 'produce', topic, ', which creating it needs', effect.owner)
}

export function requireGroupRight(caller: Caller, group: string): void {
  if (caller.kind !== 'token' || matches(caller.rights.group, group)) return
  checkName('group', group)
  throw forbidden(caller, `lacks the right to use group ${group}`, `--group ${group}`)
}

export function requireAnyGroup(caller: Caller): void {
  if (caller.kind === 'token' && caller.rights.group.length === 0)
    throw forbidden(caller, 'lacks the right to use any group', '--group GROUP')
}

export function requireClusterRight(caller: Caller, right: ClusterRight): void {
  if (caller.kind !== 'token' || hasClusterRight(caller.rights, right)) return
  if (right !== 'backup') throw forbidden(caller, `lacks the right '${right}'`, `--${right}`)
  const lack = "lacks the rights of a backup, 'operate' and 'consume' on all topics"
  throw forbidden(caller, lack, "--operate --consume '*'")
}

function forbidden({ name }: TokenCaller, lack: string, flags: string): WalrusError {
  const who = name === ANONYMOUS ? 'a client without a token' : `token ${name}`
  return new WalrusError('FORBIDDEN', `${who} ${lack}; grant it with: walrus token grant ${name} ${flags}`)
}

/** The rights to send to the entity types in `ask` and `askOnly`, and to run those in `entities`. */
export function entityRights(
  kinds: Pick<Rights, 'askOnly'> & { ask?: readonly string[]; entities?: readonly string[] },
): Rights {
  const { ask = [], askOnly, entities = [] } = kinds
  for (const kind of [...ask, ...entities]) checkName('topic', kind)
  return mergeRights(NO_RIGHTS, {
    ...NO_RIGHTS,
    askOnly,
    produce: ask.map((kind) => `${kind}.inbox`),
    consume: ask.map((kind) => `${kind}.answers`),
    // Running entities needs `admin`, because shards trim their topics.
    admin: entities.flatMap((kind) => Object.values(ENTITY_SUFFIXES).map((suffix) => kind + suffix)),
    group: entities.length > 0 ? [ENTITIES_GROUP] : [],
  })
}

/** The union of both sets of rights, without duplicate patterns. */
export function mergeRights(one: Rights, other: Rights): Rights {
  const merged = { ...NO_RIGHTS, monitor: one.monitor || other.monitor, operate: one.operate || other.operate }
  for (const right of PATTERN_RIGHTS) merged[right] = [...new Set([...one[right], ...other[right]])]
  const askOnly = [...new Set([...(one.askOnly ?? []), ...(other.askOnly ?? [])])]
  return askOnly.length === 0 ? merged : { ...merged, askOnly }
}

/** Limits on the patterns of one name, in total. Every node keeps the patterns in memory, and matches each call against them. */
export const PATTERNS_MAX = 256
export const PATTERN_BYTES_MAX = 8 * 1024

/** Throws `INVALID_ARGUMENT` unless each pattern is a name, a prefix followed by `*`, or `*`, and the patterns are within the limits. */
export function checkRights(rights: Rights): void {
  const { askOnly = [] } = rights
  const all = [...PATTERN_RIGHTS.flatMap((right) => rights[right]), ...askOnly]
  if (all.length > PATTERNS_MAX || all.join('').length > PATTERN_BYTES_MAX) {
    const message = `a token may have ${PATTERNS_MAX} names and patterns with ${PATTERN_BYTES_MAX} characters in all; use patterns such as 'orders*'`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'rights' })
  }
  for (const type of askOnly) checkName('topic', type)
  for (const right of PATTERN_RIGHTS) {
    for (const pattern of rights[right]) {
      if (right !== 'group' && isOwnTopic(pattern)) {
        const message = `${pattern} is the cluster's own topic, and no right covers it; grant --group to let a token commit`
        throw new WalrusError('INVALID_ARGUMENT', message, { field: right })
      }
      if (isPattern(pattern)) continue
      const message = `--${right} ${shown(pattern)} can match no name; give a name, or its beginning followed by *, such as 'orders*'`
      throw new WalrusError('INVALID_ARGUMENT', message, { field: right })
    }
  }
}

function isPattern(pattern: string): boolean {
  try {
    checkName('topic', pattern.replace(/\*$/, '_'))
    return true
  } catch (error) {
    if (isWalrusError(error)) return false
    throw error
  }
}
