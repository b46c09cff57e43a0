import { describeOwner, refusesAppends, type TopicConfig, WalrusError } from '@walrus-log/core'
import { deletedTopicError } from '../common/errors.js'
import type { SharedPartition } from '../common/shared-partition.js'

/** Throws `INVALID_ARGUMENT` for the topic of a journal or of entities, whose state any other record would ruin. */
export function requireNotOwned({ name, owner }: Pick<TopicConfig, 'name' | 'owner'>): void {
  if (!refusesAppends(owner)) return
  const message = `${describeOwner(name, owner!)}, and an append could destroy state; send the actor a message, or use another topic`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'topic' })
}

/** Like `requireNotOwned`, for an owner that has taken the topic since it was opened. `first` is the topic's first partition. */
export function requireNotTaken(name: string, first: SharedPartition): void {
  const owner = first.stateOwner
  // The word may belong to another topic by now.
  if (owner !== undefined && first.isDeleted) throw deletedTopicError(name)
  requireNotOwned({ name, owner })
}
