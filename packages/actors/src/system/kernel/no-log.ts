import { WalrusError } from '@walrus-log/core'
import type { ContextParts } from './context-types.js'

type Walrus = ContextParts['walrus']

const refuse = async (): Promise<never> => {
  throw noLog()
}
const throwIt = (): never => {
  throw noLog()
}
const doNothing = (): void => {}

const members: { [Name in keyof Walrus]: unknown } = {
  get directory() {
    return throwIt()
  },
  isReadOnly: false,
  topic: refuse,
  queue: refuse,
  transaction: refuse,
  topics: refuse,
  deleteTopic: refuse,
  stored: refuse,
  backup: refuse,
  scan: refuse,
  stats: throwIt,
  publishedStats: refuse,
  clusterState: refuse,
  handle: throwIt,
  actors: refuse,
  spawn: refuse,
  find: refuse,
  watch: refuse,
  stop: refuse,
  kill: refuse,
  entities: refuse,
  storedEntities: refuse,
  subscribe: refuse,
  inspect: refuse,
  ref: throwIt,
  unref: throwIt,
  close: refuse,
  [Symbol.asyncDispose]: refuse,
  leave: doNothing,
  settle: doNothing,
}

/** `context.walrus` in a system without a log. Actors that destructure it but never use it still work. */
export const NO_LOG = Object.freeze(members) as Walrus

function noLog(): WalrusError {
  return new WalrusError(
    'INVALID_ARGUMENT',
    'this actor system has no log; open one, and spawn the actor with walrus.spawn (in tests, pass a TestLog to the TestSystem)',
    { field: 'walrus' },
  )
}
