import { inOrder, systemErrorCode, type TopicConfig, TopicStore, type WatermarkPlaces } from '@walrus-log/core'
import type { Machine } from '../machine.js'
import { type Catalog, partitionKey, topicId } from '../metadata/catalog.js'
import { markFileOf } from '../replication/storage/synced-offset.js'
import type { MaintenanceQueue } from './maintenance-queue.js'

export interface DeletedTopicsOptions {
  machine: Machine
  catalog: Catalog
  /** The node's log directory. */
  directory: string
  watermarks: WatermarkPlaces
  maintenance: MaintenanceQueue
  onRemovalFailed: (topic: string, error: unknown) => void
}

const RETRY_MS = 1000

/** Removes the files of deleted topics, even those deleted while the node was down. Topics unknown to the metadata are left alone. */
export class DeletedTopics {
  readonly #options: DeletedTopicsOptions
  /** The last removal attempt for each topic name, until it has succeeded. */
  readonly #removals = new Map<string, Promise<void>>()
  /** Removals run one at a time, because each also finishes any interrupted ones. */
  readonly #inOrder = inOrder()
  #isClosed = false

  constructor(options: DeletedTopicsOptions) {
    this.#options = options
  }

  /** Removes the topic's files once no replica has them open, and retries until they are gone. */
  remove(topic: string, released?: Promise<unknown>): void {
    const { machine, onRemovalFailed } = this.#options
    const removal = Promise.allSettled([released, this.#removals.get(topic)]).then(() =>
      this.#inOrder(() => this.#remove(topic)),
    )
    this.#removals.set(topic, removal)
    const isLast = (): boolean => this.#removals.get(topic) === removal
    removal.then(
      () => isLast() && this.#removals.delete(topic),
      (error) => {
        if (this.#isClosed) return
        onRemovalFailed(topic, error)
        machine.after(RETRY_MS, () => {
          if (isLast()) this.remove(topic)
        })
      },
    )
  }

  /** Resolves once a new topic can use the name. Rejects if the last attempt failed. */
  async removed(topic: string): Promise<void> {
    await this.#removals.get(topic)
  }

  async #remove(topic: string): Promise<void> {
    const { machine, catalog, directory, watermarks, maintenance } = this.#options
    const { fs } = machine
    const { count, untilMs } = catalog.deletionsOf(topic)!
    const config = this.#configOf(topic)
    const isThere = config !== undefined && config.createdMs <= untilMs
    const isInterrupted = fs.list(directory).some((name) => name.startsWith(`.deleted-${topic}.`))
    if (!isThere && !isInterrupted) return
    await maintenance.run('', 'removeTopic', directory, isThere ? topic : null, machine.dateMs())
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
      const store = new TopicStore(machine.fs, directory)
      return store.has(topic) ? store.get(topic) : undefined
    } catch (error) {
      // On a case-insensitive file system, the folder may belong to another topic.
      if (['UNKNOWN_TOPIC', 'INVALID_ARGUMENT'].includes(systemErrorCode(error))) return undefined
      throw error
    }
  }

  close(): void {
    this.#isClosed = true
  }
}
