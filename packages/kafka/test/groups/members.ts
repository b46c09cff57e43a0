// Simulated members for both group protocols. They behave like real clients, and report their assignments to the story.

import { byTopic, isSameSet, type PartitionKey, toKeys } from '#kafka/groups/partitions.js'
import { type ClientRequest, type ClientResponse, ErrorCode, type HandledApiName } from '#kafka/wire/index.js'
import { below } from '../../../core/test/support/random.js'
import { GROUP, type GroupWorld, type Listener, subscription } from './world.js'

export interface Surroundings {
  readonly world: GroupWorld
  /** The probability that a response is lost, or that a member is slow. */
  readonly faultRate: number
  /** All partitions of the matching topics. */
  partitionsOf(pattern: string): PartitionKey[]
  /** Called when the member receives an assignment from the listener `from`. */
  onAssigned(member: Member, keys: ReadonlySet<PartitionKey>, from: Listener): void
  /** Commits every partition that the member owns, possibly after a long delay. */
  commit(member: Member): void
}

const RETRY_MS = 300

export abstract class Member {
  id = ''
  generation = 0
  owned = new Set<PartitionKey>()
  pattern = '.*'
  state: 'running' | 'leaving' | 'ended' = 'running'
  pauseMs = 0
  protected listener: Listener

  constructor(
    protected readonly story: Surroundings,
    readonly instanceId: string | null,
  ) {
    this.listener = story.world.listener
  }

  async run(): Promise<void> {
    while (this.state === 'running') {
      await this.story.world.time.sleep(await this.step())
      const { pauseMs } = this
      this.pauseMs = 0
      if (pauseMs > 0) await this.story.world.time.sleep(pauseMs)
    }
    if (this.state === 'leaving') await this.leave()
    this.state = 'ended'
  }

  /** Resolves to the time until the next step. */
  protected abstract step(): Promise<number>
  protected abstract leave(): Promise<void>

  /** Resolves to undefined if the request must be retried. */
  protected async call<Name extends HandledApiName>(
    name: Name,
    body: ClientRequest<Name>,
    version?: number,
  ): Promise<ClientResponse<Name> | undefined> {
    const { world } = this.story
    await world.time.sleep(below(world.random, 20))
    const answer = world.send(name, body, { to: this.listener, version })
    if (world.random() < this.story.faultRate)
      return world.time.sleep(50 + below(world.random, 3000)).then(() => undefined)
    const response = await answer
    const { errorCode } = response as { errorCode: number }
    if (errorCode !== ErrorCode.NOT_COORDINATOR) return this.state === 'ended' ? undefined : response
    this.listener = world.listener
    return undefined
  }

  /** Handles the member's eviction from the group. An unexpected error code indicates a coordinator bug. */
  protected giveUp(errorCode: number, ...expected: number[]): number {
    const isReplaced = errorCode === ErrorCode.FENCED_INSTANCE_ID || errorCode === ErrorCode.UNRELEASED_INSTANCE_ID
    if (isReplaced && this.instanceId !== null) this.state = 'ended'
    else if (!expected.includes(errorCode)) throw new Error(`member ${this.id} got the error code ${errorCode}`)
    this.owned = new Set()
    return RETRY_MS
  }
}

export class ClassicMember extends Member {
  isCooperative = false
  version = 9
  #mustJoin = true

  protected async step(): Promise<number> {
    if (this.#mustJoin) return this.#join()
    this.story.commit(this)
    const answer = await this.call('Heartbeat', this.#sender())
    if (answer === undefined) return RETRY_MS
    return answer.errorCode === ErrorCode.NONE ? 2000 : this.#onError(answer.errorCode)
  }

  protected async leave(): Promise<void> {
    this.owned = new Set()
    if (this.instanceId === null) await this.call('LeaveGroup', { groupId: GROUP, memberId: this.id }, 2)
  }

  #sender() {
    return { groupId: GROUP, memberId: this.id, groupInstanceId: this.instanceId, generationId: this.generation }
  }

  #onError(errorCode: number): number {
    this.#mustJoin = true
    if (errorCode === ErrorCode.REBALANCE_IN_PROGRESS) return 0
    if (errorCode === ErrorCode.UNKNOWN_MEMBER_ID) this.id = ''
    return this.giveUp(errorCode, ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.ILLEGAL_GENERATION)
  }

  async #join(): Promise<number> {
    if (!this.isCooperative) this.owned = new Set()
    const protocols = [{ name: 'test', metadata: subscription(['a'], JSON.stringify([...this.owned])) }]
    const timeouts = { sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 7000 }
    const request = { ...this.#sender(), ...timeouts, protocolType: 'consumer', protocols }
    const joined = await this.call('JoinGroup', request, this.version)
    if (joined === undefined) return RETRY_MS
    if (joined.errorCode === ErrorCode.MEMBER_ID_REQUIRED) {
      this.id = joined.memberId
      return 0
    }
    if (joined.errorCode !== ErrorCode.NONE) return this.#onError(joined.errorCode)
    this.id = joined.memberId
    this.generation = joined.generationId
    const assignments = joined.leader === this.id && !joined.skipAssignment ? this.#assign(joined.members) : []
    const synced = await this.call('SyncGroup', { ...this.#sender(), assignments })
    if (synced === undefined) return RETRY_MS
    if (synced.errorCode !== ErrorCode.NONE) return this.#onError(synced.errorCode)
    const assigned = new Set<PartitionKey>(JSON.parse(Buffer.from(synced.assignment).toString() || '[]'))
    this.story.onAssigned(this, assigned, this.listener)
    this.#mustJoin = [...this.owned].some((key) => !assigned.has(key))
    this.owned = assigned
    return 0
  }

  /** A partition that another member still owns is left unassigned until that owner revokes it and rejoins. */
  #assign(members: ClientResponse<'JoinGroup'>['members']): { memberId: string; assignment: Buffer }[] {
    const sorted = members.toSorted((a, b) => (a.memberId < b.memberId ? -1 : 1))
    const skipped = subscription(['a']).length
    const owned = sorted.map(({ metadata }): string[] => JSON.parse(Buffer.from(metadata).toString('utf8', skipped)))
    return sorted.map(({ memberId }, rank) => {
      const keysAssigned = this.story
        .partitionsOf('a')
        .filter(
          (key, index) =>
            index % sorted.length === rank && owned.every((keys, other) => other === rank || !keys.includes(key)),
        )
      return { memberId, assignment: Buffer.from(JSON.stringify(keysAssigned)) }
    })
  }
}

export class ConsumerMember extends Member {
  assignor = 'uniform'
  #assigned = new Set<PartitionKey>()
  /** The state that the coordinator last acknowledged. Undefined after a failure, so that all fields are resent. */
  #reported: { pattern: string; owned: Set<PartitionKey> } | undefined
  #revokedAtMs = 0

  protected async step(): Promise<number> {
    const { world } = this.story
    if (this.generation > 0) this.story.commit(this)
    if (world.time.nowMs() >= this.#revokedAtMs)
      this.owned = new Set([...this.owned].filter((key) => this.#assigned.has(key)))
    const before = this.#reported
    const report = { pattern: this.pattern, owned: new Set(this.owned) }
    this.#reported = undefined
    const answer = await this.call('ConsumerGroupHeartbeat', {
      ...this.#sender(this.generation),
      ...(before === undefined && { rebalanceTimeoutMs: 20_000, serverAssignor: this.assignor }),
      ...(before?.pattern !== report.pattern &&
        (/^\w$/.test(report.pattern)
          ? { subscribedTopicNames: [report.pattern], subscribedTopicRegex: '' }
          : { subscribedTopicNames: [], subscribedTopicRegex: report.pattern })),
      topicPartitions: before && isSameSet(before.owned, report.owned) ? null : byTopic(report.owned),
    })
    if (answer === undefined) return RETRY_MS
    if (answer.errorCode !== ErrorCode.NONE) {
      this.generation = 0
      this.#assigned = new Set()
      return this.giveUp(answer.errorCode, ErrorCode.UNKNOWN_MEMBER_ID, ErrorCode.FENCED_MEMBER_EPOCH)
    }
    this.#reported = report
    this.generation = answer.memberEpoch
    if (answer.assignment === null) return answer.heartbeatIntervalMs
    const assigned = toKeys(answer.assignment.topicPartitions)
    this.story.onAssigned(this, assigned, this.listener)
    if (isSameSet(assigned, this.#assigned)) return answer.heartbeatIntervalMs
    this.#assigned = assigned
    this.owned = new Set([...this.owned, ...assigned])
    this.#revokedAtMs = world.time.nowMs() + (world.random() < this.story.faultRate ? below(world.random, 30_000) : 0)
    return 0
  }

  protected async leave(): Promise<void> {
    this.owned = new Set()
    await this.call('ConsumerGroupHeartbeat', this.#sender(this.instanceId === null ? -1 : -2))
  }

  #sender(memberEpoch: number) {
    const unchanged = { rackId: null, subscribedTopicNames: null, subscribedTopicRegex: null, serverAssignor: null }
    return {
      ...unchanged,
      groupId: GROUP,
      memberId: this.id,
      instanceId: this.instanceId,
      memberEpoch,
      topicPartitions: null,
    }
  }
}
