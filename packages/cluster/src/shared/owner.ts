import type { OwnedLog } from '@walrus-log/actors/internal/log/raw/served-log.js'
import type { LogEvent } from '@walrus-log/actors/internal/log/shared/events.js'
import type { OwnerState } from '@walrus-log/actors/internal/log/shared/sharing.js'
import { type DirectoryLock, encodeError, type Timer } from '@walrus-log/core'
import { OwnerGroups } from './owner-groups.js'
import { commonVersion, isGreeting, VERSIONS, type Welcome, YIELD } from './protocol.js'
import { OwnerSession, type SessionOwner } from './session.js'
import type { Channel, SharedMachine } from './shared-machine.js'

/** How often the statistics are compared with those that the clients have. */
const STATS_MS = 1000

/** Why a process is no longer the owner. */
export type OwnerEnd =
  /** It closed the log, or made way for a preferred process or a new socket. With `error`, its files did not close cleanly. */
  | { reason: 'closed' | 'yielded'; error?: unknown }
  /** It could not open the files, or a writer failed for good. */
  | { reason: 'failed'; error: unknown }

/**
 * One term of a process as the owner of a shared log. It has the files open, and answers the calls of every process, including its own.
 *
 * Invariant: it holds the owner's lock as long as it listens, has connections, or may write.
 */
export class Owner implements SessionOwner {
  readonly groups: OwnerGroups
  /** Resolves when the files are open. Never settles if that fails. */
  readonly opened: Promise<OwnedLog>
  /** Set when `opened` resolves. */
  log: OwnedLog | undefined
  isClosing = false
  /** Resolves once the lock is released. */
  readonly ended: Promise<OwnerEnd>
  readonly #machine: SharedMachine
  readonly #lock: DirectoryLock
  readonly #term: string
  readonly #channels = new Map<Channel, OwnerSession | undefined>()
  #own: OwnerSession | undefined
  #wasPreferred = false
  #stopListening: (() => void) | undefined
  #statsTimer: Timer | undefined
  #statsText = ''
  #onOpened!: (log: OwnedLog) => void
  #onEnding!: (end: OwnerEnd) => void

  constructor(machine: SharedMachine, lock: DirectoryLock, term: string) {
    this.#machine = machine
    this.#lock = lock
    this.#term = term
    this.opened = new Promise((resolve) => {
      this.#onOpened = resolve
    })
    this.groups = new OwnerGroups(machine, this.opened)
    this.ended = this.#run(
      new Promise((resolve) => {
        this.#onEnding = resolve
      }),
    )
  }

  async #run(ending: Promise<OwnerEnd>): Promise<OwnerEnd> {
    let log: OwnedLog
    try {
      // Listen first, so that the other processes can tell a long recovery from an owner that does not run.
      this.#stopListening = await this.#machine.listen(
        (channel) => this.accept(channel, false),
        () => void this.close({ reason: 'yielded' }),
      )
      log = await this.#machine.openLog({
        lock: { release: () => this.#release() },
        onEvent: (event) => this.#onEvent(event),
        onTopicChanged: (topic) => {
          for (const session of this.#sessions()) session.topicChanged(topic)
        },
        members: (name, createdMs) => this.groups.members(name, createdMs),
      })
    } catch (error) {
      this.isClosing = true
      this.#release()
      return { reason: 'failed', error }
    }
    this.log = log
    this.#onOpened(log)
    this.#compareStats()
    const end = await ending
    this.#statsTimer?.cancel()
    this.groups.close()
    try {
      await log.close()
      return end
    } catch (error) {
      return { error, ...end }
    } finally {
      this.#release()
    }
  }

  /** Calls that arrive from now on, or that fail, are not answered. Their callers repeat them at the next owner. */
  close(end: OwnerEnd): Promise<OwnerEnd> {
    this.isClosing = true
    this.#onEnding(end)
    return this.ended
  }

  #release(): void {
    // Stop listening first, because that removes the socket's file, which could otherwise be the next owner's.
    this.#stopListening?.()
    this.#stopListening = undefined
    this.#lock.release()
    for (const channel of [...this.#channels.keys()]) channel.close()
  }

  /** `isOwn` means that the client is this process. */
  accept(channel: Channel, isOwn: boolean): void {
    let session: OwnerSession | undefined
    this.#channels.set(channel, undefined)
    const greet = (greeting: unknown): void => {
      const { pid } = this.#machine
      const version = isGreeting(greeting) ? commonVersion(greeting.versions) : undefined
      if (version === undefined || !isGreeting(greeting)) {
        channel.send({ versions: VERSIONS, pid } satisfies Welcome)
        return channel.close()
      }
      session = new OwnerSession(this, channel, greeting, version, isOwn)
      this.#channels.set(channel, session)
      if (isOwn) this.#own = session
      channel.send({ version, pid } satisfies Welcome)
      this.preferenceChanged()
    }
    channel.listen(
      (message) => (session === undefined ? greet(message) : session.receive(message)),
      () => {
        this.#channels.delete(channel)
        session?.end()
      },
    )
  }

  #sessions(): OwnerSession[] {
    return [...this.#channels.values()].filter((session) => session !== undefined)
  }

  preferenceChanged(): void {
    const sessions = this.#sessions()
    if (this.isClosing || this.#own === undefined) return
    if (this.#own.isPreferred !== this.#wasPreferred) for (const session of sessions) session.stateChanged()
    this.#wasPreferred = this.#own.isPreferred
    if (this.#wasPreferred || !sessions.some(({ isPreferred }) => isPreferred)) return
    for (const [channel, session] of this.#channels) if (session !== undefined) channel.send(YIELD)
    void this.close({ reason: 'yielded' })
  }

  state(log: OwnedLog): OwnerState {
    return { ...log.state(), term: this.#term, pid: this.#machine.pid, isPreferred: this.#own?.isPreferred === true }
  }

  #onEvent(event: LogEvent): void {
    const sent = 'error' in event && event.error !== undefined ? { ...event, error: encodeError(event.error) } : event
    for (const session of this.#sessions()) session.report(sent as Parameters<OwnerSession['report']>[0])
    // A plain log would stay unusable until it is reopened. Here the next owner reopens it.
    if (event.type === 'writer-failed') void this.close({ reason: 'failed', error: event.error })
  }

  readonly #compareStats = (): void => {
    const text = JSON.stringify(this.log!.state().stats)
    if (text !== this.#statsText) for (const session of this.#sessions()) session.stateChanged()
    this.#statsText = text
    this.#statsTimer = this.#machine.after(STATS_MS, this.#compareStats)
  }
}
