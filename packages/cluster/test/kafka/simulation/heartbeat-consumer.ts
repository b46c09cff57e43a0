import { TOPIC } from './brokers.js'
import { KafkaConsumer } from './consumer.js'

const REBALANCE_MS = 15_000
const JOINING = 0
const LEAVING = -1
const RESTARTING = -2
const FENCED = ['FENCED_MEMBER_EPOCH', 'UNKNOWN_MEMBER_ID'] as const

/** A member that uses the KIP-848 protocol. Like the Java client, it sends only changed fields, and all fields after a failure. */
export class HeartbeatConsumer extends KafkaConsumer {
  protected readonly commitErrors = ['UNKNOWN_MEMBER_ID', 'STALE_MEMBER_EPOCH'] as const
  protected readonly resumeErrors = this.commitErrors
  protected override memberId = this.brokers.program.machine.randomBytes(16).toString('base64url')
  protected override generation = JOINING
  /** The partitions last reported to the coordinator. Undefined if the next heartbeat must include all fields. */
  #reported: string | undefined
  #heartbeatMs = 0

  protected get identity(): { memberId: string; memberEpoch: number } {
    return { memberId: this.memberId, memberEpoch: this.generation }
  }

  protected async attend(): Promise<number> {
    if (this.brokers.nowMs >= this.#heartbeatMs) await this.#heartbeat()
    return Math.max(this.#heartbeatMs - this.brokers.nowMs, 0)
  }

  async #heartbeat(): Promise<void> {
    const { brokers } = this
    const sentMs = brokers.nowMs
    const partitions = [...this.owned.keys()].sort()
    const topicPartitions = partitions.length === 0 ? [] : [{ topicId: brokers.topicId!, partitions }]
    const [result, response] = await this.ask(
      'ConsumerGroupHeartbeat',
      {
        groupId: this.ledger.name,
        ...this.identity,
        instanceId: this.instance?.id ?? null,
        ...(this.#reported === undefined && { rebalanceTimeoutMs: REBALANCE_MS, subscribedTopicNames: [TOPIC] }),
        ...(this.#reported !== String(partitions) && { topicPartitions }),
      },
      ({ errorCode }) => errorCode,
      [...FENCED, 'COORDINATOR_LOAD_IN_PROGRESS'],
    )
    this.#reported = result === 'NONE' ? String(partitions) : undefined
    if ([...FENCED, 'FENCED_INSTANCE_ID'].includes(result)) {
      this.owned.clear()
      this.generation = JOINING
    }
    if (result !== 'NONE') return
    this.confirm(sentMs)
    this.generation = response.memberEpoch
    this.#heartbeatMs = sentMs + response.heartbeatIntervalMs
    if (response.assignment === null) return
    const target = response.assignment.topicPartitions.flatMap((topic) => topic.partitions).sort()
    await this.revoke(partitions.filter((partition) => !target.includes(partition)))
    this.assign(target, sentMs)
    // Acknowledge a changed assignment immediately.
    if (String(target) !== this.#reported) this.#heartbeatMs = 0
  }

  protected async leave(): Promise<void> {
    const [instanceId, memberEpoch] = [this.instance?.id ?? null, this.isRestarting ? RESTARTING : LEAVING]
    const request = { groupId: this.ledger.name, memberId: this.memberId, instanceId, memberEpoch }
    const harmless = [...FENCED, 'COORDINATOR_LOAD_IN_PROGRESS', 'GROUP_ID_NOT_FOUND'] as const
    await this.ask('ConsumerGroupHeartbeat', request, ({ errorCode }) => errorCode, harmless)
  }
}
