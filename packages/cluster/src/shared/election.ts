import type { Mirroring } from '@walrus-log/actors/internal/log/forward/protocol/sharing.js'
import {
  type AnswerMessage,
  backoffMs,
  Calls,
  type DirectoryLock,
  decodeError,
  systemErrorCode,
  type Timer,
  WalrusError,
} from '@walrus-log/core'
import { Owner, type OwnerEnd } from './owner.js'
import { CAN_OWN, type Greeting, type OwnerCalls, VERSIONS, type Welcome, YIELD } from './protocol.js'
import type { Channel, SharedMachine } from './shared-machine.js'

/** The pause between two searches for the owner. */
const SEARCH_MS_MIN = 1
const SEARCH_MS_MAX = 50
/** The pause after a failure. Until it ends, this process leaves the files to the others. */
const FAILED_MS_MIN = 250
const FAILED_MS_MAX = 5000
/** After a failure, how long a process neither asks nor offers to replace the owner. Each attempt interrupts all processes. */
const RETRY_OWNING_MS_MIN = 5000
const RETRY_OWNING_MS_MAX = 300_000
/** How long a process leaves the files to the one for which the owner makes way, and a command leaves them to the applications. */
const YIELD_MS = 1000

/** Rejects the calls in flight when their connection ends. They may or may not have been carried out. */
export const LOST = new WalrusError('ASK_TIMEOUT', 'the connection to the owner has ended; retry')

/** A connection to the owner. */
export interface OwnerLink {
  readonly calls: Calls<OwnerCalls>
  readonly channel: Channel
  readonly pid: number
  /** See `Welcome`. */
  readonly key: number
  /** Whether this process is the owner. */
  readonly isOwn: boolean
}

export interface ElectionOptions {
  machine: SharedMachine
  members(): number[]
  /** Called when `link` or `failure` has been set. */
  onChanged(): void
}

/**
 * Keeps this process connected to the owner of a shared log, and makes it the owner if there is none.
 *
 * Invariant: at most one process has an `#owner`, because of the owner's lock. No time limit decides that, so a frozen owner is never replaced.
 */
export class Election {
  link: OwnerLink | undefined
  /** Why this process could neither become the owner nor use it. Cleared when an owner has opened the files. */
  failure: unknown
  /** The last refusal of the owner's lock, while its holder cannot be reached. */
  locked: unknown
  /** See `SharedCalls.prefer`. */
  isPreferred = false
  /** Once another host has taken over the log in its store, no process may take it back by opening the files. */
  isFenced = false
  /** How the owners have had the log open since this process joined. Once it is mirrored, it stays so. */
  mirroring: Mirroring | undefined
  readonly #options: ElectionOptions
  readonly #running: Promise<void>
  #owner: Owner | undefined
  #channel: Channel | undefined
  #terms = 0
  #failures = 0
  #mayOwnAtMs = 0
  /** Whether the owner has dropped the last connection without a word, as it does without descriptors. */
  #wasDropped = false
  /** Whether this process lets the others try first when its owner ends. */
  #defers: boolean
  #retryOwning: Timer | undefined
  #isClosed = false
  #wake: () => void = () => {}

  constructor(options: ElectionOptions) {
    this.#options = options
    this.#defers = options.machine.isCommand === true
    // Start in a later tick, so that the caller can finish its own construction.
    this.#running = Promise.resolve().then(() => this.#run())
  }

  async #run(): Promise<void> {
    const { machine } = this.#options
    for (let searches = 0; !this.#isClosed;) {
      try {
        if (await this.#search()) searches = 0
        else await this.#pause(backoffMs(searches++, SEARCH_MS_MIN, SEARCH_MS_MAX))
      } catch (error) {
        this.failure = error
        this.#mayOwnAtMs = machine.nowMs() + backoffMs(this.#failures, FAILED_MS_MIN, FAILED_MS_MAX)
        this.#retryOwning?.cancel()
        this.#retryOwning = machine.after(backoffMs(this.#failures++, RETRY_OWNING_MS_MIN, RETRY_OWNING_MS_MAX), () => {
          this.#retryOwning = undefined
          this.prefer(this.isPreferred)
        })
        this.#options.onChanged()
        await this.#pause(SEARCH_MS_MAX)
      }
    }
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve
      this.#options.machine.after(this.#isClosed ? 0 : ms, resolve)
    })
  }

  /** Resolves to false if there is no owner yet. Otherwise resolves when that owner has ended. */
  async #search(): Promise<boolean> {
    const { machine } = this.#options
    const lock = this.isFenced || machine.nowMs() < this.#mayOwnAtMs ? undefined : this.#tryToOwn()
    if (lock !== undefined) return this.#own(lock)
    const channel = await machine.connect(this.#wasDropped && this.#canOwn())
    const wasAccepted = channel !== undefined && (await this.#use(channel, false))
    this.#wasDropped = channel !== undefined && !wasAccepted
    return wasAccepted
  }

  #tryToOwn(): DirectoryLock | undefined {
    try {
      return this.#options.machine.own()
    } catch (error) {
      if (systemErrorCode(error) !== 'LOCKED') throw error
      this.locked = error
      return undefined
    }
  }

  async #own(lock: DirectoryLock): Promise<true> {
    const { machine } = this.#options
    const start = { mirroring: this.mirroring, isLastResort: this.failure !== undefined }
    const owner = new Owner(machine, lock, `${machine.process}/${++this.#terms}`, start)
    this.#owner = owner
    this.#retryOwning?.cancel()
    this.#retryOwning = undefined
    const [client, server] = channelPair()
    owner.accept(server, true)
    const [end] = await Promise.all([owner.ended, this.#use(client, true)])
    this.#owner = undefined
    // If all processes have the same fault, the growing pause keeps them from passing the files around.
    if (owner.log !== undefined && end.reason !== 'unwell') this.#failures = 0
    if (end.reason === 'failed' || end.reason === 'unwell') throw end.error
    return true
  }

  /** Resolves when the connection has ended: to whether the owner had accepted it. */
  #use(channel: Channel, isOwn: boolean): Promise<boolean> {
    const { machine, members, onChanged } = this.#options
    const calls = new Calls<OwnerCalls>((_to, call) => channel.send(call))
    this.#channel = channel
    this.locked = undefined
    return new Promise((resolve, reject) => {
      const welcome = (answer: Welcome): void => {
        if (!('version' in answer))
          return reject(answer.refusal ? decodeError(answer.refusal) : incompatible(answer.pid, answer.versions))
        this.link = { calls, channel, pid: answer.pid, key: answer.key, isOwn }
        onChanged()
      }
      let hasOffered = false
      const offer = (): void => {
        hasOffered = this.#canOwn()
        calls.ask(undefined, 'canOwn', hasOffered).catch(() => {})
      }
      const receive = (message: unknown): void => {
        if (this.link?.channel !== channel) welcome(message as Welcome)
        else if ((message as unknown[])[0] === CAN_OWN[0]) offer()
        else if ((message as unknown[])[0] !== YIELD[0]) calls.receive(message as AnswerMessage)
        else this.#defer()
      }
      channel.listen(receive, () => {
        const wasAccepted = this.link?.channel === channel
        if (wasAccepted) this.link = undefined
        if (wasAccepted && this.#defers && !hasOffered) this.#defer()
        calls.rejectAll(LOST)
        resolve(wasAccepted)
      })
      if (this.#isClosed) return channel.close()
      const greeting = {
        versions: VERSIONS,
        process: machine.process,
        members: members(),
        isPreferred: this.#asksToOwn,
      }
      channel.send(greeting satisfies Greeting)
    })
  }

  #defer(): void {
    if (!this.#asksToOwn) this.#mayOwnAtMs = Math.max(this.#mayOwnAtMs, this.#options.machine.nowMs() + YIELD_MS)
  }

  /** A process that has just failed to open the files must not make a working owner give them up. */
  get #asksToOwn(): boolean {
    return this.isPreferred && this.#retryOwning === undefined && !this.isFenced
  }

  #canOwn(): boolean {
    const isWilling = this.#retryOwning === undefined && !this.isFenced && !this.#isClosed
    return isWilling && this.#options.machine.canOwn?.() !== false
  }

  /** The owner's process id, or 0 if there is none. */
  ownerPid(): number {
    return this.link?.pid ?? (this.failure === undefined ? this.#options.machine.ownerPid() : 0)
  }

  prefer(isPreferred: boolean): void {
    this.isPreferred = isPreferred
    // Until the owner has answered the greeting, there is no link, so `onChanged` must call this again.
    this.link?.calls.ask(undefined, 'prefer', this.#asksToOwn).catch(() => {})
  }

  /** Ends the pause in which this process leaves the files to the others. */
  stopDeferring(): void {
    this.#mayOwnAtMs = 0
    this.#defers = false
  }

  /** Rejects if this process is the owner, and cannot close the files cleanly. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#retryOwning?.cancel()
    this.#wake()
    let end: OwnerEnd | undefined
    if (this.#owner === undefined) this.#channel?.close()
    else end = await this.#owner.close({ reason: 'closed' })
    await this.#running
    if (end?.reason === 'closed' && end.error !== undefined) throw end.error
  }
}

function incompatible(pid: number, [min, max]: Greeting['versions']): WalrusError {
  return new WalrusError(
    'UNKNOWN_MESSAGE',
    `process ${pid} owns the shared log and speaks versions ${min} to ${max} of its protocol, but this one speaks ${VERSIONS[0]} to ${VERSIONS[1]}; upgrade by one release at a time, or stop the older processes first`,
  )
}

/** Connects the owner to its own process. Messages are delivered during `send`, and are not copied. */
function channelPair(): [Channel, Channel] {
  const listeners: Parameters<Channel['listen']>[] = []
  let isClosed = false
  const end = (own: number): Channel => ({
    send: (message) => void (isClosed || listeners[1 - own][0](message)),
    listen(...given) {
      listeners[own] = given
    },
    queuedBytes: 0,
    close() {
      if (isClosed) return
      isClosed = true
      for (const listener of listeners) listener?.[1]()
    },
  })
  return [end(0), end(1)]
}
