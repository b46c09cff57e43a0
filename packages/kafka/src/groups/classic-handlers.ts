import { isName } from '@walrus-log/core'
import { type Context, ErrorCode, type Handlers, type Request } from '../wire/index.js'
import { ClassicGroup } from './classic-group.js'
import { type ClassicJoin, type JoinAnswer, refusedJoin, refusedSync, type SyncAnswer } from './classic-messages.js'
import { subscribedTopics } from './consumer-metadata.js'
import type { KafkaGroupCoordinator } from './coordinator.js'
import { sumOf } from './group.js'
import { GROUP_BYTES_MAX, MEMBERS_MAX, PROTOCOLS_MAX, SESSION_MS_MAX, SESSION_MS_MIN } from './limits.js'
import { asMember, clientOf } from './membership.js'

const GROUP_KEY = 0
const TRANSACTION_KEY = 1
/** Limit on the length of the client id that prefixes a member id. The whole member id must fit into a protocol string. */
const ID_PREFIX_LENGTH_MAX = 255

export function classicHandlers(coordinator: KafkaGroupCoordinator): Handlers {
  const { backend, clock, store } = coordinator

  function joinOf(request: Request<'JoinGroup'>, context: Context): ClassicJoin {
    const { groupInstanceId: instanceId, memberId, protocolType, protocols, sessionTimeoutMs: sessionMs } = request
    const hex = backend.clock.randomBytes(16).toString('hex')
    const uuid = hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
    const topics = [...subscribedTopics(protocolType, protocols)]
    return {
      ...clientOf(context),
      memberId,
      // As in Kafka, a static member's id begins with its instance id.
      newMemberId: `${(instanceId ?? context.clientId).slice(0, ID_PREFIX_LENGTH_MAX).toWellFormed()}-${uuid}`,
      instanceId,
      sessionMs,
      rebalanceMs: request.rebalanceTimeoutMs < 0 ? sessionMs : request.rebalanceTimeoutMs,
      protocolType,
      protocols,
      topics: topics.filter((topic) => isName(topic) && context.may('read', 'topic', topic)),
      canRejoinWithId: context.version >= 4,
      canSkipAssignment: context.version >= 9,
    }
  }

  return {
    async FindCoordinator({ key, keyType, coordinatorKeys }, context) {
      const keys = context.version >= 4 ? coordinatorKeys : [key]
      const isKnownType = keyType === GROUP_KEY || keyType === TRANSACTION_KEY
      const may = (id: string): boolean => isKnownType && context.may('describe', 'group', id)
      const nodeId = keys.some(may) ? await store.locate().catch(() => undefined) : undefined
      const broker = backend.brokers().find(({ id }) => id === nodeId)
      const coordinators = keys.map((id) => {
        const refused = (errorCode: number, errorMessage: string | null = null) =>
          ({ key: id, nodeId: -1, host: '', port: -1, errorCode, errorMessage }) as const
        if (!isKnownType) return refused(ErrorCode.INVALID_REQUEST, 'Walrus coordinates only groups and transactions.')
        if (!may(id))
          return refused(
            ErrorCode[keyType === GROUP_KEY ? 'GROUP_AUTHORIZATION_FAILED' : 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED'],
          )
        if (broker === undefined) return refused(ErrorCode.COORDINATOR_NOT_AVAILABLE)
        return { ...refused(ErrorCode.NONE), nodeId: broker.id, host: broker.host, port: broker.port }
      })
      return { ...coordinators[0], coordinators }
    },

    async JoinGroup(request, context) {
      const { groupId, memberId, sessionTimeoutMs } = request
      const refused = (errorCode: number): JoinAnswer => refusedJoin(errorCode, memberId)
      const answer = await asMember(coordinator, groupId, context, refused, async (durable, reply) => {
        if (sessionTimeoutMs < SESSION_MS_MIN || sessionTimeoutMs > SESSION_MS_MAX) {
          return reply(refused(ErrorCode.INVALID_SESSION_TIMEOUT))
        }
        const { group } = durable
        const isClassic = group instanceof ClassicGroup
        if (request.protocols.length > PROTOCOLS_MAX || (!isClassic && group?.memberCount)) {
          return reply(refused(ErrorCode.INCONSISTENT_GROUP_PROTOCOL))
        }
        // Check the size here as well, so that an oversized subscription is never parsed.
        if (sumOf(request.protocols, ({ metadata }) => metadata.length) > GROUP_BYTES_MAX) {
          return reply(refused(ErrorCode.GROUP_MAX_SIZE_REACHED))
        }
        if (memberId !== '' && !isClassic) return reply(refused(ErrorCode.UNKNOWN_MEMBER_ID))
        const join = joinOf(request, context)
        const classic = isClassic ? group : new ClassicGroup(group?.generation ?? 0)
        const errorCode = classic.checkJoin(join)
        if (errorCode !== ErrorCode.NONE) return reply(refused(errorCode))
        if (!(await coordinator.hasRoom(durable, classic.growthBy(join)))) {
          return reply(refused(ErrorCode.GROUP_MAX_SIZE_REACHED))
        }
        const refusal = classic.needsId(join) ? ErrorCode.NONE : await durable.claim(join.topics, join.sessionMs)
        if (refusal !== ErrorCode.NONE) return reply(refused(refusal))
        if (!isClassic) durable.replace(classic)
        classic.join(join, clock.nowMs(), reply)
      })
      return { ...answer, protocolName: answer.protocolName ?? (context.version >= 7 ? null : '') }
    },

    SyncGroup: (request, context) =>
      asMember<SyncAnswer>(coordinator, request.groupId, context, refusedSync, ({ group }, reply) => {
        if (!(group instanceof ClassicGroup)) return reply(refusedSync(ErrorCode.UNKNOWN_MEMBER_ID))
        const sync = { ...request, instanceId: request.groupInstanceId, generation: request.generationId }
        group.sync(sync, clock.nowMs(), reply)
      }),

    async Heartbeat({ groupId, memberId, groupInstanceId: instanceId, generationId: generation }, context) {
      const errorCode = await asMember<number>(coordinator, groupId, context, Number, ({ group }, reply) => {
        if (!(group instanceof ClassicGroup)) return reply(ErrorCode.UNKNOWN_MEMBER_ID)
        reply(group.heartbeat({ memberId, instanceId, generation }, clock.nowMs()))
      })
      return { errorCode }
    },

    async LeaveGroup(request, context) {
      if (request.members.length > MEMBERS_MAX) return { errorCode: ErrorCode.INVALID_REQUEST }
      const isBatch = context.version >= 3
      const members = isBatch ? request.members : [{ memberId: request.memberId, groupInstanceId: null }]
      const leavers = members.map(({ memberId, groupInstanceId: instanceId }) => ({ memberId, instanceId }))
      const codes = await asMember<number | number[]>(
        coordinator,
        request.groupId,
        context,
        Number,
        ({ group }, reply) =>
          reply(group?.leave(leavers, clock.nowMs()) ?? leavers.map(() => ErrorCode.UNKNOWN_MEMBER_ID)),
      )
      if (!Array.isArray(codes)) return { errorCode: codes }
      if (!isBatch) return { errorCode: codes[0] }
      return { members: members.map((member, index) => ({ ...member, errorCode: codes[index] })) }
    },
  }
}
