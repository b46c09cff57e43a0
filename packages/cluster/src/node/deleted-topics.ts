import { inOrder, systemErrorCode, type TopicConfig, TopicStore, type WatermarkPlaces } from '@walrus-log/core'
import type { Machine } from '../machine.js'
import { type Catalog, partitionKey, topicId } from '../metadata/catalog.js'
import { markFileOf } from '../replication/storage/synced-offset.js'
import type { MaintenanceQueue } from './maintenance-queue.js'

export interface DeletedTopicsOptions {
  machine: Machine
  catalog: Catalog
  /** Of the node's log. */
  directory: string
  watermarks: WatermarkPlaces
  chores: MaintenanceQueue
  onKept: (topic: string, error: unknown) => void
}

const AGAIN_MS = 1000

/**
 * Removes a node's files of the topics that the metadata says were deleted, also of those that were while the node was away. A topic that
 * the metadata only does not know is left alone.
 */
export class DeletedTopics {
  readonly #options: DeletedTopicsOptions
  /** By name: the last attempt. */
  readonly #removals = new Map<string, Promise<void>>()
  /** One at a time, because each one also finishes those that were interrupted. */
  readonly #inOrder = inOrder()
  #isClosed = false

  constructor(options: DeletedTopicsOptions) {
    this.#options = options
  }

  /** Begins when no replica has the files any more, and tries again until they are gone. */
  remove(topic: string, released?: Promise<unknown>): void {
    const { machine, onKept } = this.#options
    const removal = Promise.allSettled([released, this.#removals.get(topic)]).then(() =>
      this.#inOrder(() => this.#remove(topic)),
    )
    this.#removals.set(topic, removal)
    removal.catch((error) => {
      if (this.#isClosed) return
      onKept(topic, error)
      machine.after(AGAIN_MS, () => {
        if (this.#removals.get(topic) === removal) this.remove(topic)
      })
    })
  }

  /** Resolves when the name is free for a new topic's files; rejects if the last attempt has failed. */
  async removed(topic: string): Promise<void> {
    await this.#removals.get(topic)
  }

  async #remove(topic: string): Promise<void> {
    const { machine, catalog, directory, watermarks, chores } = this.#options
    const { fs } = machine
    const { count, untilMs } = catalog.deletionsOf(topic)!
    const config = this.#configOf(topic)
    const isThere = config !== undefined && config.createdMs <= untilMs
    const isInterrupted = fs.list(directory).some((name) => name.startsWith(`.deleted-${topic}.`))
    if (!isThere && !isInterrupted) return
    await chores.run('', 'removeTopic', directory, isThere ? topic : null, machine.dateMs())
    if (!isThere) return
    watermarks.free(config)
    for (let partition = 0; partition < config.partitions; partition++) {
      const mark = markFileOf(directory, partitionKey(topicId(topic, count - 1), partition))
      if (fs.exists(mark)) fs.remove(mark)
    }
  }

  #configOf(topic: string): TopicConfig | undefined {
    const { machine, directory } = this.#options
    try {
      return new TopicStore(machine.fs, directory).get(topic)
    } catch (error) {
      // Where the file system ignores case, the folder may be another topic's.
      if (['UNKNOWN_TOPIC', 'INVALID_ARGUMENT'].includes(systemErrorCode(error))) return undefined
      throw error
    }
  }

  close(): void {
    this.#isClosed = true
  }
}
