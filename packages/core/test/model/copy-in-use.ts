import path from 'node:path'
import { backupLog } from '#core/backup/backup-log.js'
import { isWalrusError } from '#core/errors.js'
import { PartitionLog } from '#core/log/partition-log.js'
import { loadRegistry } from '#core/log/producers/producer-registry.js'
import { verifyLog } from '#core/verify/verify-log.js'
import type { SimulatedDisk } from '../support/simulated-disk.js'
import type { PartitionInUse } from './partition-in-use.js'
import { type FoundRecord, readPartition, require, requireEqual } from './read-partition.js'
import type { TopicInUse } from './topic-in-use.js'

const COPY = '/copy/space'

/** An incremental backup on the same disk. It must always match a state that the original log could have had. */
export class CopyInUse {
  readonly #disk: SimulatedDisk
  readonly #directory: string
  readonly #now: () => number
  /** The backup's contents when it last completed. Undefined if another run has started since. */
  #held: { topics: readonly TopicInUse[]; text: string } | undefined

  constructor(disk: SimulatedDisk, directory: string, now: () => number) {
    this.#disk = disk
    this.#directory = directory
    this.#now = now
  }

  /** Updates the backup, and runs `meanwhile` after `steps` steps. All intact batches in the files must be acknowledged. */
  update(topics: readonly TopicInUse[], steps: number, meanwhile: () => void): void {
    const partitions = topics.flatMap((topic) => topic.partitions)
    const ends = new Map(partitions.map((partition) => [partition, partition.model.acknowledged]))
    this.#held = undefined
    try {
      this.#run(steps, meanwhile)
    } catch (error) {
      // An unsynced topic may lose records that were already copied, so that its backup has diverged.
      const mayDiffer = partitions.some(({ hasLostEnd }) => hasLostEnd)
      if (!mayDiffer || !isWalrusError(error) || error.code !== 'INVALID_ARGUMENT') throw error
      this.#disk.removeTree(COPY)
      this.#run(0, () => {})
    }
    for (const partition of partitions) partition.hasLostEnd = false
    this.#disk.calmly(() => {
      this.#held = { topics, text: this.#describe(topics, ends) }
    })
  }

  #run(steps: number, meanwhile: () => void): void {
    this.#disk.makeDirectory(COPY)
    const place = { fs: this.#disk, directory: this.#directory, target: COPY }
    const running = backupLog({ ...place, verify: true, nowMs: this.#now() })
    for (let step = 0; running.next().done !== true; step++) if (step === steps) meanwhile()
  }

  /** Checks that the last completed backup has survived a power failure. */
  requireHeld(): void {
    if (this.#held === undefined) return
    const { topics, text } = this.#held
    this.#disk.calmly(() => requireEqual(this.#describe(topics), text, 'contents of the backup'))
  }

  /** Opens a clone of the backup and returns its contents. If given each partition's acknowledged end, also compares it with the model. */
  #describe(topics: readonly TopicInUse[], ends?: ReadonlyMap<PartitionInUse, number>): string {
    const disk = this.#disk.clone()
    const reports = [...verifyLog({ fs: disk, directory: COPY, nowMs: this.#now() })]
    const findings = reports.flatMap((report) => [
      ...report.findings,
      ...report.partitions.flatMap((partition) => partition.findings),
    ])
    requireEqual(findings.map(({ file, what }) => `${file} ${what}`).join(), '', 'findings in a backup')
    const held: unknown[] = []
    for (const topic of topics) {
      const { name } = topic.config
      const registry = loadRegistry(disk, path.join(COPY, name))
      for (const [number, partition] of topic.partitions.entries()) {
        const directory = path.join(COPY, name, String(number))
        const { segmentBytes, segmentEntries, now } = partition.options
        const limits = { segmentBytes, segmentEntries, now }
        const producersSince = registry?.since[number] ?? undefined
        const place = { fs: disk, directory, partition: number }
        const log = PartitionLog.open({ ...place, ...limits, recovery: 'strict', producersSince })
        const { offsetFirst: from, offsetNext: to } = log
        const { records } = readPartition(disk, directory, { from, to })
        if (ends !== undefined) {
          const end = ends.get(partition)!
          require(to >= end &&
            from <= partition.model.first, `the backup has ${from} to ${to}, ${end} at least expected`)
          requireRecords(partition, records, from, to)
          requireNames(topic, partition, log)
        }
        held.push([name, number, from, to, records])
      }
    }
    return JSON.stringify(held)
  }
}

/** Checks that each record is unchanged, and that each missing record is superseded by a newer one in the backup. */
function requireRecords({ model }: PartitionInUse, records: readonly FoundRecord[], from: number, to: number): void {
  const found = new Map(records.map((record) => [record.offset, record]))
  for (let offset = Math.max(from, model.first); offset < to; offset++) {
    const value = found.get(offset)?.value
    if (found.has(offset)) requireEqual(value, model.record(offset)?.value, `value at ${offset} in a backup`)
    else require(model.mayBeGone(offset, to), `the record at ${offset} is missing in a backup up to ${to}`)
  }
}

function requireNames({ ids }: TopicInUse, { model }: PartitionInUse, { offsetNext, producers }: PartitionLog): void {
  const offsets = new Set(Array.from({ length: offsetNext }, (_none, offset) => offset))
  for (const [name, id] of ids) {
    const last = model.lastSequenceAmong(name, offsets)
    requireEqual(producers.lastSequence(id), last, `last sequence of ${name} in a backup`)
  }
}
