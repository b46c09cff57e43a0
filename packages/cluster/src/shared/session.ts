import type { DistantMember } from '@walrus-log/actors'
import type { OwnedLog } from '@walrus-log/actors/internal/log/raw/served-log.js'
import type { OwnerState, OwnerUpdate, SentEvent } from '@walrus-log/actors/internal/log/shared/sharing.js'
import { type AnswerMessage, answerCall, type CallMessage, WalrusError } from '@walrus-log/core'
import type { OwnerGroups } from './owner-groups.js'
import type { Greeting, OwnerCalls } from './protocol.js'
import type { Channel } from './shared-machine.js'

/** What a session needs of its owner. */
export interface SessionOwner {
  readonly opened: Promise<OwnedLog>
  readonly log: OwnedLog | undefined
  readonly isClosing: boolean
  readonly groups: OwnerGroups
  state(log: OwnedLog): OwnerState
  preferenceChanged(): void
}

type SessionCalls = Omit<OwnerCalls, keyof OwnedLog['calls']>

/** Limits on what is kept for a client that does not ask for its news. The oldest events are dropped. */
const EVENTS_MAX = 1000
const TOPICS_MAX = 1000
/** The calls that are answered while the files are being opened. */
const EARLY = ['ping', 'news', 'prefer']

/**
 * The owner's end of one process's connection. Calls start in the order in which they arrive. When the connection ends, the process's
 * consumers leave their groups at once, because that proves that it has died or closed the log.
 */
export class OwnerSession {
  isPreferred: boolean
  /** The version of the protocol that both sides speak. */
  readonly version: number
  readonly #owner: SessionOwner
  readonly #channel: Channel
  readonly #isOwn: boolean
  readonly #members = new Set<number>()
  readonly #unclaimed: Set<number>
  /** The calls that arrived before the files were open. Undefined once they have started. */
  #early: CallMessage[] | undefined
  readonly #events: SentEvent[] = []
  #topics: Set<string> | 'all' = 'all'
  #hasStateChanged = true
  #wake: (() => void) | undefined

  constructor(owner: SessionOwner, channel: Channel, greeting: Greeting, version: number, isOwn: boolean) {
    this.version = version
    this.isPreferred = greeting.isPreferred
    this.#owner = owner
    this.#channel = channel
    this.#isOwn = isOwn
    this.#unclaimed = owner.groups.expect(greeting.process, greeting.members)
    if (owner.log !== undefined) return
    this.#early = []
    void owner.opened.then(() => {
      const early = this.#early ?? []
      this.#early = undefined
      for (const call of early) this.receive(call)
    })
  }

  receive(message: unknown): void {
    if (!isCall(message)) return this.#channel.close()
    const [, , name, args] = message
    if (this.#owner.isClosing && name !== 'ping') return
    if (this.#early !== undefined && !EARLY.includes(name)) {
      // A batch is valid only during its call.
      const copies = name === 'append' ? [...args.slice(0, -1), Buffer.from(args.at(-1) as Buffer)] : args
      return void this.#early.push(['call', message[1], name, copies])
    }
    const methods = Object.hasOwn(this.#methods, name) ? this.#methods : this.#owner.log!.calls
    answerCall(Object.hasOwn(methods, name) ? methods : { [name]: unknownCall }, message, this.#answer)
  }

  readonly #answer = (answer: AnswerMessage): void => {
    if (answer[0] === 'answer' || !this.#owner.isClosing) this.#channel.send(answer)
  }

  readonly #methods: { [Name in keyof SessionCalls]: (...args: Parameters<SessionCalls[Name]>) => unknown } = {
    ping: () => {},
    state: () => this.#state(),
    news: () => this.#nextUpdate(),
    prefer: (isPreferred) => {
      this.isPreferred = isPreferred
      this.#owner.preferenceChanged()
    },
    attend: (member) => this.#attend(member),
    leave: (id) => this.#leave(id),
    groups: (topic) => this.#owner.groups.groups(topic),
    changeGroup: (change) => this.#owner.groups.change(change),
    askMembers: (request) => this.#owner.groups.ask(request),
    answerQuestion: (answer) => this.#owner.groups.answer(answer),
  }

  async #attend(member: DistantMember): Promise<unknown> {
    const { id } = member
    this.#members.add(id)
    try {
      const attendance = await this.#owner.groups.attend(member, () => this.#members.has(id))
      if (attendance !== null) this.#unclaimed.delete(id)
      return attendance
    } catch (error) {
      this.#leave(id)
      throw error
    }
  }

  #leave(id: number): void {
    this.#unclaimed.delete(id)
    if (this.#members.delete(id) && !this.#owner.isClosing) this.#owner.groups.leave(id)
  }

  #state(): OwnerState | undefined {
    const { log } = this.#owner
    if (log === undefined) return undefined
    const { handle, ...state } = this.#owner.state(log)
    return this.#isOwn ? { ...state, handle } : state
  }

  async #nextUpdate(): Promise<OwnerUpdate> {
    const hasUpdate = (): boolean => this.#events.length > 0 || (this.#hasStateChanged && this.#owner.log !== undefined)
    while (!hasUpdate()) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    const state = this.#state()
    const events = this.#events.splice(0)
    if (state === undefined) return { events, topics: [] }
    const topics = this.#topics === 'all' ? 'all' : [...this.#topics]
    this.#topics = new Set()
    this.#hasStateChanged = false
    return { state, events, topics }
  }

  report(event: SentEvent): void {
    if (this.#events.push(event) > EVENTS_MAX) this.#events.shift()
    this.#wake?.()
  }

  topicChanged(topic: string): void {
    if (this.#topics !== 'all' && this.#topics.add(topic).size > TOPICS_MAX) this.#topics = 'all'
    this.stateChanged()
  }

  stateChanged(): void {
    this.#hasStateChanged = true
    this.#wake?.()
  }

  end(): void {
    this.#early &&= []
    for (const id of [...this.#members]) this.#leave(id)
  }
}

function isCall(message: unknown): message is CallMessage {
  if (!Array.isArray(message)) return false
  const [kind, id, name, args] = message
  return kind === 'call' && Number.isSafeInteger(id) && typeof name === 'string' && Array.isArray(args)
}

function unknownCall(): never {
  throw new WalrusError('UNKNOWN_MESSAGE', "the shared log's owner does not know this call; upgrade all its processes")
}
