import { threadId } from 'node:worker_threads'
import { acceptPorts } from '../../../runtime/threads/offered-ports.js'
import { newPortName } from '../../../runtime/threads/port-name.js'
import type { GroupNotice, HostPlace, JoinRequest } from '../../client/group-messages.js'

/** One incarnation of a thread that has consumers. */
export type ConsumerThread = Pick<JoinRequest, 'client' | 'life'>

/** The links of the logs opened in this thread, by log number. */
const opened = new Map<number, GroupLinks<unknown>>()

/** The host's connections to the threads that have consumers. Notifies members of changes, and detects when a thread exits. */
export class GroupLinks<Service> {
  readonly place: HostPlace = { thread: threadId, log: newPortName() }
  /** The service that manages the groups. */
  readonly service: Service
  readonly #links = new Map<number, { life: number; send: (notice: GroupNotice) => void }>()
  readonly #onEnded: (thread: ConsumerThread) => Promise<void>
  readonly #stopTaking: () => void

  constructor(service: Service, onEnded: (thread: ConsumerThread) => Promise<void>) {
    this.service = service
    this.#onEnded = onEnded
    opened.set(this.place.log, this)
    // An attached thread connects when its first consumer joins a group.
    this.#stopTaking = acceptPorts(this.place.log, ({ thread, life }, port) => {
      this.add({ client: thread, life }, (notice) => port.postMessage(notice))
      for (const event of ['fenced', 'close']) port.once(event, () => void this.remove({ client: thread, life }))
    })
  }

  /** Returns the links of a log, if it was opened in this thread. */
  static local(place: HostPlace): GroupLinks<unknown> | undefined {
    return place.thread === threadId ? opened.get(place.log) : undefined
  }

  /** Registers a thread of this process that has consumers. `send` delivers its notices. */
  add({ client, life }: ConsumerThread, send: (notice: GroupNotice) => void): void {
    this.#links.set(client, { life, send })
  }

  /** Whether the thread is alive. */
  has({ client, life }: ConsumerThread): boolean {
    return this.#links.get(client)?.life === life
  }

  notify(thread: ConsumerThread, notice: GroupNotice): void {
    if (this.has(thread)) this.#links.get(thread.client)!.send(notice)
  }

  /** Called when the thread has exited, or has been fenced. */
  async remove(thread: ConsumerThread): Promise<void> {
    if (this.has(thread)) this.#links.delete(thread.client)
    if (opened.has(this.place.log)) await this.#onEnded(thread)
  }

  close(): void {
    opened.delete(this.place.log)
    this.#stopTaking()
  }
}
