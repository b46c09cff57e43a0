// Handles ConsumerGroupHeartbeat, which members use in the consumer protocol to join, report their partitions and leave.

import { isName } from '@walrus-log/core'
import { type Context, ErrorCode, type Handlers, type Request } from '../wire/index.js'
import { ASSIGNORS } from './assignors.js'
import { KafkaConsumerGroup, type TopicLookup } from './consumer-group.js'
import {
  type ConsumerHeartbeat,
  type ConsumerSettings,
  type HeartbeatAnswer,
  JOIN_EPOCH,
  RESTART_EPOCH,
  refusedHeartbeat,
} from './consumer-messages.js'
import type { KafkaGroupCoordinator } from './coordinator.js'
import type { DurableGroup } from './durable-group.js'
import { CONSUMER_SESSION_MS } from './limits.js'
import { asMember, clientOf } from './membership.js'
import { toKeys } from './partitions.js'
import { PatternMatches } from './pattern-matches.js'

type HeartbeatRequest = Request<'ConsumerGroupHeartbeat'>

const MESSAGES: Readonly<Record<number, string>> = {
  [ErrorCode.GROUP_ID_NOT_FOUND]:
    'The group has members of the classic protocol. Stop them all before you switch to group.protocol=consumer.',
  [ErrorCode.INCONSISTENT_GROUP_PROTOCOL]:
    "Walrus's own consumers read this topic in this group, or have redriven dead letters left. Let them finish and stop them, or use another group.",
  [ErrorCode.INVALID_GROUP_ID]: 'The group id is too long, or entities use this group. Use another group.',
  [ErrorCode.GROUP_MAX_SIZE_REACHED]: 'The coordinator cannot hold more groups, members or subscriptions.',
}

const refused = (errorCode: number): HeartbeatAnswer => refusedHeartbeat(errorCode, MESSAGES[errorCode] ?? null)

function malformation(request: HeartbeatRequest, version: number): string | undefined {
  const { memberEpoch, instanceId } = request
  if (request.memberId === '' && (version >= 1 || memberEpoch !== JOIN_EPOCH)) return 'The member id is empty.'
  if (instanceId === '' || request.rackId === '') return 'An instance id or a rack id must not be empty.'
  if (memberEpoch < RESTART_EPOCH) return `${memberEpoch} is not a member epoch.`
  if (memberEpoch === RESTART_EPOCH && instanceId === null) return 'Only a static member can leave temporarily.'
  if (memberEpoch !== JOIN_EPOCH) return undefined
  if (request.rebalanceTimeoutMs < 0) return 'A member must join with a rebalance timeout.'
  if (request.topicPartitions?.length !== 0) return 'A member must join with an empty list of partitions.'
  if (request.subscribedTopicNames === null && request.subscribedTopicRegex === null) {
    return 'A member must join with topic names or a regular expression.'
  }
  return undefined
}

export function consumerHandlers(coordinator: KafkaGroupCoordinator): Handlers {
  const { backend, clock } = coordinator
  const patterns = new PatternMatches()

  const lookUp: TopicLookup = (name) => {
    const topic = backend.topic(name)
    return topic && { name, id: topic.id.toString('base64url'), partitions: topic.config.partitions }
  }

  function heartbeatOf(request: HeartbeatRequest, context: Context): ConsumerHeartbeat {
    const { rackId, rebalanceTimeoutMs, subscribedTopicNames, subscribedTopicRegex, serverAssignor } = request
    return {
      memberId: request.memberId || backend.clock.randomBytes(16).toString('base64url'),
      instanceId: request.instanceId,
      generation: request.memberEpoch,
      settings: {
        ...clientOf(context),
        principal: context.principal,
        ...(rackId !== null && { rackId }),
        ...(rebalanceTimeoutMs >= 0 && { rebalanceMs: rebalanceTimeoutMs }),
        ...(subscribedTopicNames !== null && { names: [...new Set(subscribedTopicNames)].sort() }),
        ...(subscribedTopicRegex !== null && { pattern: subscribedTopicRegex }),
        ...(serverAssignor !== null && { assignor: serverAssignor }),
      },
      owned: request.topicPartitions === null ? undefined : toKeys(request.topicPartitions),
    }
  }

  /** Resolves a member's subscription. This runs on every heartbeat, so no timer is needed to notice changed topics or permissions. */
  function topicsOf({ names, pattern }: ConsumerSettings, context: Context): string[] | HeartbeatAnswer {
    const mayRead = (name: string): boolean => context.may('read', 'topic', name)
    if (!names.every(mayRead)) return refused(ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    const named = names.filter((name) => isName(name))
    if (pattern === '') return named
    const matched = patterns.matching(
      pattern,
      backend.topics().map(({ config }) => config.name),
    )
    if (typeof matched !== 'string') return [...new Set([...named, ...matched.filter(mayRead)])]
    return refusedHeartbeat(ErrorCode.INVALID_REGULAR_EXPRESSION, `The regular expression is refused: ${matched}.`)
  }

  async function answer(durable: DurableGroup, request: HeartbeatRequest, context: Context): Promise<HeartbeatAnswer> {
    const problem = malformation(request, context.version)
    if (problem !== undefined) return refusedHeartbeat(ErrorCode.INVALID_REQUEST, problem)
    if (request.serverAssignor !== null && !ASSIGNORS.has(request.serverAssignor)) {
      return refusedHeartbeat(ErrorCode.UNSUPPORTED_ASSIGNOR, `Use one of these: ${[...ASSIGNORS.keys()].join(', ')}.`)
    }
    const heartbeat = heartbeatOf(request, context)
    const present = durable.group
    const group = present instanceof KafkaConsumerGroup ? present : new KafkaConsumerGroup(present?.generation ?? 0)
    const refusal = group.checkHeartbeat(heartbeat)
    if (refusal !== undefined) return refusal
    if (heartbeat.generation < JOIN_EPOCH) return group.heartbeat(heartbeat, [], lookUp, clock.nowMs())
    if (group !== present && present?.memberCount) return refused(ErrorCode.GROUP_ID_NOT_FOUND)
    const topics = topicsOf(group.settingsAfter(heartbeat), context)
    if (!Array.isArray(topics)) return topics
    if (!(await coordinator.hasRoom(durable, group.growthBy(heartbeat))))
      return refused(ErrorCode.GROUP_MAX_SIZE_REACHED)
    const errorCode = await durable.claim(topics, CONSUMER_SESSION_MS)
    if (errorCode !== ErrorCode.NONE) return refused(errorCode)
    if (group !== present) durable.replace(group)
    return group.heartbeat(heartbeat, topics, lookUp, clock.nowMs(), durable.hasFurtherSteps)
  }

  return {
    async ConsumerGroupHeartbeat(request, context) {
      if (request.groupId === '')
        return {
          errorCode: ErrorCode.INVALID_REQUEST,
          errorMessage: 'The group id is empty.',
          memberId: null,
          assignment: null,
        }
      const { assignment, ...rest } = await asMember(
        coordinator,
        request.groupId,
        context,
        refused,
        async (durable, reply) => reply(await answer(durable, request, context)),
      )
      return { ...rest, assignment: assignment && { topicPartitions: assignment } }
    },
  }
}
