import { expect, test } from 'vitest'
import { GROUP_BYTES_MAX } from '#kafka/groups/limits.js'
import { type ClientRequest, type ClientResponse, ErrorCode } from '#kafka/wire/index.js'
import { BROKER, GROUP, GroupWorld, type SendOptions, subscription } from './world.js'

type Joined = ClientResponse<'JoinGroup'>

const offer = (...names: string[]) => ({ protocols: names.map((name) => ({ name, metadata: subscription(['a']) })) })
const senderOf = ({ memberId, generationId }: Joined, instanceId: string | null = null) =>
  ({ memberId, instanceId, generation: generationId }) as const

class Story extends GroupWorld {
  /** Defaults to version 3, which needs no extra round trip for the member id. */
  join(request: ClientRequest<'JoinGroup'> = {}, options: SendOptions = {}): Promise<Joined> {
    const usual = { groupId: GROUP, sessionTimeoutMs: 30_000, rebalanceTimeoutMs: 10_000, protocolType: 'consumer' }
    const body = { ...usual, groupInstanceId: null, ...offer('range'), ...request }
    return this.send('JoinGroup', body, { version: body.groupInstanceId === null ? 3 : 9, ...options })
  }

  joined(request?: ClientRequest<'JoinGroup'>, options?: SendOptions): Promise<Joined> {
    return this.time.run(this.join(request, options))
  }

  /** The leader uses each member's id as that member's assignment. */
  sync({ memberId, generationId, members }: Joined): Promise<ClientResponse<'SyncGroup'>> {
    const assignments = members.map((member) => ({ ...member, assignment: Buffer.from(member.memberId) }))
    return this.send('SyncGroup', { groupId: GROUP, memberId, generationId, assignments }, { version: 2 })
  }

  async heartbeat({ memberId, generationId }: Joined, groupInstanceId: string | null = null): Promise<number> {
    return (await this.ask('Heartbeat', { groupId: GROUP, memberId, generationId, groupInstanceId })).errorCode
  }

  /** Forms a stable group of two members in its second generation. */
  async pair(second: ClientRequest<'JoinGroup'> = {}): Promise<[Joined, Joined]> {
    const { memberId } = await this.joined()
    const pair = await this.time.run(Promise.all([this.join(second), this.join({ memberId })]))
    await this.time.run(Promise.all(pair.map((member) => this.sync(member))))
    return [pair[1], pair[0]]
  }
}

test('FindCoordinator names the coordinator of groups and of transactions', async () => {
  const story = new Story()
  const found = await story.ask('FindCoordinator', { key: GROUP }, { version: 0 })
  expect(found).toMatchObject({ errorCode: 0, nodeId: BROKER.id, port: BROKER.port })
  const { coordinators } = await story.ask('FindCoordinator', { keyType: 1, coordinatorKeys: ['x'] })
  expect(coordinators).toMatchObject([{ key: 'x', errorCode: 0, nodeId: BROKER.id }])
  const other = await story.ask('FindCoordinator', { keyType: 2, coordinatorKeys: ['x'] })
  expect(other.coordinators).toMatchObject([{ errorCode: ErrorCode.INVALID_REQUEST }])
})

test('the first member joins without delay, and a member id that is issued but never used expires', async () => {
  const story = new Story()
  const { errorCode, memberId } = await story.joined({}, { version: 9 })
  expect([errorCode, story.saves]).toEqual([ErrorCode.MEMBER_ID_REQUIRED, 0])
  const unused = await story.joined({}, { version: 9 })
  expect(await story.joined({ memberId }, { version: 9 })).toMatchObject({ generationId: 1, leader: memberId })
  expect(story.time.nowMs()).toBeLessThan(100)
  await story.time.pass(31_000)
  expect((await story.joined({ memberId: unused.memberId })).errorCode).toBe(ErrorCode.UNKNOWN_MEMBER_ID)
  expect(story.timers).toBe(0)
})

test('members choose a protocol by voting among those that they all support', async () => {
  const story = new Story()
  const { memberId } = await story.joined(offer('x', 'y', 'z'))
  for (const request of [offer('w'), offer(), { ...offer('x'), protocolType: 'connect' }]) {
    expect((await story.joined(request)).errorCode).toBe(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
  }
  const joins = [offer('z', 'y'), offer('x', 'z', 'y'), { ...offer('x', 'y', 'z'), memberId }]
  const answers = await story.time.run(Promise.all(joins.map((request) => story.join(request))))
  expect(answers.map(({ protocolName, members }) => `${protocolName} ${members.length}`)).toEqual(['z 0', 'z 0', 'z 3'])
})

test('commits are accepted during PreparingRebalance, but refused during CompletingRebalance or if their generation is outdated', async () => {
  const story = new Story()
  const commit = (member: Joined): Promise<number> => story.time.run(story.commit(senderOf(member)))
  const first = await story.joined()
  expect(await commit(first)).toBe(ErrorCode.REBALANCE_IN_PROGRESS)
  await story.time.run(story.sync(first))
  void story.join()
  expect([await story.heartbeat(first), await commit(first)]).toEqual([ErrorCode.REBALANCE_IN_PROGRESS, 0])
  await story.time.run(story.sync(await story.joined({ memberId: first.memberId })))
  expect(await commit(first)).toBe(ErrorCode.ILLEGAL_GENERATION)
  expect(await commit({ ...first, memberId: '', generationId: -1 })).toBe(ErrorCode.UNKNOWN_MEMBER_ID)
})

test('a follower that repeats its join gets the same response, but new metadata triggers a rebalance', async () => {
  const story = new Story()
  const [leader, follower] = await story.pair()
  expect(await story.joined({ memberId: follower.memberId })).toEqual(follower)
  expect(await story.heartbeat(leader)).toBe(0)
  void story.join({ memberId: follower.memberId, protocols: [{ name: 'range', metadata: subscription(['b']) }] })
  expect(await story.heartbeat(leader)).toBe(ErrorCode.REBALANCE_IN_PROGRESS)
})

test('a member that does not rejoin in time is removed, and so is a leader that does not sync', async () => {
  const story = new Story()
  const [leader, follower] = await story.pair()
  const startMs = story.time.nowMs()
  const [third, next] = await story.time.run(Promise.all([story.join(), story.join({ memberId: follower.memberId })]))
  expect(story.time.nowMs() - startMs).toBeLessThan(10_100)
  expect([next.members.length, await story.heartbeat(leader)]).toEqual([2, ErrorCode.UNKNOWN_MEMBER_ID])
  expect((await story.time.run(story.sync(third), 10_100)).errorCode).toBe(ErrorCode.REBALANCE_IN_PROGRESS)
  expect(await story.heartbeat(next)).toBe(ErrorCode.UNKNOWN_MEMBER_ID)
})

test('a pause of the coordinator expires no member, and a silent one expires afterwards', async () => {
  const story = new Story()
  const [leader, follower] = await story.pair()
  story.time.moveTo(story.time.nowMs() + 120_000)
  await story.time.pass(100)
  expect([await story.heartbeat(leader), await story.heartbeat(follower)]).toEqual([0, 0])
  await story.time.pass(20_000)
  expect(await story.heartbeat(leader)).toBe(0)
  await story.time.pass(11_000)
  expect(await story.heartbeat(follower)).toBe(ErrorCode.UNKNOWN_MEMBER_ID)
})

test('a static member restarts without a rebalance, and its previous instance stays fenced even after a failover', async () => {
  const story = new Story()
  const [leader, before] = await story.pair({ groupInstanceId: 'one' })
  const after = await story.joined({ groupInstanceId: 'one' })
  story.replaceCoordinator().coordinator.close()
  expect(Buffer.from((await story.time.run(story.sync(after))).assignment).toString()).toBe(before.memberId)
  expect([after.generationId, await story.heartbeat(leader)]).toEqual([before.generationId, 0])
  expect(await story.time.run(story.commit(senderOf(before, 'one')))).toBe(ErrorCode.FENCED_INSTANCE_ID)
  const { members } = await story.ask('LeaveGroup', {
    groupId: GROUP,
    members: [{ groupInstanceId: 'one' }, { groupInstanceId: 'two' }],
  })
  expect(members.map(({ errorCode }) => errorCode)).toEqual([0, ErrorCode.UNKNOWN_MEMBER_ID])
  expect(await story.heartbeat(leader)).toBe(ErrorCode.REBALANCE_IN_PROGRESS)
})

test('a restarted static leader skips assignment unless its subscription has changed', async () => {
  const story = new Story()
  const one = { groupInstanceId: 'one' }
  await story.time.run(story.sync(await story.joined(one)))
  const second = await story.joined(one)
  expect(second).toMatchObject({ generationId: 1, leader: second.memberId, skipAssignment: true })
  expect(await story.joined(one, { version: 5 })).toMatchObject({
    generationId: 1,
    leader: second.memberId,
    members: [],
  })
  const changed = await story.joined({ ...one, protocols: [{ name: 'range', metadata: subscription(['b']) }] })
  expect([changed.generationId, story.claimedTopics()]).toEqual([2, ['b']])
})

test("a pending join fails with NOT_COORDINATOR when the coordinator's term ends", async () => {
  const story = new Story()
  const first = await story.joined()
  const waiting = story.join()
  await story.time.pass(100)
  story.listener.believesInTerm = false
  expect(await story.heartbeat(first)).toBe(ErrorCode.NOT_COORDINATOR)
  expect([(await waiting).errorCode, story.timers]).toEqual([ErrorCode.NOT_COORDINATOR, 0])
})

test('while native consumers read a topic, Kafka members cannot join on it, and stored members whose claim has lapsed are evicted', async () => {
  const story = new Story()
  const [leader] = await story.pair()
  story.replaceCoordinator().coordinator.close()
  story.listings.set(GROUP, { group: GROUP, topics: ['a'], nativeMembers: [{ id: 1, topic: 'a', partitions: [0] }] })
  expect(await story.time.run(story.commit(senderOf(leader)))).toBe(ErrorCode.UNKNOWN_MEMBER_ID)
  expect((await story.joined()).errorCode).toBe(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
  expect((await story.joined({ protocols: [{ name: 'range', metadata: subscription(['b']) }] })).errorCode).toBe(0)
})

test("a member's claim is released automatically if its join could not be stored", async () => {
  const story = new Story()
  const { term } = story.listener
  const { save } = term
  term.save = () => Promise.reject(new Error('the disk is full'))
  expect([(await story.joined()).errorCode, story.claimedTopics()]).toEqual([ErrorCode.NOT_COORDINATOR, ['a']])
  term.save = save
  await story.time.pass(11_000)
  expect([story.claimedTopics(), story.timers]).toEqual([[], 0])
})

test('a member needs permission for its group, and claims only topics that it may read', async () => {
  const story = new Story()
  expect((await story.joined({}, { may: (_, type) => type === 'topic' })).errorCode).toBe(
    ErrorCode.GROUP_AUTHORIZATION_FAILED,
  )
  expect((await story.joined({}, { may: (_, type) => type === 'group' })).errorCode).toBe(0)
  expect(story.claimedTopics()).toEqual([])
})

test('a join that exceeds a limit fails without affecting the group, and a group of maximum size can be stored', async () => {
  const story = new Story()
  const noise = (count: number): Buffer => Buffer.from(Uint8Array.from({ length: count }, () => story.random() * 256))
  const sized = (count: number) => ({ protocolType: 'connect', protocols: [{ name: 'x', metadata: noise(count) }] })
  const large = await story.joined(sized(GROUP_BYTES_MAX - 1000))
  for (const [request, errorCode] of [
    [sized(1000), ErrorCode.GROUP_MAX_SIZE_REACHED],
    [{ sessionTimeoutMs: 1 }, ErrorCode.INVALID_SESSION_TIMEOUT],
    [{ groupId: '' }, ErrorCode.INVALID_GROUP_ID],
    [{ groupId: 'é'.repeat(513) }, ErrorCode.INVALID_GROUP_ID],
  ] as const) {
    expect((await story.joined(request)).errorCode).toBe(errorCode)
  }
  story.replaceCoordinator().coordinator.close()
  expect([large.errorCode, await story.heartbeat(large)]).toEqual([0, 0])
})
