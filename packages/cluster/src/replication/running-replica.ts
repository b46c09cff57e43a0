import type { TopicConfig } from '@walrus-log/core'
import { isCopiedForward } from './copied-forward.js'
import { failureTextOf } from './failure-text.js'
import { PIN_MS } from './handover.js'
import { ReplicaMaintenance } from './maintenance/maintenance.js'
import { maintenanceServicesOf } from './maintenance/maintenance-services.js'
import { Replica } from './replica.js'
import type { ReplicaContext, ReplicaOptions } from './replica-calls.js'
import { ReplicaFiles } from './replica-files.js'
import { ReplicaGuard } from './replica-guard.js'
import type { PartitionLimits, ReplicaServices } from './replica-state.js'
import { ReplicaTurns } from './replica-turns.js'
import type { ReplicaWatermark } from './storage/replica-watermark.js'
import { WaitingCalls } from './waiting-calls.js'

/**
 * Owns the parts of a replica's actor and its published watermark, and runs its turns. Use it only in the replica's thread.
 *
 * Invariants: no turn runs before `isReady` or after `guard.isOver`; a replica whose files have failed publishes no watermark; after each turn, the
 * node has been sent `#reportedFailure`.
 */
export class RunningReplica {
  readonly files: ReplicaFiles
  readonly guard: ReplicaGuard
  readonly turns: ReplicaTurns
  readonly partition: Replica
  readonly calls: WaitingCalls
  readonly maintenance: ReplicaMaintenance
  /** See `LocalReplica.setPaused`. */
  isPaused = false
  readonly #options: ReplicaOptions
  /** Shared with `partition`. */
  readonly #limits: PartitionLimits
  #watermark: ReplicaWatermark | undefined
  /** Starts as undefined, so that a healthy replica clears its predecessor's failure. */
  #reportedFailure: string | null | undefined

  constructor(context: ReplicaContext, segmentBytesMax: number) {
    const { args: options, fail } = context
    const { config, resigned, inherited, hasStore = false } = options
    const { machine, node, generation } = options.thread
    this.#options = options
    this.#limits = { ...options.limits }
    this.files = new ReplicaFiles(options, segmentBytesMax)
    this.guard = new ReplicaGuard(machine, (error) => fail(error, 'stop'))
    this.turns = new ReplicaTurns(context, this.guard, () => this.#turn())
    const { log } = this.files
    this.partition = new Replica({ node, generation, log, limits: this.#limits, resigned, services: this.#services() })
    this.partition.isCopiedForward = isCopiedForward(config, hasStore)
    if (inherited?.isPinned) this.partition.pinnedUntilMs = machine.nowMs() + PIN_MS
    this.calls = new WaitingCalls(this.partition, machine, this.turns.wake)
    this.maintenance = new ReplicaMaintenance(this.partition, config, maintenanceServicesOf(this, options))
  }

  #services(): ReplicaServices {
    const { key, hasStore, thread } = this.#options
    const { machine, outlet, user } = thread
    const { files } = this
    return {
      send: (to, message) => outlet.send(key, to, message),
      propose: (lease) => void user.offer.propose(key, lease),
      trim: (before) => void user.offer.trim(key, this.partition.lease!.number, before, true),
      fetchProducers: hasStore ? (offset) => void user.offer.fetchProducers(key, offset) : undefined,
      warn: (message) => void user.offer.maintenanceFailed(key, message),
      bufferRefusal: () =>
        files.config.bufferBytes
          ? files.buffer.refusal(files.config, this.partition.first, this.partition.lease!.number)
          : undefined,
      random: machine.random,
      fail: this.guard.fail,
    }
  }

  start(): void {
    this.#reportFailure()
    this.#openWatermark()
    this.turns.scheduleTick()
    this.turns.wake()
  }

  #openWatermark(): void {
    const { config, partition, inherited, thread } = this.#options
    void thread.user.ask
      .with({ timeoutMs: Number.POSITIVE_INFINITY })
      .watermarkPlace(config.name, this.files.createdMs, partition)
      .then((place) => {
        if (this.guard.isOver) return
        this.#watermark = thread.storage.watermark(place)
        this.partition.remember(inherited?.committed ?? this.#watermark.recall())
        this.turns.wake()
      })
      .catch(this.guard.fail)
  }

  /** Whether the replica has recalled how far its records were committed. */
  get isReady(): boolean {
    return this.#watermark !== undefined
  }

  #turn(): void {
    const { guard, partition } = this
    if (guard.isOver || !this.isReady) return
    const { machine } = this.#options.thread
    const nowMs = machine.nowMs()
    try {
      partition.turn(nowMs)
      if (!this.isPaused) this.maintenance.turn()
      this.publishWatermark()
      this.turns.requestAt(partition.dueMs, partition.nowMs)
      this.#reportFailure()
      this.calls.wakeReaders()
    } catch (error) {
      guard.fail(error)
    }
    guard.addCostMs(machine.nowMs() - nowMs)
  }

  publishWatermark(): void {
    if (this.partition.failure === undefined) this.#watermark?.publish(this.partition)
  }

  #reportFailure(): void {
    const failure = failureTextOf(this.partition, this.#limits.copiesWanted)
    if (failure === this.#reportedFailure) return
    const { key, thread } = this.#options
    void thread.user.tell.with({ onFull: 'wait' }).failed(key, failure)
    this.#reportedFailure = failure
  }

  configure(config: TopicConfig, { copiesWanted }: PartitionLimits): void {
    this.files.configure(config)
    this.#limits.copiesWanted = copiesWanted
    this.partition.isCopiedForward = isCopiedForward(config, this.#options.hasStore ?? false)
    this.maintenance.configure(config)
  }

  /** See `ReplicaProtocol`. */
  forget(before: number): void {
    const { partition } = this
    const { key, thread } = this.#options
    if (partition.isLeader) thread.user.offer.trim(key, partition.lease!.number, Math.min(before, partition.committed))
  }

  close(): void {
    this.guard.end()
    this.turns.close()
    this.#watermark?.close()
    this.partition.close()
  }
}
