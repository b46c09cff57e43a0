// The table of operations, by the names under which the page and the commands call them.

import type { ActorNode, Walrus } from '@walrus-log/actors'
import { shown, WalrusError } from '@walrus-log/core'
import { CONSUMER_OPERATIONS } from './consumers.js'
import { ENTITY_OPERATIONS } from './entities.js'
import { GROUP_OPERATIONS } from './groups.js'
import { LETTER_OPERATIONS } from './letters.js'
import { type Context, type Operation, operation, optionalText } from './operation.js'
import { QUEUE_OPERATIONS } from './queues.js'
import { RECORD_OPERATIONS } from './records.js'
import { SCHEDULED_OPERATIONS } from './scheduled.js'
import { SENDING_OPERATIONS } from './sending.js'
import { Survey } from './survey.js'
import { TOPIC_OPERATIONS } from './topics.js'

const ACTORS_MAX = 500
const CHILDREN_MAX = 20

export const OPERATIONS = {
  ...TOPIC_OPERATIONS,
  ...RECORD_OPERATIONS,
  ...SCHEDULED_OPERATIONS,
  ...GROUP_OPERATIONS,
  ...QUEUE_OPERATIONS,
  ...LETTER_OPERATIONS,
  ...SENDING_OPERATIONS,
  ...ENTITY_OPERATIONS,
  ...CONSUMER_OPERATIONS,
  ping: operation({}, {}, async () => null),
  overview: operation({ prefersWriter: true }, { changed: optionalText }, async ({ walrus }, { changed }) => ({
    ...(await Survey.of(walrus).overview(changed)),
    /** A log that is open read-only cannot see the members of its groups. */
    knowsMembers: !walrus.isReadOnly,
    /** The process that writes a log whose files are read. Whether it is blocked is not known. */
    writerPid: walrus.isReadOnly ? (await walrus.publishedStats())?.pid : undefined,
    /** `walrus console` sets this if the application has not answered, so that only the files were read. */
    silentPid: undefined as number | undefined,
  })),
  process: operation({ prefersWriter: true }, {}, async ({ walrus, signal }) => {
    const published = await walrus.publishedStats()
    if (walrus.isReadOnly) return { published }
    const { actors, threads, subscriptions, log } = await walrus.inspect({ signal })
    const listed = [...flatActors(actors)]
    const own = { pid: process.pid, node: process.version, threads, subscriptions, writers: log?.writers ?? [] }
    return { published, own: { ...own, actors: listed.slice(0, ACTORS_MAX), actorCount: listed.length } }
  }),
  cluster: operation({}, {}, async ({ walrus, signal }) => (await walrus.clusterState({ signal })) ?? null),
}

export type OperationName = keyof typeof OPERATIONS
export type InputOf<Name extends OperationName> = Parameters<(typeof OPERATIONS)[Name]['run']>[1]
export type OutputOf<Name extends OperationName> = Awaited<ReturnType<(typeof OPERATIONS)[Name]['run']>>

/** The arguments of an operation other than its input. */
export interface OperationCall {
  signal: AbortSignal
  progress: Context['progress']
}

/** Runs an operation, in this process or another. */
export type Perform = (name: OperationName, input: unknown, call: OperationCall) => Promise<unknown>

export function operationOf(name: string): Operation {
  if (Object.hasOwn(OPERATIONS, name)) return OPERATIONS[name as OperationName] as Operation
  const message = `this console has no operation ${shown(name)}; use the same version of walrus for the application and the command`
  throw new WalrusError('UNKNOWN_MESSAGE', message)
}

export const performOn =
  (walrus: Walrus, decode?: Context['decode']): Perform =>
  (name, input, call) =>
    operationOf(name).run({ ...call, walrus, decode }, input)

type ListedActor = Pick<
  ActorNode,
  'path' | 'name' | 'thread' | 'state' | 'mailbox' | 'handled' | 'restarts' | 'busyMs'
> & {
  depth: number
}

/** Flattens the tree, parents first. Keeps only the children with the fullest mailboxes, since a shard can have thousands of entities. */
function* flatActors(actors: readonly ActorNode[], depth = 0): Generator<ListedActor> {
  for (const { path, name, thread, state, mailbox, handled, restarts, busyMs, children } of actors) {
    yield { path, name, thread, state, mailbox, handled, restarts, busyMs, depth }
    yield* flatActors(children.toSorted((one, other) => other.mailbox - one.mailbox).slice(0, CHILDREN_MAX), depth + 1)
  }
}
