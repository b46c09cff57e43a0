import { type Context, ErrorCode } from '../wire/index.js'
import type { GroupCoordinator } from './coordinator.js'
import type { Step } from './durable-group.js'
import type { Client } from './group.js'

/** Kafka tools expect the leading slash that Java prints before an address. */
export const clientOf = ({ clientId, clientHost }: Context): Client => ({ clientId, clientHost: `/${clientHost}` })

/** Runs the step if the client is authorized to join the group. `refused` builds the response for an error code. */
export async function asMember<T>(
  coordinator: GroupCoordinator,
  groupId: string,
  context: Context,
  refused: (errorCode: number) => T,
  step: Step<T>,
): Promise<T> {
  if (!context.may('read', 'group', groupId)) return refused(ErrorCode.GROUP_AUTHORIZATION_FAILED)
  if (groupId === '') return refused(ErrorCode.INVALID_GROUP_ID)
  const outcome = await coordinator.run(groupId, step)
  return 'error' in outcome ? refused(outcome.error) : outcome.value
}
