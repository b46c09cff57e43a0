import { TOPIC } from './brokers.js'
import { KafkaConsumer } from './consumer.js'

const SESSION_MS = 6000
const HEARTBEAT_MS = 2000
const REBALANCE_MS = 8000
const LOST = ['UNKNOWN_MEMBER_ID', 'ILLEGAL_GENERATION'] as const

function int32s(...values: number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length)
  for (const [index, value] of values.entries()) bytes.writeInt32BE(value, 4 * index)
  return bytes
}

/** Subscriptions and assignments both start with version 0 and a list of one topic, and end with null user data. */
const HEAD = Buffer.concat([Buffer.alloc(2), int32s(1), Buffer.from([0, TOPIC.length]), Buffer.from(TOPIC)])
const SUBSCRIPTION = Buffer.concat([HEAD, int32s(-1)])
const assignmentOf = (partitions: number[]): Buffer =>
  Buffer.concat([HEAD, int32s(partitions.length, ...partitions, -1)])
const partitionsOf = (assignment: Buffer): number[] =>
  Array.from({ length: assignment.readInt32BE(HEAD.length) }, (_, index) =>
    assignment.readInt32BE(HEAD.length + 4 * (index + 1)),
  )

/** A member that uses the classic protocol, and revokes all its partitions in each rebalance. */
export class ClassicConsumer extends KafkaConsumer {
  protected readonly commitErrors = [...LOST, 'REBALANCE_IN_PROGRESS'] as const
  protected readonly resumeErrors = []
  protected readonly identity = {}
  #mustJoin = true
  #heartbeatMs = 0
  /** If this member is the group leader, the number of partitions that it has assigned. */
  #assigned: number | undefined

  protected async attend(): Promise<number> {
    const { brokers } = this
    if (this.#mustJoin || (this.#assigned ?? brokers.leaders.length) < brokers.leaders.length) await this.#join()
    else if (brokers.nowMs >= this.#heartbeatMs) await this.#heartbeat()
    return this.#mustJoin ? 0 : Math.max(this.#heartbeatMs - brokers.nowMs, 0)
  }

  get #member(): { groupId: string; memberId: string; generationId: number; groupInstanceId: string | null } {
    const groupInstanceId = this.instance?.id ?? null
    return { groupId: this.ledger.name, memberId: this.memberId, generationId: this.generation, groupInstanceId }
  }

  async #heartbeat(): Promise<void> {
    const sentMs = this.brokers.nowMs
    const [result] = await this.ask('Heartbeat', this.#member, codeOf, [...LOST, 'REBALANCE_IN_PROGRESS'])
    if (result === 'NONE') {
      this.#heartbeatMs = sentMs + HEARTBEAT_MS
      this.confirm(sentMs)
    }
    this.#mustJoin = result === 'REBALANCE_IN_PROGRESS' || this.#isLost(result)
  }

  #isLost(result: string): boolean {
    if (![...LOST, 'FENCED_INSTANCE_ID'].includes(result)) return false
    this.owned.clear()
    this.generation = -1
    if (result !== 'ILLEGAL_GENERATION') this.memberId = ''
    return true
  }

  async #join(): Promise<void> {
    const { brokers, instance } = this
    this.#mustJoin = true
    await this.revoke([...this.owned.keys()])
    const protocol = { protocolType: 'consumer', protocolName: 'roundrobin' }
    const [result, joined] = await this.ask(
      'JoinGroup',
      {
        ...this.#member,
        ...protocol,
        sessionTimeoutMs: SESSION_MS,
        rebalanceTimeoutMs: REBALANCE_MS,
        protocols: [{ name: protocol.protocolName, metadata: SUBSCRIPTION }],
      },
      codeOf,
      ['MEMBER_ID_REQUIRED', 'UNKNOWN_MEMBER_ID', 'REBALANCE_IN_PROGRESS', 'COORDINATOR_LOAD_IN_PROGRESS'],
      REBALANCE_MS + 5000,
    )
    if (instance !== undefined && result === 'NO_ANSWER' && this.memberId === '') instance.claims++
    if (result === 'NONE' || result === 'MEMBER_ID_REQUIRED') this.memberId = joined.memberId
    if (this.#isLost(result) || result !== 'NONE') return
    this.generation = joined.generationId
    const partitions = [...brokers.leaders.keys()]
    this.#assigned = joined.leader === this.memberId ? partitions.length : undefined
    // A static leader that has restarted keeps its predecessor's assignments.
    if (joined.skipAssignment) this.#assigned = instance?.assigned ?? 0
    else if (instance !== undefined) instance.assigned = this.#assigned
    const assignments = joined.members.map(({ memberId }, index, { length }) => ({
      memberId,
      assignment: assignmentOf(partitions.filter((partition) => (partition + this.generation) % length === index)),
    }))
    const askedMs = brokers.nowMs
    const request = { ...this.#member, ...protocol, assignments }
    const [syncResult, synced] = await this.ask(
      'SyncGroup',
      request,
      codeOf,
      [...LOST, 'REBALANCE_IN_PROGRESS'],
      10_000,
    )
    if (this.#isLost(syncResult) || syncResult !== 'NONE') return
    this.assign(partitionsOf(synced.assignment), askedMs)
    this.#mustJoin = false
    this.#heartbeatMs = brokers.nowMs + HEARTBEAT_MS
  }

  protected async leave(): Promise<void> {
    if (this.memberId === '' || this.isRestarting) return
    const request = {
      groupId: this.ledger.name,
      members: [{ memberId: this.memberId, groupInstanceId: this.#member.groupInstanceId }],
    }
    await this.ask('LeaveGroup', request, codeOf, ['UNKNOWN_MEMBER_ID', 'COORDINATOR_LOAD_IN_PROGRESS'])
  }
}

const codeOf = ({ errorCode }: { errorCode: number }): number => errorCode
