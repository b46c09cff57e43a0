import { describeOwner, refusesAppends, type TopicConfig, WalrusError } from '@walrus-log/core'

/** Throws `INVALID_ARGUMENT` for the topic of a journal or of entities, whose state any other record would ruin. */
export function requireNotOwned({ name, owner }: TopicConfig): void {
  if (!refusesAppends(owner)) return
  const message = `${describeOwner(name, owner!)}, and an append could destroy state; send the actor a message, or use another topic`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'topic' })
}
