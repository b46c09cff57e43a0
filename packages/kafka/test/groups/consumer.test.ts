import { PoolGauges } from '@walrus-log/core'
import { expect, onTestFinished, test, vi } from 'vitest'
import { ASSIGNORS } from '#kafka/groups/assignors.js'
import { assignedPartitions } from '#kafka/groups/consumer-metadata.js'
import { CONSUMER_SESSION_MS, GROUPS_MAX, MEMBERS_MAX } from '#kafka/groups/limits.js'
import { type ClientRequest, type ClientResponse, ErrorCode } from '#kafka/wire/index.js'
import { GROUP, GroupWorld, type SendOptions, subscription } from './world.js'

type Heartbeat = ClientRequest<'ConsumerGroupHeartbeat'>
type Answer = ClientResponse<'ConsumerGroupHeartbeat'>

const UNCHANGED = {
  groupId: GROUP,
  instanceId: null,
  rackId: null,
  subscribedTopicNames: null,
  subscribedTopicRegex: null,
  serverAssignor: null,
  topicPartitions: null,
}
const JOIN = { ...UNCHANGED, rebalanceTimeoutMs: 10_000, subscribedTopicNames: ['a'], topicPartitions: [] }
const CLASSIC_JOIN = {
  groupId: GROUP,
  sessionTimeoutMs: 10_000,
  protocolType: 'consumer',
  protocols: [{ name: 'range', metadata: subscription(['a']) }],
}

/** Summarizes a response as its error code, or else as its epoch and partitions. */
const brief = ({ errorCode, memberEpoch, assignment }: Answer): number | string =>
  errorCode || `${memberEpoch}: ${assignment?.topicPartitions.map(({ partitions }) => partitions).join(' ') ?? 'same'}`

class Story extends GroupWorld {
  readonly topicId = this.setTopic('a', 2)

  async join(memberId: string, request: Heartbeat = {}, options?: SendOptions): Promise<number | string> {
    return brief(await this.ask('ConsumerGroupHeartbeat', { ...JOIN, memberId, ...request }, options))
  }

  async beat(
    memberId: string,
    memberEpoch: number,
    owned?: number[],
    request: Heartbeat = {},
  ): Promise<number | string> {
    const topicPartitions = owned ? [{ topicId: this.topicId, partitions: owned }] : null
    return brief(
      await this.ask('ConsumerGroupHeartbeat', { ...UNCHANGED, memberId, memberEpoch, topicPartitions, ...request }),
    )
  }

  commitAs(memberId: string, generation: number): Promise<number> {
    return this.time.run(this.commit({ memberId, instanceId: null, generation }))
  }

  async list(request: ClientRequest<'ListGroups'> = {}, options?: SendOptions): Promise<string[]> {
    const { groups } = await this.ask('ListGroups', request, options)
    return groups.map(({ groupId, groupType, groupState }) => `${groupId} ${groupType} ${groupState}`).sort()
  }
}

test('a partition moves only after its owner has revoked it, and commits with the old epoch are accepted until then', async () => {
  const story = new Story()
  expect([await story.join('x'), await story.join('y')]).toEqual(['1: 0,1', '2: '])
  expect([await story.beat('x', 1, [0, 1]), await story.beat('x', 1)]).toEqual(['1: 1', '1: same'])
  story.replaceCoordinator().coordinator.close()
  expect([await story.beat('y', 2), await story.commitAs('x', 1)]).toEqual(['2: same', 0])
  expect([await story.beat('x', 1, [1]), await story.beat('y', 2)]).toEqual(['2: 1', '2: 0'])
  expect([await story.commitAs('x', 1), await story.commitAs('x', 2)]).toEqual([ErrorCode.STALE_MEMBER_EPOCH, 0])
})

test('a member that has missed several responses can continue, but a member with the wrong epoch is fenced', async () => {
  const story = new Story()
  await story.join('x')
  story.setTopic('a', 3)
  await story.beat('x', 1, [0, 1])
  story.setTopic('a', 4)
  await story.beat('x', 1, [0, 1])
  expect([await story.beat('x', 1, [0, 1]), await story.commitAs('x', 1)]).toEqual(['3: 0,1,2,3', 0])
  for (const refused of [await story.beat('x', 1, [9]), await story.beat('x', 2), await story.beat('x', 4)]) {
    expect(refused).toBe(ErrorCode.FENCED_MEMBER_EPOCH)
  }
  expect(await story.beat('nobody', 3)).toBe(ErrorCode.UNKNOWN_MEMBER_ID)
})

test('a member that does not revoke in time is removed, even if it keeps sending heartbeats', async () => {
  const story = new Story()
  await story.join('x')
  await story.join('y')
  await story.beat('x', 1, [0, 1])
  await story.time.pass(9000)
  await story.beat('x', 1, [0, 1])
  await story.time.pass(1100)
  expect([await story.beat('y', 2), await story.commitAs('x', 1)]).toEqual(['3: 0,1', ErrorCode.UNKNOWN_MEMBER_ID])
})

test('a static member keeps its partitions across a restart, and only one member can hold an instance id', async () => {
  const story = new Story()
  const one = { instanceId: 'one' }
  await story.join('x', one)
  expect(await story.join('y', one)).toBe(ErrorCode.UNRELEASED_INSTANCE_ID)
  expect([await story.beat('x', -2, [], one), await story.commitAs('x', 1)]).toEqual([
    '-2: same',
    ErrorCode.STALE_MEMBER_EPOCH,
  ])
  expect([await story.join('y', one), await story.beat('x', 1, [], one)]).toEqual([
    '1: 0,1',
    ErrorCode.FENCED_INSTANCE_ID,
  ])
  await story.ask('LeaveGroup', { groupId: GROUP, members: [{ groupInstanceId: 'one' }] })
  expect([story.stored()!.state, story.timers]).toEqual(['Empty', 0])
})

test("a pattern subscription tracks created and deleted topics, subject to the member's permissions", async () => {
  const story = new Story()
  story.setTopic('ab', 3)
  const pattern = { subscribedTopicNames: [], subscribedTopicRegex: 'a.*' }
  const limited: SendOptions = { principal: 'limited', may: (_, __, name) => name !== 'ab' }
  expect([await story.join('x', pattern, limited), story.claimedTopics()]).toEqual(['1: 0,1', ['a']])
  expect(await story.join('z', { subscribedTopicNames: ['ab'] }, limited)).toBe(ErrorCode.TOPIC_AUTHORIZATION_FAILED)
  expect(await story.join('y', pattern)).toBe('2: 0,1,2')
  story.topics.delete('ab')
  story.setTopic('ab', 1)
  expect([await story.beat('y', 2), await story.beat('y', 2, [])]).toEqual(['2: ', '3: 0'])
  const { groups } = await story.ask('ConsumerGroupDescribe', { groupIds: [GROUP] }, limited)
  expect(groups).toMatchObject([{ errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED, members: [] }])
})

test('an invalid heartbeat is rejected and creates no group', async () => {
  const story = new Story()
  for (const [request, errorCode] of [
    [{ groupId: '' }, ErrorCode.INVALID_REQUEST],
    [{ memberId: '' }, ErrorCode.INVALID_REQUEST],
    [{ memberEpoch: -2 }, ErrorCode.INVALID_REQUEST],
    [{ rebalanceTimeoutMs: -1 }, ErrorCode.INVALID_REQUEST],
    [{ subscribedTopicNames: null }, ErrorCode.INVALID_REQUEST],
    [{ serverAssignor: 'other' }, ErrorCode.UNSUPPORTED_ASSIGNOR],
    [{ subscribedTopicRegex: '(' }, ErrorCode.INVALID_REGULAR_EXPRESSION],
  ] as const) {
    expect(await story.join('x', request)).toBe(errorCode)
  }
  expect([await story.list(), story.saves, story.timers]).toEqual([[], 0, 0])
})

test('a group can switch protocols only when empty, and its generation keeps increasing', async () => {
  const story = new Story()
  const joinClassic = (): Promise<ClientResponse<'JoinGroup'>> => story.ask('JoinGroup', CLASSIC_JOIN, { version: 0 })
  await story.join('x')
  expect((await joinClassic()).errorCode).toBe(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
  await story.beat('x', -1)
  const { memberId, generationId } = await joinClassic()
  expect([generationId, await story.join('x')]).toEqual([3, ErrorCode.GROUP_ID_NOT_FOUND])
  await story.ask('LeaveGroup', { groupId: GROUP, memberId }, { version: 0 })
  expect(await story.join('x')).toBe('5: 0,1')
})

test('groups of every kind can be listed, described and deleted', async () => {
  const story = new Story()
  await story.join('x')
  await story.ask('JoinGroup', { ...CLASSIC_JOIN, groupId: 'classic' }, { version: 0 })
  const nativeMembers = [{ id: 1, topic: 'a', partitions: [0, 1] }]
  story.listings.set('native', { group: 'native', topics: ['a'], nativeMembers })
  story.listings.set('cursors', { group: 'cursors', topics: ['a'], nativeMembers: [] })
  story.replaceCoordinator().coordinator.close()
  const all = [
    'classic classic CompletingRebalance',
    'cursors classic Empty',
    'g consumer Stable',
    'native classic Stable',
  ]
  expect(await story.list()).toEqual(all)
  expect(await story.list({ statesFilter: ['STABLE'], typesFilter: ['Classic'] })).toEqual([all[3]])
  expect(await story.list({}, { may: (_, __, name) => name === GROUP })).toEqual([all[2]])

  const { groups } = await story.ask('DescribeGroups', { groups: [GROUP, 'native', 'none'] })
  const shown = groups.map(({ groupState, members }) => [
    groupState,
    ...members.map((one) => [...assignedPartitions(one.memberAssignment)]),
  ])
  expect(shown).toEqual([['Stable', [['a', [0, 1]]]], ['Stable', [['a', [0, 1]]]], ['Dead']])
  const assignment = { topicPartitions: [{ topicId: story.topicId, topicName: 'a', partitions: [0, 1] }] }
  expect((await story.ask('ConsumerGroupDescribe', { groupIds: [GROUP, 'classic'] })).groups).toMatchObject([
    { groupEpoch: 1, assignorName: 'uniform', members: [{ memberId: 'x', assignment, targetAssignment: assignment }] },
    { errorCode: ErrorCode.GROUP_ID_NOT_FOUND },
  ])

  const remove = async (groupsNames: string[], options?: SendOptions): Promise<number[]> =>
    (await story.ask('DeleteGroups', { groupsNames }, options)).results.map(({ errorCode }) => errorCode)
  expect(await remove([GROUP, 'native'])).toEqual([ErrorCode.NON_EMPTY_GROUP, ErrorCode.NON_EMPTY_GROUP])
  for (const only of ['group', 'topic']) {
    expect(await remove(['cursors'], { may: (_, type) => type === only })).toEqual([
      ErrorCode.GROUP_AUTHORIZATION_FAILED,
    ])
  }
  await story.beat('x', -1)
  expect(await remove([GROUP, 'cursors', 'none'])).toEqual([0, 0, ErrorCode.GROUP_ID_NOT_FOUND])
  expect(await story.list()).toEqual([all[0], all[3]])
})

test('concurrent joins are stored in one write, and joins beyond the member limit are refused', async () => {
  const story = new Story()
  const joins = Array.from({ length: MEMBERS_MAX + 1 }, (_, index) =>
    story.send('ConsumerGroupHeartbeat', { ...JOIN, memberId: `m${index}` }),
  )
  const refused = (await story.time.run(Promise.all(joins))).map(({ errorCode }) => errorCode).filter(Boolean)
  expect([refused, story.saves]).toEqual([[ErrorCode.GROUP_MAX_SIZE_REACHED], 1])
})

test("when the limit on groups is reached, a new group evicts an empty group's record", async () => {
  const story = new Story()
  await story.join('x', { groupId: 'live' })
  await story.join('x')
  await story.beat('x', -1)
  for (let index = story.records.size; index < GROUPS_MAX; index++)
    story.records.set(`e${index}`, story.records.get(GROUP)!)
  story.replaceCoordinator().coordinator.close()
  expect(await story.join('x', { groupId: 'new' })).toBe('1: 0,1')
  expect([story.records.size, story.records.has('live'), story.records.has(GROUP)]).toEqual([GROUPS_MAX, true, false])
})

test('the pools count the groups that have members, and name their topics and the largest group', async () => {
  const story = new Story()
  const pools = new PoolGauges(() => {})
  const add = vi.spyOn(pools, 'add')
  story.listener.coordinator.measure(pools)
  await story.join('x', { groupId: 'live' })
  await story.join('x')
  await story.beat('x', -1)
  const [groups, bytes] = pools.usage()
  expect(groups).toEqual({ pool: 'kafka_groups', used: 1, max: GROUPS_MAX })
  expect(bytes.used).toBeGreaterThan(0)
  expect(add.mock.calls.map(([pool]) => pool.users())).toEqual([[["topic 'a'", 1]], [["group 'live'", bytes.used]]])
})

test('concurrent joins need only a few assignor runs, and each partition gets one owner', async () => {
  const story = new Story()
  const topicId = story.setTopic('a', MEMBERS_MAX)
  const assign = vi.spyOn(ASSIGNORS, 'get')
  onTestFinished(() => assign.mockRestore())
  const ids = Array.from({ length: MEMBERS_MAX }, (_, index) => `m${index}`)
  const sendAll = (requestOf: (index: number) => Heartbeat): Promise<Answer[]> =>
    story.time.run(
      Promise.all(
        ids.map((memberId, index) => story.send('ConsumerGroupHeartbeat', { ...requestOf(index), memberId })),
      ),
    )
  let answers = await sendAll(() => JOIN)
  expect(assign.mock.calls.length).toBeLessThan(5)
  const owned: number[][] = ids.map(() => [])
  for (let round = 0; round < 4; round++) {
    for (const [index, { errorCode, assignment }] of answers.entries()) {
      expect(errorCode).toBe(0)
      if (assignment) owned[index] = assignment.topicPartitions.flatMap(({ partitions }) => partitions)
    }
    expect(new Set(owned.flat()).size).toBe(owned.flat().length)
    answers = await sendAll((index) => ({
      ...UNCHANGED,
      memberEpoch: answers[index].memberEpoch,
      topicPartitions: [{ topicId, partitions: owned[index] }],
    }))
  }
  expect(owned.filter(({ length }) => length === 1)).toHaveLength(MEMBERS_MAX)
})

test("a failure to store a member's expiry is reported, and the group is reloaded", async () => {
  const story = new Story()
  await story.join('one')
  const save = vi.spyOn(story.listener.term, 'save').mockRejectedValueOnce(new Error('the disk is full'))
  await story.time.run(story.time.sleep(3 * CONSUMER_SESSION_MS))
  expect(story.errors).toMatchObject([{ cause: { message: 'the disk is full' } }])
  expect([save.mock.calls.length, story.stored()?.memberCount, story.claimedTopics()]).toEqual([2, 0, []])
})

test.each(['DescribeGroups', 'ConsumerGroupDescribe', 'DeleteGroups'] as const)(
  '%s queries the store only once, even if it names many unknown groups',
  async (name) => {
    const story = new Story()
    const calls = (['list', 'load', 'remove'] as const).map((method) => vi.spyOn(story.listener.term, method))
    const ids = Array.from({ length: 1000 }, (_, index) => `unknown${index}`)
    const answer = await story.ask(name, { groups: ids, groupIds: ids, groupsNames: ids })
    expect('results' in answer ? answer.results : answer.groups).toHaveLength(ids.length)
    expect(calls.map(({ mock }) => mock.calls.length)).toEqual([1, 0, 0])
  },
)

test('a commit from a member of an unknown group returns UNKNOWN_MEMBER_ID', async () => {
  const story = new Story()
  const code = await story.time.run(story.commit({ memberId: 'one', instanceId: null, generation: 3 }))
  expect(code).toBe(ErrorCode.UNKNOWN_MEMBER_ID)
})
