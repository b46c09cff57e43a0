// The manifest, and how a commit changes it. Writer and follower run the same code.
//
// Invariants:
//   file.bytes = the sum of its extents' lengths
//   epoch = the last of fences <= commit
//   fences.length <= FENCES_MAX

import {
  bytesOf,
  type FileRow,
  fileOf,
  type ManifestCheckpoint,
  type ManifestCommit,
  placeOf,
  type Splice,
  type StagedRange,
} from './formats.js'
import { damagedFrameError } from './frame.js'
import { checkpointKey, commitKey, IN_COMMIT, KIND, LENGTH, LOCATION_NUMBERS, POSITION, SERIAL } from './keys.js'
import type { FileName, Manifest, ManifestUpdate, PartitionOffsets, StoredFile, Tenure } from './types.js'

interface Partition extends PartitionOffsets {
  readonly files: Map<string, StoredFile>
}

/** Limit on retained fences. `StoreWriter` makes an extra check in case more takeovers than this have happened while it was paused. */
export const FENCES_MAX = 1024

export const newUpdate = (): ManifestUpdate => ({ isReloaded: false, state: new Set(), partitions: new Map() })
export const offsetsOf = ({ partition, first, next, meta }: PartitionOffsets): PartitionOffsets => ({
  partition,
  first,
  next,
  meta,
})
export const pathOf = ({ partition, name }: FileName): string => `${partition}/${name}`

/** The index in `locations` of the extent that starts at `position`; `locations.length` at the end of the file, and -1 inside an extent. */
export function boundaryAt(locations: readonly number[], position: number): number {
  let at = 0
  let reached = 0
  for (; reached < position && at < locations.length; at += LOCATION_NUMBERS) reached += locations[at + LENGTH]
  return reached === position ? at : -1
}

/** Undefined if the splice does not fit the file. */
function spliced(old: StoredFile | undefined, splice: Splice, commit: number, dataAt: number): StoredFile | undefined {
  const base = old?.id === splice.id ? old : undefined
  const kept = base?.locations ?? []
  const added = [...splice.locations]
  for (let at = 0; at < added.length; at += LOCATION_NUMBERS) {
    if (added[at + KIND] !== IN_COMMIT) continue
    added[at + SERIAL] = commit
    added[at + POSITION] += dataAt
  }
  const from = boundaryAt(kept, splice.from)
  const to = boundaryAt(kept, Math.min(splice.from + bytesOf(added), base?.bytes ?? 0))
  if (from === -1 || to === -1) return undefined
  const locations = kept.slice(0, from).concat(added, kept.slice(to))
  const { partition, name, id, isSealed, isSettled, meta = base?.meta ?? '' } = splice
  return { partition, name, id, bytes: bytesOf(locations), isSealed, isSettled, meta, locations }
}

export class ManifestState implements Manifest {
  commit = 0
  tenure: Tenure | undefined
  /** The random id of the last fence's writer. */
  writer = ''
  isClosed = false
  /** The commits that are never collected. */
  fences: readonly number[] = []
  /** Set if the last fence directly followed a clean close, and thus had no writer to stop. The next fence replaces it in `fences`. */
  isFenceSpare = false
  /** Keyed by `placeOf`. */
  readonly staged = new Map<string, StagedRange>()
  readonly state = new Map<string, string>()
  readonly partitions = new Map<string, Partition>()

  /** Does not load the files; use `addRows` for those. */
  static of(checkpoint: ManifestCheckpoint): ManifestState {
    const {
      commit,
      tenure,
      writer,
      isClosed,
      fences,
      isFenceSpare = false,
      staged = [],
      state,
      partitions,
    } = checkpoint
    const manifest = Object.assign(new ManifestState(), { commit, tenure, writer, isClosed, fences, isFenceSpare })
    manifest.#stage(staged)
    for (const [name, value] of state) manifest.state.set(name, value)
    for (const offsets of partitions) manifest.#setOffsets(offsets)
    return manifest
  }

  get epoch(): number {
    return this.fences.at(-1) ?? 0
  }

  file({ partition, name }: FileName): StoredFile | undefined {
    return this.partitions.get(partition)?.files.get(name)
  }

  *files(): Generator<StoredFile> {
    for (const { files } of this.partitions.values()) yield* files.values()
  }

  addRows(rows: readonly FileRow[]): void {
    for (const row of rows) {
      const file = fileOf(row)
      const partition = this.partitions.get(file.partition)
      if (partition === undefined)
        throw damagedFrameError(checkpointKey(this.commit), `lacks the partition of ${pathOf(file)}`)
      partition.files.set(file.name, file)
    }
  }

  /**
   * Validates the next commit, whose data starts at `dataAt`, without changing anything. The returned function applies the commit, records
   * the changes in `update`, and returns the files that were replaced or removed.
   */
  prepare(commit: ManifestCommit, dataAt: number): (update: ManifestUpdate) => StoredFile[] {
    const key = commitKey(commit.commit)
    const follows =
      commit.fence === undefined
        ? commit.epoch === this.epoch && commit.writer === this.writer && this.tenure !== undefined && !this.isClosed
        : commit.epoch === commit.commit && commit.fence.logId === (this.tenure ?? commit.fence).logId
    if (commit.commit !== this.commit + 1 || !follows) throw damagedFrameError(key, 'belongs to another log or history')
    const survivor = this.survivors(commit)
    const hasPartition = this.partitionsAfter(commit)
    const files = (commit.splices ?? []).map((splice) => {
      const file = hasPartition(splice.partition) && spliced(survivor(splice), splice, commit.commit, dataAt)
      if (!file) throw damagedFrameError(key, `does not fit the file ${pathOf(splice)}`)
      return file
    })
    return (update) => this.#apply(commit, files, update)
  }

  /** Returns a file lookup that reflects the given removals. */
  survivors({
    removePartitions,
    removeFiles,
  }: Pick<ManifestCommit, 'removePartitions' | 'removeFiles'>): (name: FileName) => StoredFile | undefined {
    const partitions = new Set(removePartitions)
    const paths = new Set(removeFiles?.map(pathOf))
    return (name) => (partitions.has(name.partition) || paths.has(pathOf(name)) ? undefined : this.file(name))
  }

  partitionsAfter(edits: Pick<ManifestCommit, 'removePartitions' | 'partitions'>): (partition: string) => boolean {
    const removed = new Set(edits.removePartitions)
    const added = new Set(edits.partitions?.map(({ partition }) => partition))
    return (partition) => added.has(partition) || (this.partitions.has(partition) && !removed.has(partition))
  }

  #apply(commit: ManifestCommit, files: readonly StoredFile[], update: ManifestUpdate): StoredFile[] {
    const replaced: StoredFile[] = []
    const touch = (partition: string): Set<string> => update.partitions.getOrInsertComputed(partition, () => new Set())
    const replace = (name: FileName, file?: StoredFile): void => {
      const old = this.file(name)
      if (old !== undefined) replaced.push(old)
      if (file !== undefined) this.partitions.get(name.partition)?.files.set(name.name, file)
      else if (!this.partitions.get(name.partition)?.files.delete(name.name)) return
      touch(name.partition).add(name.name)
    }
    this.commit = commit.commit
    if (commit.fence !== undefined) {
      this.tenure = commit.fence
      this.writer = commit.writer
      const kept = this.isFenceSpare ? this.fences.slice(0, -1) : this.fences
      this.fences = [...kept.slice(1 - FENCES_MAX), commit.commit]
      this.isFenceSpare = this.isClosed
      if (commit.staged === undefined) this.staged.clear()
    }
    this.isClosed = commit.isClosing === true
    for (const place of commit.unstaged ?? []) this.staged.delete(place)
    this.#stage(commit.staged ?? [])
    for (const partition of commit.removePartitions ?? []) {
      for (const file of this.partitions.get(partition)?.files.values() ?? []) replace(file)
      if (this.partitions.delete(partition)) touch(partition)
    }
    for (const name of commit.removeFiles ?? []) replace(name)
    for (const [name, value] of commit.state ?? []) {
      if (value === null) this.state.delete(name)
      else this.state.set(name, value)
      update.state.add(name)
    }
    for (const offsets of commit.partitions ?? []) {
      this.#setOffsets(offsets)
      touch(offsets.partition)
    }
    for (const file of files) replace(file, file)
    return replaced
  }

  #stage(extents: readonly StagedRange[]): void {
    for (const extent of extents) this.staged.set(placeOf(extent, extent.from), extent)
  }

  #setOffsets(offsets: PartitionOffsets): void {
    const files = this.partitions.get(offsets.partition)?.files ?? new Map()
    this.partitions.set(offsets.partition, { ...offsetsOf(offsets), files })
  }
}
