import { threadId } from 'node:worker_threads'
import { newPortName, takePorts } from '../../../runtime/threads/offered-ports.js'
import type { HostPlace, JoinRequest, Notice } from '../../client/group-messages.js'

/** One life of a thread that has consumers. */
export type ConsumerThread = Pick<JoinRequest, 'client' | 'life'>

/** Those of the logs that were opened in this thread, by number. */
const opened = new Map<number, GroupLinks<unknown>>()

/** The host's ways to the threads that have consumers: it tells members of changes, and learns when a thread has ended. */
export class GroupLinks<Owner> {
  readonly place: HostPlace = { thread: threadId, log: newPortName() }
  /** Who keeps the groups. */
  readonly owner: Owner
  readonly #links = new Map<number, { life: number; send: (notice: Notice) => void }>()
  readonly #onEnded: (thread: ConsumerThread) => Promise<void>
  readonly #stopTaking: () => void

  constructor(owner: Owner, onEnded: (thread: ConsumerThread) => Promise<void>) {
    this.owner = owner
    this.#onEnded = onEnded
    opened.set(this.place.log, this)
    // A thread that is attached to this log will have consumers.
    this.#stopTaking = takePorts(this.place.log, ({ thread, life }, port) => {
      this.add({ client: thread, life }, (notice) => port.postMessage(notice))
      port.once('close', () => void this.remove({ client: thread, life }))
    })
  }

  /** Those of a log that was opened in this thread. */
  static local(place: HostPlace): GroupLinks<unknown> | undefined {
    return place.thread === threadId ? opened.get(place.log) : undefined
  }

  /** A thread of this process has consumers, and is told of what concerns them by `send`. */
  add({ client, life }: ConsumerThread, send: (notice: Notice) => void): void {
    this.#links.set(client, { life, send })
  }

  /** Whether the thread lives. */
  has({ client, life }: ConsumerThread): boolean {
    return this.#links.get(client)?.life === life
  }

  notify(thread: ConsumerThread, member: Notice): void {
    if (this.has(thread)) this.#links.get(thread.client)!.send(member)
  }

  /** The thread has ended. */
  async remove(thread: ConsumerThread): Promise<void> {
    if (this.has(thread)) this.#links.delete(thread.client)
    if (opened.has(this.place.log)) await this.#onEnded(thread)
  }

  close(): void {
    opened.delete(this.place.log)
    this.#stopTaking()
  }
}
