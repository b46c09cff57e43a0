import { setMaxListeners } from 'node:events'
import { assert, backoffMs, WalrusError } from '@walrus-log/core'
import { type Machine, pause } from '../machine.js'
import { PRUNED_KEY } from '../metadata/catalog.js'
import { isPrunable } from '../metadata/pruning.js'
import { type RegisterChange, Registers, type RegistersState } from '../metadata/registers.js'
import { Packr } from '../packr.js'
import type { ProposalResult, RaftEntry, Snapshot } from '../raft/raft.js'

/** This node's interface to the Raft group. Calls may be forwarded to the leader. */
export interface RaftGroup {
  /** Proposes an entry. Rejects, or resolves to a refusal, if there is currently no leader. */
  propose(data: Uint8Array): Promise<ProposalResult>
  /** The log index that must be applied before a read is linearizable. */
  readIndex(): Promise<number>
  compact(index: number, data: Uint8Array): void
}

/** The payload of a Raft log entry. */
export type RaftPayload = [node: number, generation: number, id: number, change: RegisterChange]

interface Pending {
  resolve: (isEffective: boolean) => void
}

/** A proposal that is not committed within this time is repeated, with exponential backoff. */
const RETRY_MS = 1000
const RETRY_MS_MAX = 16_000
/** Interval between checks for a leader. */
const PAUSE_MS = 100
/** The number of entries between snapshots. That many entries take up a few hundred KB. */
const ENTRIES_MAX = 1000

const packr = new Packr({ useRecords: false, moreTypes: false })

/** Whether the change is idempotent, which holds if it expects a version for each register that it sets. */
export function isRepeatable({ expected = [], set }: RegisterChange): boolean {
  const keys = new Set(expected.map(([key]) => key))
  return set.every(([key]) => keys.has(key))
}

/** A node's local view of the cluster's metadata, with methods to change it. The view may lag the leader. Callers need not know about Raft. */
export class Metadata {
  readonly registers = new Registers()
  readonly #machine: Machine
  readonly #node: number
  readonly #generation: number
  readonly #group: RaftGroup
  readonly #onChange: (keys: readonly string[]) => void
  readonly #pending = new Map<number, Pending>()
  /** Changes in flight, keyed by their JSON, so that identical requests share one proposal. */
  readonly #inFlight = new Map<string, Promise<boolean>>()
  #leaderPoll: Promise<void> | undefined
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
    group: RaftGroup
    /** Called after changes take effect, with the keys that they set or dropped. */
    onChange: (keys: readonly string[]) => void
  }) {
    this.#machine = options.machine
    this.#node = options.node
    this.#generation = options.generation
    this.#group = options.group
    this.#onChange = options.onChange
    // Lift the listener limit, because every change and read in flight adds a listener.
    setMaxListeners(0, this.#closed.signal)
  }

  /** The initial snapshot of a new cluster. */
  static founding(set: RegisterChange['set'] = []): Uint8Array {
    const registers = new Registers()
    if (set.length > 0) registers.apply({ set })
    return packr.pack(registers.state())
  }

  /** Encodes a change as a log entry's payload, to be committed together with a membership change. */
  entryOf(change: RegisterChange): Uint8Array {
    return packr.pack([this.#node, this.#generation, ++this.#changeLast, change] satisfies RaftPayload)
  }

  /** The index of the last entry applied to the registers. */
  get applied(): number {
    return this.#applied
  }

  /**
   * Resolves once the change is committed and applied to `registers`. The result is true if the change took effect. It may also be false if
   * this node lagged and learned of its own change from a snapshot, so check the registers before retrying. Without a majority, the call
   * keeps retrying until `signal` aborts, which leaves the outcome unknown.
   *
   * A change that expects a prunable register fails after any later pruning. Otherwise a delayed change could mistake a dropped register
   * for one that was never set.
   */
  change(wanted: RegisterChange, signal?: AbortSignal): Promise<boolean> {
    const { expected = [] } = wanted
    const pruned: [string, number] = [PRUNED_KEY, this.registers.versionOf(PRUNED_KEY)]
    const change = expected.some(([key]) => isPrunable(key)) ? { ...wanted, expected: [...expected, pruned] } : wanted
    if (signal !== undefined) return this.#whileOpen(this.#change(change, signal), signal)
    const text = JSON.stringify(change)
    const result =
      this.#inFlight.get(text) ?? this.#whileOpen(this.#change(change).finally(() => this.#inFlight.delete(text)))
    this.#inFlight.set(text, result)
    return result
  }

  async #change(change: RegisterChange, signal?: AbortSignal): Promise<boolean> {
    assert(isRepeatable(change), 'a change expects a version of each register that it sets')
    const id = ++this.#changeLast
    const data = packr.pack([this.#node, this.#generation, id, change] satisfies RaftPayload)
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
      for (let retries = 0; !isDecided;) {
        this.#requireOpen(signal)
        const isAccepted = await this.#tryPropose(data)
        const retryMs = backoffMs(retries, RETRY_MS, RETRY_MS_MAX)
        await Promise.race([decided, isAccepted ? pause(this.#machine, retryMs) : this.#waitForLeader()])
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

  /** Resolves once a leader responds. All callers share one polling loop. */
  #waitForLeader(): Promise<void> {
    const poll = async (): Promise<void> => {
      for (let hasLeader = false; !hasLeader && !this.#closed.signal.aborted;) {
        await pause(this.#machine, PAUSE_MS)
        hasLeader = await this.#group.readIndex().then(
          () => true,
          () => false,
        )
      }
      this.#leaderPoll = undefined
    }
    this.#leaderPoll ??= poll()
    return this.#leaderPoll
  }

  /**
   * Resolves once `registers` reflects everything that was committed before the call. Concurrent calls share one request. Without a
   * majority it keeps retrying until `signal` aborts.
   */
  refresh(signal?: AbortSignal): Promise<void> {
    if (signal?.aborted) return Promise.reject(signal.reason)
    if (signal !== undefined) return this.#whileOpen(this.refresh(), signal)
    if (this.#refreshing === undefined) {
      // A caller that arrives after the request was sent needs a new request.
      const refreshing = Promise.resolve().then(() => {
        this.#refreshing = undefined
        return this.#whileOpen(this.#refresh())
      })
      this.#refreshing = refreshing
    }
    return this.#refreshing
  }

  async #refresh(): Promise<void> {
    this.#requireOpen()
    try {
      const index = await this.#group.readIndex()
      if (index > this.#applied) await new Promise<void>((resolve) => this.#waiting.push({ index, resolve }))
    } catch {
      await this.#waitForLeader()
      // All waiting callers share the next request.
      await this.refresh()
    }
  }

  #requireOpen(signal?: AbortSignal): void {
    signal?.throwIfAborted()
    if (this.#closed.signal.aborted) throw closing()
  }

  /** Rejects as soon as the node closes or `signal` aborts, even if `work` is still running. */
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
    // Skip state that is already applied, which a restarted peer replays.
    if (index <= this.#applied) return
    const before = new Set(this.registers.keys())
    this.registers.restore(packr.unpack(data) as RegistersState)
    this.#applied = index
    this.#compacted = index
    this.#changed([...before, ...this.registers.keys()])
  }

  appliedEntries(entries: readonly RaftEntry[]): void {
    const keys: string[] = []
    for (const { index, data } of entries) {
      if (index <= this.#applied) continue
      this.#applied = index
      if (data === null) continue
      const [node, generation, id, change] = packr.unpack(data) as RaftPayload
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
    for (let at = this.#waiting.length - 1; at >= 0; at--) {
      if (this.#waiting[at].index <= this.#applied) this.#waiting.splice(at, 1)[0].resolve()
    }
    if (keys.length > 0) this.#onChange(keys)
  }

  close(): void {
    this.#closed.abort()
  }
}

const closing = (): WalrusError => new WalrusError('CLOSED', 'this node is closing; try another node')
