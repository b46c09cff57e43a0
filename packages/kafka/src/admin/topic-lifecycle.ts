import { checkNewTopicName, PARTITIONS_MAX, REPLICAS_MAX, type TopicRequest } from '@walrus-log/core'
import { type Context, ErrorCode, type Item, type Request, type Response, ZERO_UUID } from '../wire/index.js'
import { describeTopic } from './describe-configs.js'
import { AdminRefusal, attempt, distinct, requireRight } from './outcome.js'
import { invalidSetting, parseSetting, quoted } from './settings-table.js'
import { requestFor } from './topic-settings.js'
import { type TopicAdmin, unknownId } from './topics.js'

type NewTopic = Item<Request<'CreateTopics'>['topics']>

/** Limit on partitions created by one request, as in Kafka. */
export const NEW_PARTITIONS_MAX = 10_000
/** The value that a client sends to request the default number of partitions or replicas. */
const DEFAULT = -1

/** Returns a function that counts a request's new partitions, and throws when they exceed the limit. */
function partitionBudget(): (count: number) => void {
  let left = NEW_PARTITIONS_MAX
  return (count) => {
    if (count > left) {
      const message = `one request creates at most ${NEW_PARTITIONS_MAX} partitions; send several`
      throw new AdminRefusal(ErrorCode.POLICY_VIOLATION, message)
    }
    left -= count
  }
}

export async function createTopics(
  topics: TopicAdmin,
  { topics: wanted, validateOnly }: Request<'CreateTopics'>,
  context: Context,
): Promise<Response<'CreateTopics'>> {
  const spend = partitionBudget()
  // A client takes "it exists" as the end of its change, so that answer must not come from stale metadata.
  const refreshed = topics.backend.refresh()
  await Promise.allSettled([refreshed])
  const names = validateOnly ? topics.backend.topics().map(({ config }) => config.name) : []
  const namesInLowerCase = new Map(names.map((name) => [name.toLowerCase(), name]))
  const create = async (topic: NewTopic): Promise<Item<Response<'CreateTopics'>['topics']>> => {
    const { name } = topic
    requireRight(context, 'create', name)
    await refreshed
    topics.requireFree(name)
    const request = newTopicRequest(topics, topic)
    const preview = topics.preview(name, request)
    spend(preview.partitions)
    // Without `validateOnly`, the backend runs these checks when it creates the topic.
    if (validateOnly) {
      checkNewTopicName(name, [namesInLowerCase.get(name.toLowerCase()) ?? name])
      topics.backend.checkRequest(request)
    }
    const created = validateOnly ? undefined : await topics.create(name, request)
    const config = created?.config ?? preview
    return {
      topicId: created?.id.toString('base64url') ?? ZERO_UUID,
      numPartitions: config.partitions,
      replicationFactor: topics.settingsContextOf(config).replicas,
      configs: describeTopic(topics, config),
    }
  }
  const results = await topics.answerAll(
    distinct(wanted, ({ name }) => name),
    async ([topic, requireOnce]) => {
      const outcome = await attempt(() => {
        requireOnce()
        return create(topic)
      })
      return { name: topic.name, configs: [], ...outcome }
    },
  )
  return { topics: results }
}

function newTopicRequest(topics: TopicAdmin, topic: NewTopic): TopicRequest {
  const request = shapeOf(topics, topic)
  const settings = new Map<string, string>()
  for (const { name, value } of topic.configs) {
    if (name === 'walrus.codec') request.codec = chosen(name, value, ['bytes', 'utf8', 'json', 'msgpack'])
    else if (name === 'walrus.durability') request.durability = chosen(name, value, ['os', 'disk', 'store'])
    else settings.set(name, parseSetting(name, value))
  }
  return { ...request, ...requestFor(settings, topics.preview(topic.name, request), topics.settingsContextOf(request)) }
}

function chosen<const Choice extends string>(name: string, value: string | null, choices: readonly Choice[]): Choice {
  const choice = choices.find((one) => one === value)
  if (choice === undefined) throw invalidSetting(`${name} cannot be ${quoted(value)}; use one of ${choices.join(', ')}`)
  return choice
}

function shapeOf(topics: TopicAdmin, { numPartitions, replicationFactor, assignments }: NewTopic): TopicRequest {
  const { backend } = topics
  const nodes = backend.nodeCount()
  let partitions = numPartitions === DEFAULT ? backend.defaultPartitions : numPartitions
  let replicas = replicationFactor
  if (assignments.length > 0) {
    if (numPartitions !== DEFAULT || replicationFactor !== DEFAULT) {
      const message = 'with an assignment, the number of partitions and the replication factor must be -1'
      throw new AdminRefusal(ErrorCode.INVALID_REQUEST, message)
    }
    const indexes = assignments.map(({ partitionIndex }) => partitionIndex).sort((one, other) => one - other)
    if (indexes.some((index, position) => index !== position))
      throw new AdminRefusal(ErrorCode.INVALID_REPLICA_ASSIGNMENT, 'number the partitions from 0, without gaps')
    requireAllNodes(topics, assignments)
    partitions = assignments.length
    replicas = nodes
  }
  if (partitions < 1 || partitions > PARTITIONS_MAX) {
    const message = `a topic cannot have ${partitions} partitions; use 1 to ${PARTITIONS_MAX}`
    throw new AdminRefusal(ErrorCode.INVALID_PARTITIONS, message)
  }
  // Tools send the default replication factor explicitly. Leave it unset, so that the topic gains replicas when nodes are added.
  if (replicas === DEFAULT || replicas === topics.settingsContextOf({}).replicas) return { partitions }
  const replicasMax = Math.min(nodes, REPLICAS_MAX)
  if (replicas < 1 || replicas > replicasMax) {
    const message = `the replication factor cannot be ${replicas} with ${nodes} ${nodes === 1 ? 'broker' : 'brokers'}; use at most ${replicasMax}, or -1 for the default`
    throw new AdminRefusal(ErrorCode.INVALID_REPLICATION_FACTOR, message)
  }
  return { partitions, copies: replicas }
}

/** The cluster places and moves replicas automatically, so it can honor only an assignment that lists every node. */
function requireAllNodes({ backend }: TopicAdmin, assignments: readonly { brokerIds: readonly number[] }[]): void {
  const brokers = backend.brokers()
  const namesAll = ({ brokerIds }: (typeof assignments)[number]): boolean =>
    brokerIds.length === brokers.length && brokers.every(({ id }) => brokerIds.includes(id))
  if (brokers.length === backend.nodeCount() && assignments.every(namesAll)) return
  const message = 'replicas are placed automatically; omit the assignment, or name every broker for each partition'
  throw new AdminRefusal(ErrorCode.INVALID_REPLICA_ASSIGNMENT, message)
}

export async function createPartitions(
  topics: TopicAdmin,
  { topics: wanted, validateOnly }: Request<'CreatePartitions'>,
  context: Context,
): Promise<Response<'CreatePartitions'>> {
  const spend = partitionBudget()
  const grow = ({ name, count, assignments }: Item<typeof wanted>): Promise<undefined> => {
    requireRight(context, 'alter', name)
    return topics.alter(name, { validateOnly, isRepeatable: false }, (config) => {
      if (count <= config.partitions || count > PARTITIONS_MAX) {
        const message = `topic ${quoted(name)} has ${config.partitions} partitions; ask for more, up to ${PARTITIONS_MAX}`
        throw new AdminRefusal(ErrorCode.INVALID_PARTITIONS, message)
      }
      // Avoid INVALID_PARTITIONS here, because frameworks interpret it as "the topic already has enough partitions".
      if (config.owner === 'queue') {
        const message = `topic ${quoted(name)} is a queue, which has one partition; start more workers instead`
        throw new AdminRefusal(ErrorCode.POLICY_VIOLATION, message)
      }
      if (config.cleanup === 'compact' || config.owner) {
        const reason = config.owner ? 'belongs to a journal or to entities' : 'is compacted'
        const message = `topic ${quoted(name)} ${reason}, so its keys must stay in their partitions; use a new topic with more partitions`
        throw new AdminRefusal(ErrorCode.POLICY_VIOLATION, message)
      }
      const added = count - config.partitions
      // KafkaJS sends an empty list instead of null.
      if (assignments !== null && assignments.length > 0) {
        const { replicas } = topics.settingsContextOf(config)
        if (assignments.length !== added || assignments[0].brokerIds.length !== replicas) {
          const message = `assign ${replicas} replicas to each of the ${added} new partitions, or omit the assignment`
          throw new AdminRefusal(ErrorCode.INVALID_REPLICA_ASSIGNMENT, message)
        }
        requireAllNodes(topics, assignments)
      }
      spend(added)
      return { partitions: count }
    })
  }
  const results = await topics.answerAll(
    distinct(wanted, ({ name }) => name),
    async ([topic, requireOnce]) => {
      const outcome = await attempt(() => {
        requireOnce()
        return grow(topic)
      })
      return { name: topic.name, ...outcome }
    },
  )
  return { results }
}

export async function deleteTopics(
  topics: TopicAdmin,
  request: Request<'DeleteTopics'>,
  context: Context,
): Promise<Response<'DeleteTopics'>> {
  const wanted = [...request.topics, ...request.topicNames.map((name) => ({ name, topicId: ZERO_UUID }))]
  // A client takes an unknown id as a completed deletion, so ids must not be looked up in stale metadata.
  const refreshed = wanted.some(({ name }) => name === null) ? topics.backend.refresh() : undefined
  await Promise.allSettled([refreshed])
  const remove = async ({ name, topicId }: Item<typeof wanted>): Promise<{ name: string; topicId: string }> => {
    if ((name === null) === (topicId === ZERO_UUID))
      throw new AdminRefusal(ErrorCode.INVALID_REQUEST, 'give either the name or the id of a topic')
    await refreshed
    const id = name === null ? Buffer.from(topicId, 'base64url') : undefined
    const found = name ?? topics.backend.topicById(id!)?.config.name
    if (found === undefined) throw unknownId()
    if (name === null && !context.may('describe', 'topic', found))
      throw new AdminRefusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED, `${context.principal} has no right to this topic`)
    requireRight(context, 'delete', found)
    const deleted = await topics.delete(found, id)
    return { name: found, topicId: deleted.id.toString('base64url') }
  }
  const results = await topics.answerAll(
    distinct(wanted, ({ name, topicId }) => `${topicId} ${name}`),
    async ([topic, requireOnce]) => {
      const outcome = await attempt(() => {
        requireOnce()
        return remove(topic)
      })
      return { ...topic, ...outcome }
    },
  )
  return { responses: results }
}
