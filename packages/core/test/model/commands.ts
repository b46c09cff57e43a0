import { encodeBatch } from '#core/format/batch-encoder.js'
import { ADMIT, DUPLICATE, FENCED, OUT_OF_SEQUENCE } from '#core/log/producers/idempotence.js'
import type { RecoveryMode } from '#core/segment/recovery.js'
import type { Fault } from '../support/simulated-disk.js'
import { damageAndRepair } from './damage.js'
import { compact, compress, retain, trim } from './keeping.js'
import type { LogInUse } from './log-in-use.js'
import type { ModelRecord, Verdict } from './model.js'
import type { PartitionInUse } from './partition-in-use.js'
import { require, requireEqual } from './read-partition.js'
import type { TopicInUse } from './topic-in-use.js'

/** One operation on a log. Actions are plain data, so any generator can build a story from them. */
export type Action =
  | { type: 'create'; topic: number; partitions: number; isPowerSafe: boolean; segmentEntries: number }
  | { type: 'delete'; topic: number }
  /** With `key`, the records cycle through a few keys, and are tombstones if `bytes` is 0. */
  | { type: 'append'; topic: number; records: number; bytes: number; time: number; key?: number }
  /** Appends `batches` batches. The records of each are `stepMs` apart in turns, and the batches begin at the extreme times in turn. */
  | {
      type: 'append extremes'
      topic: number
      batches: number
      records: number
      bytes: number
      time: number
      stepMs: number
    }
  /** Sends a named producer's next batch, or retries an earlier one. */
  | { type: 'send'; topic: number; name: number; records: number; again?: number; isOld?: boolean; hasHole?: boolean }
  | { type: 'open name'; topic: number; name: number }
  | { type: 'sync'; topic: number }
  | { type: 'roll'; topic: number }
  | { type: 'seal'; topic: number }
  | { type: 'take back'; topic: number }
  | { type: 'replace writer'; topic: number }
  | { type: 'read'; topic: number; from: number }
  /** Continues the current reader for `windows` reads. */
  | { type: 'read on'; topic: number; windows: number }
  | { type: 'read by time'; topic: number; time: number }
  | { type: 'trim'; topic: number; part: number; restBytes?: 0 }
  | { type: 'retain'; topic: number; records?: number; bytes?: number; ms?: number; restBytes?: 0 }
  /** Appends sealed segments of keyed records, so that there is something to compact. */
  | { type: 'append segments'; topic: number; segments: number; records: number; key: number }
  /** Compacts for at most `steps` steps. If `beside` is set, the writer fails after the compaction has made that many file system calls. */
  | { type: 'compact'; topic: number; graceMs: number; steps: number; beside?: number }
  | { type: 'compress'; topic: number; choice: number; beside?: number }
  /** Backs up the whole log, and performs `meanwhile` after `steps` steps. */
  | { type: 'back up'; steps: number; meanwhile?: Meanwhile }
  /** Reads some records for a group, and commits. */
  | { type: 'consume'; topic: number; group: number; records: number }
  | { type: 'seek'; topic: number; group: number; part: number; isStale: boolean }
  /** Resets a group in all partitions, or deletes it if `part` is null. A former member then commits. */
  | { type: 'change group'; topic: number; group: number; part: number | null }
  | { type: 'compact cursors' }
  | { type: 'damage'; topic: number; repair: 'cut' | 'skip'; dieAfter: number }
  | { type: 'close'; mode: RecoveryMode }
  | { type: 'kill'; mode: 'strict' | 'tail' }
  | { type: 'lose power'; mode: 'strict' | 'tail' }
  | { type: 'write back' }
  /** Kills the process after this many more file system calls. */
  | { type: 'die after'; calls: number; isPowerLost: boolean }
  /** Injects the fault after this many more calls that it can affect. */
  | { type: 'fail'; fault: Fault; calls: number }
  | { type: 'fill'; bytes: number }

/** Actions that can run during a backup. They leave no unacknowledged writes, because a backup without a watermark would copy those. */
export type Meanwhile = Extract<
  Action,
  { type: 'append segments' | 'compact' | 'compress' | 'trim' | 'compact cursors' }
>

export const NAMES = ['anna', 'bert', 'carl']
const TOPICS = ['orders', 'trips', 'users']
export const KEYS = 3
export const GROUPS = ['billing', 'search']
/** The upper bound of generated timestamps. It is earlier than any time that the log's own clock returns. */
export const TIMES = 1000
/** The ends of the range of timestamps, and the values at which 32-bit arithmetic fails. */
export const EXTREME_TIMES = [0, 8.64e15, 2 ** 31, 1, 2 ** 32, 2 ** 31 - 1, 8.64e15 - 2 ** 31]

/** Performs an action, or does nothing if the action does not apply to the current state. */
export function perform(action: Action, log: LogInUse): void {
  const { disk } = log
  log.actions++
  disk.trace?.(JSON.stringify(action))
  switch (action.type) {
    case 'write back':
      return disk.writeBack(log.random)
    case 'die after':
      disk.callsLeft = action.calls
      disk.isPowerLostWithProcess = action.isPowerLost
      return
    case 'fail':
      disk.coming.set(action.fault, action.calls)
      return
    case 'fill':
      disk.bytesFree = action.bytes
      return
    case 'kill':
    case 'lose power':
      log.mode = action.mode
      if (action.type === 'kill') log.kill()
      else log.losePower()
      log.mode = 'strict'
      return
    default:
      return log.attempt(() => performFallibly(action, log))
  }
}

type Fallible = Exclude<Action, { type: 'write back' | 'die after' | 'fail' | 'fill' | 'kill' | 'lose power' }>

function performFallibly(action: Fallible, log: LogInUse): void {
  if (action.type === 'compact cursors') return log.cursors.compact()
  if (action.type === 'back up') {
    const { steps, meanwhile } = action
    return log.backUp(steps, () => meanwhile && performFallibly(meanwhile, log))
  }
  if (action.type === 'close') {
    log.closeAndVerify()
    log.mode = action.mode
    log.reopen()
    log.mode = 'strict'
    return
  }
  if (action.type === 'create') {
    const name = TOPICS[action.topic % TOPICS.length]
    if (!log.topics.has(name)) log.createTopic({ ...action, name })
    return
  }
  const topics = [...log.topics.values()]
  if (topics.length === 0) return
  const topic = topics[action.topic % topics.length]
  const number = Math.floor(action.topic / topics.length) % topic.partitions.length
  const partition = topic.partitions[number]
  switch (action.type) {
    case 'delete':
      return log.deleteTopic(topic)
    case 'append': {
      const records = recordsOf(log, action.records, action.bytes, action.time, action.key)
      return partition.append(encoded(records, { producerId: 7, producerEpoch: 1, sequenceFirst: 0 }), records)
    }
    case 'append extremes':
      for (let batch = 0; batch < action.batches; batch++) {
        const first = EXTREME_TIMES[(action.time + batch) % EXTREME_TIMES.length]
        const other = Math.min(Math.max(first + action.stepMs, 0), 8.64e15)
        const records = recordsOf(log, action.records, action.bytes, 0, batch)
        for (const [index, record] of records.entries()) record.timestamp = index % 2 === 0 ? first : other
        partition.append(encoded(records, { producerId: 7, producerEpoch: 1, sequenceFirst: 0 }), records)
      }
      return
    case 'send':
      return send(log, topic, partition, action)
    case 'open name':
      return log.openName(topic, NAMES[action.name % NAMES.length])
    case 'sync':
      return partition.sync()
    case 'roll':
      return partition.roll()
    case 'seal':
      return partition.sealOldest()
    case 'take back':
      return partition.takeBack()
    case 'replace writer':
      return partition.replaceWriter()
    case 'read':
      return partition.readers.checkRecords(within(partition, action.from), partition.model.acknowledged)
    case 'read on':
      return partition.readers.readOn(action.windows)
    case 'read by time':
      return partition.readers.checkTime(action.time)
    case 'trim':
      return trim(partition, within(partition, action.part), action.restBytes)
    case 'append segments':
      for (let segment = 0; segment < action.segments; segment++) {
        // Every third segment has tombstones.
        const key = action.key + segment
        const records = recordsOf(log, action.records, segment % 3 === 1 ? 0 : 40, log.now() % TIMES, key)
        partition.append(encoded(records, { producerId: 7, producerEpoch: 1, sequenceFirst: 0 }), records)
        partition.roll()
      }
      return partition.sync()
    case 'compact':
      return compact(partition, action.graceMs, action.steps, action.beside)
    case 'compress':
      return compress(partition, action.choice, action.beside)
    case 'retain': {
      const { records, bytes, ms } = action
      return retain(partition, { records, bytes, ms }, TIMES, action.restBytes)
    }
    case 'consume': {
      const from = log.cursors.at(topic, GROUPS[action.group % GROUPS.length], number)
      const to = Math.min(from + action.records, partition.model.acknowledged)
      partition.readers.checkRecords(from, to)
      return log.cursors.commit(topic, GROUPS[action.group % GROUPS.length], number, to)
    }
    case 'seek': {
      const group = GROUPS[action.group % GROUPS.length]
      log.cursors.commit(topic, group, number, within(partition, action.part), action.isStale)
      const lag = partition.model.acknowledged - log.cursors.at(topic, group, number)
      require(lag >= 0, `a lag of ${lag}`)
      return
    }
    case 'change group': {
      const { group, part } = action
      const offsets = topic.partitions.map((each) => (part === null ? null : within(each, part)))
      return log.cursors.change(topic, GROUPS[group % GROUPS.length], offsets)
    }
    case 'damage':
      return damageAndRepair(log, topic, number, action)
  }
}

/** The offset that lies `part` thousandths of the way from the first offset to the acknowledged end. */
function within({ model: { first, acknowledged } }: PartitionInUse, part: number): number {
  return first + Math.floor(((acknowledged - first + 0.999) * part) / 1000)
}

function recordsOf(log: LogInUse, count: number, bytes: number, time: number, keyFirst?: number): ModelRecord[] {
  return Array.from({ length: count }, (_none, index) => {
    const key = keyFirst === undefined ? undefined : `key ${(keyFirst + index) % KEYS}`
    const value = `${log.now()}:${'x'.repeat(bytes)}`
    const timestamp = Math.max(time - index * 7, 0)
    return { key, value: key !== undefined && bytes === 0 ? null : value, timestamp }
  })
}

function encoded(
  records: readonly ModelRecord[],
  origin: { producerId: number; producerEpoch: number; sequenceFirst: number },
) {
  const bytes = new TextEncoder()
  return encodeBatch(
    records.map(({ key, value, timestamp }) => {
      return {
        key: key === undefined ? null : bytes.encode(key),
        value: value === null ? null : bytes.encode(value),
        timestamp,
      }
    }),
    { ...origin, timestampMs: 0 },
  )
}

function send(
  log: LogInUse,
  topic: TopicInUse,
  partition: PartitionInUse,
  { name: number, records: count, again, isOld, hasHole }: Extract<Action, { type: 'send' }>,
): void {
  const name = NAMES[number % NAMES.length]
  if (!topic.opened.has(name)) return
  const id = topic.ids.get(name)!
  const epochNow = topic.model.names.get(name)!.epoch
  partition.makeSure()
  const { model } = partition
  const sent = again === undefined ? undefined : model.batchesOf(name).at(-1 - again)
  const records = sent?.records ?? recordsOf(log, count, 20, log.now() % TIMES, model.sequenceNext(name))
  const sequence = sent?.origin?.sequence ?? model.sequenceNext(name) + (hasHole ? 1 : 0)
  const epoch = epochNow - (isOld ? 1 : 0)
  const verdict = model.judge(name, epoch, epochNow, sequence, records.length)
  const answer = partition.log!.producers.check(id, epoch, sequence, records.length)
  requireVerdict(answer, verdict, `batch ${sequence} of ${name}`, model.isCompacted)
  if (verdict.type !== 'admit') return
  const origin = { producerId: id, producerEpoch: epoch, sequenceFirst: sequence }
  partition.append(encoded(records, origin), records, { name, epoch, sequence })
}

function requireVerdict(answer: number, verdict: Verdict, what: string, isCompacted: boolean): void {
  if (verdict.type === 'duplicate') {
    // After compaction, the surviving batches may not reveal the original offset.
    const isCorrect = answer === verdict.base || (answer === DUPLICATE && (isCompacted || !verdict.isRemembered))
    require(isCorrect, `${what}: ${answer}, a duplicate of ${verdict.base} expected`)
    return
  }
  const expected = { admit: ADMIT, fenced: FENCED, sequence: OUT_OF_SEQUENCE }[verdict.type]
  requireEqual(answer, expected, what)
}
