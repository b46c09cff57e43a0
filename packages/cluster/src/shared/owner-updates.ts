import type {
  OwnerState,
  OwnerUpdate,
  SentEvent,
  SharedCalls,
} from '@walrus-log/actors/internal/log/forward/protocol/sharing.js'
import { encodeError, systemErrorCode } from '@walrus-log/core'
import type { OwnerLink } from './election.js'
import type { HostMirror } from './host-mirror.js'
import { NO_TIMEOUT, type OwnerClient } from './owner-client.js'

/** Tells the host what the owner reports, and what this process's own attempts to become the owner do. */
export class OwnerUpdates implements SharedCalls {
  readonly #client: OwnerClient
  readonly #mirror: HostMirror
  #hasJoined = false
  /** The last failure that was reported. */
  #failure: string | undefined
  #asking: Promise<void> | undefined
  readonly #unread: OwnerUpdate[] = []
  #wake: () => void = () => {}

  constructor(client: OwnerClient, mirror: HostMirror) {
    this.#client = client
    this.#mirror = mirror
    mirror.onEvent = (event) => this.#add({ events: [event], topics: [] })
  }

  async join(): Promise<OwnerState> {
    const { election } = this.#client
    const abort = (): void => {
      if (election.failure !== undefined) throw election.failure
    }
    const state = await this.#client
      .repeat({ what: 'opening the log' }, ({ calls }) => calls.ask(undefined, 'state'), abort)
      .catch((error) => {
        throw systemErrorCode(error) === 'NO_QUORUM' ? (election.locked ?? error) : error
      })
    this.#take(state)
    return state
  }

  #take(state: OwnerState | undefined): void {
    if (state === undefined) return
    const { election } = this.#client
    this.#hasJoined = true
    this.#failure = undefined
    election.failure = undefined
    this.#mirror.takeState(state)
  }

  async news(): Promise<OwnerUpdate> {
    if (this.#unread.length === 0) {
      this.#asking ??= this.#client.ask(NO_TIMEOUT, 'news').then((update) => {
        this.#asking = undefined
        this.#add(update)
        this.#take(update.state)
        this.#mirror.takeEvents(update.events)
      })
      await new Promise<void>((resolve, reject) => {
        this.#wake = resolve
        this.#asking!.catch(reject)
      })
    }
    return this.#unread.shift()!
  }

  #add(update: OwnerUpdate): void {
    this.#unread.push(update)
    this.#wake()
  }

  onElectionChanged(): void {
    const { election } = this.#client
    // The preference may have changed since the greeting.
    if (election.link !== undefined) return election.prefer(election.isPreferred)
    const error = encodeError(election.failure)
    if (!this.#hasJoined || error.message === this.#failure) return
    this.#failure = error.message
    const event = { type: 'task-failed', task: 'owning the shared log', error }
    this.#add({ events: [event as SentEvent], topics: [] })
  }

  async prefer(isPreferred: boolean): Promise<void> {
    this.#client.election.prefer(isPreferred)
  }

  stored(waitsForever: boolean, changedTopic?: string): Promise<void> {
    return this.#mirror.stored(waitsForever, changedTopic)
  }

  changesStored(): Promise<void> {
    return this.#mirror.changesStored()
  }

  sentDirectly(frames: number): void {
    this.#client.hasChanged = true
    this.#directCalls?.ask(undefined, 'sentDirectly', frames).catch(() => {})
  }

  endDirect(): void {
    this.#directCalls?.ask(undefined, 'endDirect').catch(() => {})
  }

  /** A direct connection ends with its session, so these calls are not repeated. */
  get #directCalls(): OwnerLink['calls'] | undefined {
    const { link } = this.#client.election
    return link?.calls
  }

  async beginClosing(): Promise<void> {
    this.#mirror.beginClosing()
  }
}
