// The actor that runs one replica: connects the rules in replica.ts to real files, timers and the node.

import { type ActorContext, defineActor } from '@walrus-log/actors'
import { freeBytes, isError, SEGMENT_BYTES_MAX, systemErrorCode, TopicStore, WalrusError } from '@walrus-log/core'
import { partitionOf } from '../metadata/catalog.js'
import { isCopiedForward } from './copied-forward.js'
import { PIN_MS } from './handover.js'
import { ReplicaMaintenance } from './maintenance/maintenance.js'
import { Replica } from './replica.js'
import type { ReplicaInlet, ReplicaOptions, ReplicaProtocol } from './replica-calls.js'
import { ReplicaLog } from './storage/replica-log.js'
import type { ReplicaWatermark } from './storage/replica-watermark.js'
import { markFileOf } from './storage/synced-offset.js'
import { WaitingCalls } from './waiting-calls.js'

/** After this many idle turns, a replica wakes less often, so that an idle node sleeps. */
const LOOKS_IN_VAIN = 8
/** For a reader that most often takes one entry after the other. */
const READ_BYTES = 64 * 1024
/** Added to each call's own time, for the frame that brought it. */
const CALL_MS = 0.005

/** For a simulation that watches the rules. */
export type OnReplica = (key: string, partition: Replica) => void

export function replicaOn(segmentBytesMax: number = SEGMENT_BYTES_MAX, onMade?: OnReplica) {
  return defineActor<ReplicaProtocol, ReplicaOptions>(
    (context) => runReplica(segmentBytesMax, onMade, context),
    // Calls that wait must not keep out the messages that they wait for. The node bounds them by their connections.
    { reentrant: true, overlapMax: Number.MAX_SAFE_INTEGER },
  )
}

function runReplica(
  segmentBytesMax: number,
  onMade: OnReplica | undefined,
  { args, timers, signal, fail, stop }: ActorContext<ReplicaProtocol, ReplicaOptions>,
): ReplicaProtocol {
  const { key, resigned, inherited, hasStore = false } = args
  const { machine, directory, node, generation, storage, resting, outlet, user, chores } = args.thread
  const limits = { ...args.limits }
  let { config } = args
  const topic = config.name
  const { dateMs } = machine
  const { fs } = storage
  const store = new TopicStore(fs, directory)
  // As the topic stands there for those who look at the files: `walrus verify`, `stats`, `backup`.
  const { createdMs } = store.follow(config)
  if (partitionOf(key).deletions > 0 && createdMs !== config.createdMs) {
    const message = `${directory} holds a different topic named ${topic} than the cluster's; move that folder away`
    throw new WalrusError('TOPIC_MISMATCH', message)
  }
  const partitionDirectory = store.partitionDirectory(topic, args.partition)
  const log = new ReplicaLog({
    fs,
    storage,
    directory: partitionDirectory,
    partition: args.partition,
    get segmentBytes() {
      return Math.min(config.segmentBytes, segmentBytesMax)
    },
    get segmentEntries() {
      return config.segmentEntries
    },
    hasUpkeep: true,
    now: dateMs,
    markFile: markFileOf(directory, key),
  })
  Object.assign(log.counted, inherited?.counted)
  const patient = user.tell.with({ onFull: 'wait' })
  let isOver = false
  let isPaused = false
  let costMs = 0
  const end = (error: unknown): void => {
    isOver = true
    fail(error as Error, 'stop')
  }
  const partition = new Replica({
    node,
    generation,
    log,
    limits,
    resigned,
    services: {
      send: (to, message) => outlet.send(key, to, message),
      propose: (lease) => void user.tell.propose(key, lease),
      trim: (before) => void user.tell.trim(key, partition.lease!.number, before, true),
      fetchProducers: hasStore ? (offset) => void user.tell.fetchProducers(key, offset) : undefined,
      warn: (message) => void user.tell.upkeepFailed(key, message),
      random: machine.random,
      fail: end,
    },
  })
  partition.isCopiedForward = isCopiedForward(config, hasStore)
  if (inherited?.isPinned) partition.pinnedUntilMs = machine.nowMs() + PIN_MS
  onMade?.(key, partition)
  const calls = new WaitingCalls(partition, machine, () => turnLater())
  const forget = (before: number): void => {
    if (partition.isHolding) user.tell.trim(key, partition.lease!.number, Math.min(before, partition.committed))
  }
  const settle = <Result>(
    chore: Promise<Result | undefined>,
    done: (result?: Result, error?: unknown) => void,
  ): void => {
    const finish = (result?: Result, error?: unknown): void => {
      if (isOver) return
      done(result, error)
      turnSoon()
    }
    void chore.then(finish, (error) => finish(undefined, error)).catch(end)
  }
  const patiently = chores.ask.with({ timeout: Number.POSITIVE_INFINITY })
  const upkeep = new ReplicaMaintenance(partition, config, {
    dateMs,
    tidy: (request, done) => settle(patiently.tidy(key, partitionDirectory, request), done),
    rewrite: (request, done) => settle(patiently.rewrite(key, partitionDirectory, request), done),
    stop: () => void chores.tell.stop(key),
    trim: forget,
    failed: (error) => void user.tell.upkeepFailed(key, (error as Error).message),
  })
  const failureText = (): string | null => {
    const failure = partition.failure ?? partition.shortage ?? partition.unreadable
    if (failure === undefined) return null
    const { message } = failure as Error
    const copies = partition.lease?.copies.length ?? limits.copiesWanted
    if (systemErrorCode(failure) !== 'SEGMENT_CORRUPT' || copies === 1) return message
    // The log's advice is for unreplicated files, and would lose records here.
    const [damage] = message.split(/ \(if it was restored|; /)
    return `${damage}; leave the files as they are: they will be kept as *.damaged-<time>, and the records fetched from the other replicas once one of them is the leader`
  }
  // Undefined at first, so that a sound replica clears its predecessor's failure.
  let failureTold: string | null | undefined
  const tellFailure = (): void => {
    const failure = failureText()
    if (failure !== failureTold) void patient.failed(key, failure)
    failureTold = failure
  }
  tellFailure()
  let watermark: ReplicaWatermark | undefined
  void user.ask
    .with({ timeout: Number.POSITIVE_INFINITY })
    .watermarkPlace(topic, createdMs, args.partition)
    .then((place) => {
      if (isOver) return
      watermark = storage.watermark(place)
      partition.remember(inherited?.committed ?? watermark.recall())
      turnLater()
    })
    .catch(end)
  let isTurnDue = false
  const turn = (): void => {
    isTurnDue = false
    if (isOver || watermark === undefined) return
    const nowMs = machine.nowMs()
    try {
      partition.turn(nowMs)
      if (!isPaused) upkeep.turn()
      if (partition.failure === undefined) watermark.publish(partition)
      if (partition.dueMs < dueMs) turnAt(partition.dueMs)
      tellFailure()
      calls.look()
    } catch (error) {
      end(error)
    }
    costMs += machine.nowMs() - nowMs
  }
  const turnSoon = (): void => {
    if (!isTurnDue) storage.soon(turn)
    isTurnDue = true
  }
  let dueMs = Number.POSITIVE_INFINITY
  const turnAt = (ms: number): void => {
    dueMs = ms
    machine.after(Math.ceil(ms - partition.nowMs), () => {
      dueMs = Number.POSITIVE_INFINITY
      turnSoon()
    })
  }
  const lookMs = Math.min(limits.beatMs, limits.leaseCheckMs)
  let looksInVain = 0
  const lookLater = (): void => {
    if (looksInVain >= LOOKS_IN_VAIN) return resting.add(turnSoon)
    timers.once('look', lookMs, () => {
      looksInVain++
      turnSoon()
      lookLater()
    })
  }
  lookLater()
  /** Something has come. What several messages of one moment lead to is synced and sent together. */
  const turnLater = (): void => {
    const isResting = looksInVain >= LOOKS_IN_VAIN
    looksInVain = 0
    if (isResting && !isOver) {
      resting.delete(turnSoon)
      lookLater()
    }
    turnSoon()
  }
  signal.addEventListener('abort', () => {
    isOver = true
    resting.delete(turnSoon)
    watermark?.close()
    partition.close()
  })
  turnLater()

  const inlet: ReplicaInlet = {
    addLeases(leases, trimmed) {
      partition.addLeases(leases, trimmed)
      turnLater()
    },
    trim(before) {
      partition.trim(before)
      turnLater()
    },
    configure(changed, { copiesWanted }) {
      config = changed
      limits.copiesWanted = copiesWanted
      partition.isCopiedForward = isCopiedForward(config, hasStore)
      upkeep.configure(config)
      try {
        store.follow(config)
      } catch {
        // The metadata has the settings, and the file gets them with the replica's next start.
      }
      turnLater()
    },
    setNodes(nodes) {
      partition.setNodes(new Map(nodes))
      turnLater()
      // That turn may have a beat. Then the next look comes just when the next beat is due.
      machine.soon(() => isOver || lookLater())
    },
    receive(from, message) {
      // It is said again.
      if (watermark !== undefined && !(isPaused && message.type === 'feed')) partition.receive(from, message)
      if (message.type === 'feed' && message.batches !== undefined) {
        freeBytes(message.batches)
        storage.noteWrite()
      }
      turnLater()
    },
    submit(call, firsts, batches) {
      if (isPaused) return outlet.settle(key, call, 'not-holder')
      partition.submit({ batches, firsts }, (settled) => {
        // Before the answer, so that a cut of this node's files has whatever was acknowledged.
        if (typeof settled !== 'string' && partition.failure === undefined) watermark?.publish(partition)
        storage.afterWatermarks(() => outlet.settle(key, call, settled))
        freeBytes(batches)
        // The replica's own sync may have committed them, and readers wait.
        turnSoon()
      })
      storage.noteWrite()
      turnLater()
    },
  }
  const read: ReplicaProtocol['read'] = (from, bytesMax = READ_BYTES) =>
    from >= partition.first ? partition.read(from, bytesMax) : undefined
  // As with messages, what one of these calls throws ends the replica, and none is taken behind that.
  const guard =
    <Args extends unknown[], Result>(method: (...args: Args) => Result) =>
    (...args: Args): Result | undefined => {
      if (isOver) return undefined
      const sinceMs = machine.nowMs()
      try {
        return method(...args)
      } catch (error) {
        end(error)
        return undefined
      } finally {
        costMs += machine.nowMs() - sinceMs + CALL_MS
      }
    }
  const submit = guard(inlet.submit)
  const guarded: ReplicaInlet = {
    addLeases: guard(inlet.addLeases),
    trim: guard(inlet.trim),
    configure: guard(inlet.configure),
    setNodes: guard(inlet.setNodes),
    receive: guard(inlet.receive),
    submit: (call, firsts, batches) =>
      isOver ? outlet.settle(key, call, 'not-holder') : submit(call, firsts, batches),
  }
  // The thread's next read overwrites these bytes.
  const readOwn = guard<Parameters<typeof read>, ReturnType<typeof read>>((from, bytesMax) => {
    const found = read(from, bytesMax)
    return found === undefined || isError(found)
      ? found
      : { first: found.first, next: found.next, bytes: Buffer.from(found.bytes) }
  })
  args.onStarted({
    partition,
    inlet: guarded,
    read: readOwn,
    takeCostMs() {
      const takenMs = costMs
      costMs = 0
      return takenMs
    },
    wake: turnLater,
    setPaused(value) {
      isPaused = value
    },
    freeze() {
      isOver = true
      calls.end()
    },
    isOver: () => isOver,
  })

  return {
    ...guarded,
    openPlace() {
      upkeep.look()
      turnLater()
      return partition.isHolding ? log.openPlace(partition.committed) : undefined
    },
    append: async (own) => !isPaused && (await calls.append(own)) === undefined,
    openProducer: async (producer, epochMin, isResumed) =>
      isPaused
        ? { refused: 'not-holder', epoch: 0, lastSequence: -1 }
        : calls.openProducer(producer, epochMin, isResumed),
    ends: (beyond) => calls.ends(beyond),
    async leaderEnds(beyond) {
      if ((await calls.ends(beyond)) === undefined || isOver || !partition.isHolding) return undefined
      const { lease, begin, committed } = partition
      // All records before the lease are committed, even if this replica has yet to sync them.
      const next = Math.max(committed, lease!.first)
      return { lease: lease!.number, first: Math.min(begin, next), next }
    },
    status() {
      const { isHolding, lease, begin: first, committed, acknowledged, end = null, behind, lags } = partition
      const { synced, next, counted } = log
      const offsets = { first, firstHere: partition.first, committed, acknowledged, synced, next, end }
      return {
        isHolding,
        lease: lease?.number ?? 0,
        ...offsets,
        keptFrom: partition.keptFrom ?? null,
        hasStartedOver: log.hasStartedOver,
        behind,
        lags,
        counted,
        ...(partition.isPinned && { isPinned: true }),
      }
    },
    read: readOwn,
    forget,
    takeStoredProducers(offset, producers) {
      partition.takeStoredProducers(offset, producers)
      turnLater()
    },
    leave() {
      turnLater()
      return partition.leave()
    },
    end: () => calls.end(),
    drop() {
      calls.end()
      stop()
    },
  }
}
