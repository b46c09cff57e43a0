import { WalrusError } from '../../errors.js'
import { NAME_LENGTH_MAX } from '../../limits.js'
import { shown } from '../../shown.js'

const NAME = /^[A-Za-z0-9_][A-Za-z0-9._-]*$/

export function isName(name: unknown): name is string {
  return typeof name === 'string' && NAME.test(name) && name.length <= NAME_LENGTH_MAX && !name.endsWith('.')
}

/** Rejects a topic, namespace or group name that is unsafe as a directory name. Names are never sanitized, since two could then collide. */
export function checkName(kind: 'topic' | 'namespace' | 'group', name: unknown): asserts name is string {
  if (isName(name)) return
  throw new WalrusError(
    'INVALID_ARGUMENT',
    `${kind} name ${shown(name)} cannot be used: use 1 to ${NAME_LENGTH_MAX} of A-Z a-z 0-9 . _ -, beginning with a letter, a digit or _`,
    { field: kind },
  )
}

/** Files that share a directory with the topics of a log or a node, and their temporary names. */
const SIBLING_FILES = ['LOCK', 'watermarks', 'stats.json', 'log.id', 'node.json'].flatMap((name) => [
  name,
  `${name}.tmp`,
])
/** `raft` is the folder of a node's metadata. */
const RESERVED = new Set([...SIBLING_FILES, 'raft'].map((name) => name.toLowerCase()))
export const INTERNAL_TOPICS = ['__cursors', '__walrus_scheduled', '__walrus_staged']

/** Whether the log keeps its own state in this topic. Such topics are hidden from applications. */
export const isInternalTopic = (name: string): boolean => INTERNAL_TOPICS.includes(name)

/** Whether a node uses this exact name for a file. A topic with such a name cannot be stored, but earlier versions registered it anyway. */
export const isNodeFileName = (name: string): boolean => SIBLING_FILES.includes(name)

/**
 * Returns the reason why a new topic cannot have this name, if any, given the existing `topics`. The rule is the same on every file
 * system, and for a single host and a cluster, so that a log can move between them.
 */
export function nameConflict(name: string, topics: Iterable<string>): string | undefined {
  const lower = name.toLowerCase()
  if (RESERVED.has(lower)) return 'it is reserved for a file of the log'
  for (const other of [...INTERNAL_TOPICS, ...topics])
    if (other !== name && other.toLowerCase() === lower)
      return `some file systems do not distinguish it from ${shown(other)}`
  return undefined
}

/** Validates the name of a new topic. Existing topics are exempt. */
export function checkNewTopicName(name: unknown, topics: Iterable<string>): asserts name is string {
  checkName('topic', name)
  const conflict = nameConflict(name, topics)
  if (conflict !== undefined) throw topicNameError(name, conflict)
}

export function topicNameError(name: string, reason: string): WalrusError {
  const message = `topic name ${shown(name)} cannot be used: ${reason}; choose another one`
  return new WalrusError('INVALID_ARGUMENT', message, { field: 'topic' })
}
