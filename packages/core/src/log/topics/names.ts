import { WalrusError } from '../../errors.js'
import { NAME_LENGTH_MAX } from '../../limits.js'
import { shown } from '../../shown.js'

const NAME = /^[A-Za-z0-9_][A-Za-z0-9._-]*$/

export function isName(name: unknown): name is string {
  return typeof name === 'string' && NAME.test(name) && name.length <= NAME_LENGTH_MAX && !name.endsWith('.')
}

/**
 * Refuses a topic's, namespace's or group's name that is not safe as the name of a directory; names are never cleaned, so that
 * two of them cannot become one.
 */
export function checkName(kind: 'topic' | 'namespace' | 'group', name: unknown): asserts name is string {
  if (isName(name)) return
  throw new WalrusError(
    'INVALID_ARGUMENT',
    `${kind} name ${shown(name)} cannot be used: use 1 to ${NAME_LENGTH_MAX} of A-Z a-z 0-9 . _ -, beginning with a letter, a digit or _`,
    { field: kind },
  )
}

/** Files beside the topics of a log or a node. Each is written under a temporary name first. */
const FILES_BESIDE = ['LOCK', 'watermarks', 'stats.json', 'log.id', 'node.json'].flatMap((name) => [
  name,
  `${name}.tmp`,
])
/** Also the folder of a node's metadata. */
const RESERVED = new Set([...FILES_BESIDE, 'raft'].map((name) => name.toLowerCase()))
const INTERNAL_TOPICS = ['__cursors', '__walrus_scheduled']

/** Whether a node has a file of exactly this name, so that no system can store the topic. Earlier versions registered such topics. */
export const isNodeFileName = (name: string): boolean => FILES_BESIDE.includes(name)

/**
 * Why a new topic cannot have this name, if it cannot. The rule is the same for every file system, and for one host and a cluster,
 * so that a log can move between them. `topics` are the existing names.
 */
export function nameConflict(name: string, topics: Iterable<string>): string | undefined {
  const lower = name.toLowerCase()
  if (RESERVED.has(lower)) return 'it is reserved for a file of the log'
  for (const other of [...INTERNAL_TOPICS, ...topics])
    if (other !== name && other.toLowerCase() === lower)
      return `some file systems do not distinguish it from ${shown(other)}`
  return undefined
}

/** The one check for the name of a topic that is about to be created. Existing topics keep their names. */
export function checkNewTopicName(name: unknown, topics: Iterable<string>): asserts name is string {
  checkName('topic', name)
  const conflict = nameConflict(name, topics)
  if (conflict !== undefined) throw topicNameError(name, conflict)
}

export function topicNameError(name: string, reason: string): WalrusError {
  const message = `topic name ${shown(name)} cannot be used: ${reason}; choose another one`
  return new WalrusError('INVALID_ARGUMENT', message, { field: 'topic' })
}
