// Detects and breaks cycles of asks among entities with `reentrant: false`, across threads and processes.
//
//   1. Each command of such an entity has a random token, as does each command that it asks. An ask carries its sender's token.
//   2. While such asks wait in a busy entity's mailbox, the entity sends a probe along each pending ask of its running command.
//   3. The receiver probes its own pending asks, and answers with the tokens of all commands that the ask is waiting for.
//   4. A waiting ask whose sender is among these can never be handled. It is removed from the mailbox and refused with `DEADLOCK`.
//
// A probe is an ordinary message that the entity's actor never sees.

import { WalrusError } from '@walrus-log/core'
import { traces, tracing } from '../journal/tracing.js'
import type { Alarm } from '../runtime/timer-queue.js'
import type { ReplyTarget } from '../system/kernel/asks.js'
import type { Cell } from '../system/kernel/cell.js'
import type { Envelope } from '../system/kernel/envelope.js'
import type { KernelParts } from '../system/kernel/parts.js'
import type { KeyEntry } from './storage/entry.js'

export const PROBE_METHOD = 'walrus:probe'

/** The first probe waits a random time between this delay and twice this delay, so that one entity detects a cycle before the others. */
const PROBE_AFTER_MS = 100
/** The delay doubles up to this limit while the same command keeps running. */
const PROBE_AFTER_MS_MAX = 1_000
const PROBE_TIMEOUT = { timeoutMs: 2_000 }
/** The longest cycle that probes can detect. A longer cycle is broken only when its asks time out. */
const CYCLE_LENGTH_MAX = 64

/** A command's token, and the names of the entities on the path to that command. */
type Awaited = [token: string, path: string[]]

/** The entity that an ask was sent to. */
interface Target {
  readonly key: string
  readonly topic: string
  request(method: string, args: unknown[], mark: undefined, options: { timeoutMs: number }): Promise<unknown>
}

/** A command that other messages may wait for. */
export class AwaitedCommand {
  readonly token: string
  /** The token of the command whose ask started this one. */
  readonly sender: string | undefined
  readonly #asks = new Set<{ target: Target }>()
  isOver = false

  constructor(token: string, sender: string | undefined) {
    this.token = token
    this.sender = sender
  }

  /** Tracks an ask from `send` until it settles. Rethrows errors from `send`. */
  ask(target: Target, replyTo: ReplyTarget, send: (replyTo: ReplyTarget) => void): void {
    const ask = { target }
    this.#asks.add(ask)
    const tracked: ReplyTarget = {
      resolve: (value) => {
        this.#asks.delete(ask)
        replyTo.resolve(value)
      },
      reject: (error) => {
        this.#asks.delete(ask)
        replyTo.reject(withCycleHint(error))
      },
    }
    try {
      send(tracked)
    } catch (error) {
      this.#asks.delete(ask)
      throw error
    }
  }

  /** Returns this command and the commands that it is waiting for. `seen` holds the tokens along the probe's path. Never rejects. */
  async awaited(seen: readonly string[]): Promise<Awaited[]> {
    if (seen.includes(this.token) || seen.length >= CYCLE_LENGTH_MAX) return []
    const probes = new Map<string, Promise<unknown>>()
    const found = [...this.#asks].map(async (ask): Promise<Awaited[]> => {
      const { target } = ask
      const name = nameOf(target.topic, target.key)
      if (!probes.has(name))
        probes.set(name, target.request(PROBE_METHOD, [...seen, this.token], undefined, PROBE_TIMEOUT))
      const awaited = (await probes.get(name)!.catch(() => [])) as Awaited[]
      return this.#asks.has(ask) ? awaited.map(([token, path]) => [token, [name, ...path]]) : []
    })
    const all = [...new Map((await Promise.all(found)).flat())]
    return this.isOver ? [] : [[this.token, []], ...all]
  }
}

/** Returns the command that is sending this ask, if other commands may be waiting for it. */
export function senderOf(method: string): AwaitedCommand | undefined {
  if (!tracing.isOn || method === PROBE_METHOD) return undefined
  const command = traces.getStore()?.command as AwaitedCommand | undefined
  return command?.isOver === false ? command : undefined
}

/**
 * Tracks those commands of one entity that other commands may wait for. Owned by the entity, which creates this tracker only if the entity
 * is not reentrant or is asked by a tracked command.
 *
 * Invariant: while `#waiting` is not empty and the entity is not reentrant, `#alarm` is set or a probe is in flight.
 */
export class Deadlocks {
  readonly #kernel: KernelParts
  readonly #name: string
  readonly #entry: KeyEntry
  readonly #isReentrant: boolean
  readonly #cellOf: () => Cell | undefined
  /** Keyed by ask number. `#waiting` has the sender tokens of queued messages, and `#running` has the commands that have started. */
  readonly #waiting = new Map<number, string>()
  readonly #running = new Map<number, AwaitedCommand>()
  #alarm: Alarm | undefined
  #isProbing = false

  constructor(
    kernel: KernelParts,
    topic: string,
    entry: KeyEntry,
    isReentrant: boolean,
    cellOf: () => Cell | undefined,
  ) {
    this.#kernel = kernel
    this.#name = nameOf(topic, entry.key)
    this.#entry = entry
    this.#isReentrant = isReentrant
    this.#cellOf = cellOf
  }

  onPosted(ask: number, sender: string): void {
    this.#waiting.set(ask, sender)
    if (!this.#isReentrant) this.#probeLater(PROBE_AFTER_MS)
  }

  /** Starts tracking the current command. A timer or hook has no ask, so it counts as running until the next command begins. */
  beginCommand(): AwaitedCommand | undefined {
    const ask = this.#cellOf()?.current?.ask ?? 0
    const sender = this.#waiting.get(ask)
    if (this.#isReentrant && sender === undefined) return undefined
    this.onHandled(0)
    this.#stopWaiting(ask)
    const command = new AwaitedCommand(this.#kernel.services.random().toString(36).slice(2), sender)
    this.#running.set(ask, command)
    return command
  }

  onHandled(ask: number): void {
    this.#stopWaiting(ask)
    const command = this.#running.get(ask)
    if (command === undefined) return
    command.isOver = true
    this.#running.delete(ask)
  }

  /** Answers a probe. The last token in `seen` is the sender's. */
  async awaitedBy(seen: readonly string[]): Promise<Awaited[]> {
    const commands = this.#isReentrant
      ? [...this.#running.values()].filter(({ sender }) => sender === seen.at(-1))
      : [this.#blocker].filter((command) => command !== undefined)
    return (await Promise.all(commands.map((command) => command.awaited(seen)))).flat()
  }

  /** The command that blocks the mailbox. Undefined while appends are in flight, because the command may only be waiting for the disk. */
  get #blocker(): AwaitedCommand | undefined {
    const cell = this.#cellOf()
    return cell?.isBusy && this.#entry.appends === 0 ? this.#running.get(cell.current?.ask ?? 0) : undefined
  }

  #stopWaiting(ask: number): void {
    if (!this.#waiting.delete(ask) || this.#waiting.size > 0) return
    this.#alarm?.cancel()
    this.#alarm = undefined
  }

  #probeLater(afterMs: number): void {
    if (this.#alarm !== undefined || this.#isProbing || this.#waiting.size === 0) return
    this.#alarm = this.#kernel.setAlarm(afterMs * (1 + this.#kernel.services.random()), async () => {
      const blocker = this.#blocker
      this.#alarm = undefined
      this.#isProbing = true
      const awaited = new Map(await blocker?.awaited([]))
      this.#isProbing = false
      const isStuck = blocker !== undefined && blocker === this.#blocker
      if (isStuck && awaited.size > 0) this.#refuse(awaited)
      this.#probeLater(isStuck ? Math.min(2 * afterMs, PROBE_AFTER_MS_MAX) : PROBE_AFTER_MS)
    })
  }

  #refuse(awaited: ReadonlyMap<string, string[]>): void {
    const { post } = this.#kernel
    const cell = this.#cellOf()!
    const pathOf = ({ ask }: Envelope): string[] | undefined => awaited.get(this.#waiting.get(ask) ?? '')
    const mailbox = Array.from({ length: cell.depth }, () => cell.take()!)
    cell.putBack(mailbox.filter((envelope) => pathOf(envelope) === undefined))
    for (const envelope of mailbox) {
      const path = pathOf(envelope)
      if (path === undefined) continue
      post.begin(cell, envelope)
      post.refuse(envelope, deadlock(envelope.method, [this.#name, ...path, this.#name]))
    }
  }
}

function nameOf(topic: string, key: string): string {
  return `${topic} ${JSON.stringify(key)}`
}

/** Adds a hint to a timeout, because probes cannot follow a cycle through a plain actor or a service. */
function withCycleHint(error: unknown): unknown {
  if (!(error instanceof WalrusError) || error.code !== 'ASK_TIMEOUT') return error
  const words = error.message.slice(error.code.length + 2)
  return new WalrusError(
    error.code,
    `${words}. An entity with reentrant: false was waiting for this answer, so check that the receiver does not wait for that entity in turn`,
    { cause: error.cause },
  )
}

function deadlock(method: string, cycle: readonly string[]): WalrusError {
  return new WalrusError(
    'DEADLOCK',
    `'${method}' was not handled, because it closes a cycle of asks (${cycle.join(' -> ')}) and ${cycle[0]} handles one command at a time; send one of these messages with tell, or make the entity reentrant`,
  )
}
