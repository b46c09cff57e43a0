import { setMaxListeners } from 'node:events'
import { assert, backoffMs, WalrusError } from '@walrus-log/core'
import { type Machine, pause } from '../machine.js'
import { PRUNED_KEY } from '../metadata/catalog.js'
import { isPrunable } from '../metadata/pruning.js'
import { type Change, Registers, type RegistersState } from '../metadata/registers.js'
import { Packr } from '../packr.js'
import type { Entry, Proposed, Snapshot } from '../raft/raft.js'

/** The group of peers, as one node reaches it: it may have to ask the leader, wherever that is. */
export interface Group {
  /** Rejects, or is refused, where there is no leader now. */
  propose(data: Uint8Array): Promise<Proposed>
  /** The index up to which the registers have to be applied for an answer that is true now. */
  readIndex(): Promise<number>
  compact(index: number, data: Uint8Array): void
}

/** An entry of the log. */
export type Decided = [node: number, generation: number, id: number, change: Change]

interface Pending {
  resolve: (isEffective: boolean) => void
}

/** What was proposed and is not decided by then is proposed again, and after twice as long once more. */
const AGAIN_MS = 1000
const AGAIN_MS_MAX = 16_000
/** Between two looks for a leader. */
const PAUSE_MS = 100
/** Entries between two snapshots: some hundred KB in all. */
const ENTRIES_MAX = 1000

const packr = new Packr({ useRecords: false, moreTypes: false })

/** Whether it takes effect once, however often it is decided: it expects a version of each register that it sets. */
export function isRepeatable({ expected = [], set }: Change): boolean {
  const keys = new Set(expected.map(([key]) => key))
  return set.every(([key]) => keys.has(key))
}

/**
 * The cluster's metadata on one node: a local copy that is as new as the peers' messages, and the way to change it. Nothing above this
 * knows how the replicas are kept equal.
 */
export class Metadata {
  readonly registers = new Registers()
  readonly #machine: Machine
  readonly #node: number
  readonly #generation: number
  readonly #group: Group
  readonly #onChange: (keys: readonly string[]) => void
  readonly #pending = new Map<number, Pending>()
  /** Changes in flight, by their text: identical requests share one. */
  readonly #wishes = new Map<string, Promise<boolean>>()
  #leading: Promise<void> | undefined
  #changeLast = 0
  #applied = 0
  #compacted = 0
  readonly #waiting: { index: number; resolve: () => void }[] = []
  #refreshing: Promise<void> | undefined
  readonly #closed = new AbortController()

  constructor(options: {
    machine: Machine
    node: number
    generation: number
    group: Group
    /** After changes that took effect, with the keys that they set or dropped. */
    onChange: (keys: readonly string[]) => void
  }) {
    this.#machine = options.machine
    this.#node = options.node
    this.#generation = options.generation
    this.#group = options.group
    this.#onChange = options.onChange
    // Each change and each question that is under way.
    setMaxListeners(0, this.#closed.signal)
  }

  /** What a cluster begins with. */
  static founding(set: Change['set'] = []): Uint8Array {
    const registers = new Registers()
    if (set.length > 0) registers.apply({ set })
    return packr.pack(registers.state())
  }

  /** A change as it stands in the log, for an entry that has it beside other members. */
  entryOf(change: Change): Uint8Array {
    return packr.pack([this.#node, this.#generation, ++this.#changeLast, change] satisfies Decided)
  }

  /** Up to this entry, the registers are what the cluster has decided. */
  get applied(): number {
    return this.#applied
  }

  /**
   * Resolves when the cluster has decided on the change, to whether it took effect: that is seen in `registers` then. False may also
   * come where this node was far behind, and learned of its own change by a snapshot: look at the registers before the next
   * attempt. Keeps retrying while there is no majority, until `signal` aborts; the outcome is unknown then.
   *
   * A change that expects a register which can be pruned fails after any later pruning. Otherwise it could arrive late, and take a dropped
   * register for one that was never set.
   */
  change(wanted: Change, signal?: AbortSignal): Promise<boolean> {
    const { expected = [] } = wanted
    const pruned: [string, number] = [PRUNED_KEY, this.registers.versionOf(PRUNED_KEY)]
    const change = expected.some(([key]) => isPrunable(key)) ? { ...wanted, expected: [...expected, pruned] } : wanted
    if (signal !== undefined) return this.#whileOpen(this.#change(change, signal), signal)
    const text = JSON.stringify(change)
    const wish =
      this.#wishes.get(text) ?? this.#whileOpen(this.#change(change).finally(() => this.#wishes.delete(text)))
    this.#wishes.set(text, wish)
    return wish
  }

  async #change(change: Change, signal?: AbortSignal): Promise<boolean> {
    assert(isRepeatable(change), 'a change expects a version of each register that it sets')
    const id = ++this.#changeLast
    const data = packr.pack([this.#node, this.#generation, id, change] satisfies Decided)
    let isDecided = false
    const decided = new Promise<boolean>((resolve) => {
      this.#pending.set(id, {
        resolve: (isEffective) => {
          isDecided = true
          resolve(isEffective)
        },
      })
    })
    try {
      for (let retries = 0; !isDecided; ) {
        this.#requireGoingOn(signal)
        const isAccepted = await this.#tryPropose(data)
        const againMs = backoffMs(retries, AGAIN_MS, AGAIN_MS_MAX)
        await Promise.race([decided, isAccepted ? pause(this.#machine, againMs) : this.#led()])
        if (isAccepted) retries++
      }
      return await decided
    } finally {
      this.#pending.delete(id)
    }
  }

  async #tryPropose(data: Uint8Array): Promise<boolean> {
    try {
      return (await this.#group.propose(data)).refused === undefined
    } catch {
      return false
    }
  }

  /** Resolves when there is a leader that answers. One looks for it for all who wait. */
  #led(): Promise<void> {
    const look = async (): Promise<void> => {
      for (let isLed = false; !isLed && !this.#closed.signal.aborted; ) {
        await pause(this.#machine, PAUSE_MS)
        isLed = await this.#group.readIndex().then(
          () => true,
          () => false,
        )
      }
      this.#leading = undefined
    }
    this.#leading ??= look()
    return this.#leading
  }

  /**
   * Resolves when `registers` has all that was decided before the call. Questions of the same moment
   * share an answer. Keeps retrying while there is no majority, until `signal` aborts.
   */
  refresh(signal?: AbortSignal): Promise<void> {
    if (signal?.aborted) return Promise.reject(signal.reason)
    if (signal !== undefined) return this.#whileOpen(this.refresh(), signal)
    if (this.#refreshing === undefined) {
      // A caller that arrives after the question was sent needs another one.
      const refreshing = Promise.resolve().then(() => {
        this.#refreshing = undefined
        return this.#whileOpen(this.#refresh())
      })
      this.#refreshing = refreshing
    }
    return this.#refreshing
  }

  async #refresh(): Promise<void> {
    this.#requireGoingOn()
    try {
      const index = await this.#group.readIndex()
      if (index > this.#applied) await new Promise<void>((resolve) => this.#waiting.push({ index, resolve }))
    } catch {
      await this.#led()
      // All who have waited share the next question.
      await this.refresh()
    }
  }

  #requireGoingOn(signal?: AbortSignal): void {
    signal?.throwIfAborted()
    if (this.#closed.signal.aborted) throw closing()
  }

  /** Rejects as soon as the node closes, or `signal` aborts, whatever is still under way then. */
  #whileOpen<Value>(work: Promise<Value>, signal?: AbortSignal): Promise<Value> {
    return new Promise((resolve, reject) => {
      const close = (): void => reject(signal?.aborted ? signal.reason : closing())
      const signals = [this.#closed.signal, ...(signal ? [signal] : [])]
      for (const each of signals) each.addEventListener('abort', close, { once: true })
      if (signals.some(({ aborted }) => aborted)) close()
      void work.then(resolve, reject).finally(() => {
        for (const each of signals) each.removeEventListener('abort', close)
      })
    })
  }

  restored({ index, data }: Snapshot): void {
    // A restarted peer repeats what is already known here.
    if (index <= this.#applied) return
    const before = new Set(this.registers.keys())
    this.registers.restore(packr.unpack(data) as RegistersState)
    this.#applied = index
    this.#compacted = index
    this.#changed([...before, ...this.registers.keys()])
  }

  appliedEntries(entries: readonly Entry[]): void {
    const keys: string[] = []
    for (const { index, data } of entries) {
      if (index <= this.#applied) continue
      this.#applied = index
      if (data === null) continue
      const [node, generation, id, change] = packr.unpack(data) as Decided
      const isEffective = this.registers.apply(change)
      if (isEffective) for (const [key] of change.set) keys.push(key)
      if (isEffective) for (const key of change.drop ?? []) keys.push(key)
      if (node === this.#node && generation === this.#generation) this.#pending.get(id)?.resolve(isEffective)
    }
    this.#changed(keys)
    if (this.#applied < this.#compacted + (this.#machine.sooner?.(ENTRIES_MAX) ?? ENTRIES_MAX)) return
    this.#compacted = this.#applied
    this.#group.compact(this.#applied, packr.pack(this.registers.state()))
  }

  #changed(keys: readonly string[]): void {
    for (let place = this.#waiting.length - 1; place >= 0; place--) {
      if (this.#waiting[place].index <= this.#applied) this.#waiting.splice(place, 1)[0].resolve()
    }
    if (keys.length > 0) this.#onChange(keys)
  }

  close(): void {
    this.#closed.abort()
  }
}

const closing = (): WalrusError => new WalrusError('CLOSED', 'this node is closing; try another node')
