import assert from 'node:assert/strict'
import type { OpenOptions } from '@walrus-log/actors'
import type { RelayRequest } from '@walrus-log/actors/internal/log/forward/protocol/relay.js'
import { Relays } from '#cluster/relay/relays.js'
import type { TortureCounts, Trace } from '../../../../core/test/simulation/run-seeds.js'
import type { Random } from '../../../../core/test/support/random.js'
import { OneHost, TIMEOUT_MS } from '../one-host.js'
import { Ledger } from './ledger.js'
import { Excuses } from './rules/errors.js'
import { TaskRuns } from './rules/queue.js'
import { Repeats } from './rules/repeats.js'

/** Longer than any fault that does not hand the log to the standby. */
export const LEASE_MS = 32_000
export const STORE = {
  url: 's3://bucket',
  endpoint: 'http://127.0.0.1:1',
  credentials: { accessKeyId: 'simulated', secretAccessKey: 'simulated' },
  everyMs: 500,
  leaseMs: LEASE_MS,
  timeoutMs: TIMEOUT_MS,
}
/** What has not happened after this long never will. */
export const SETTLE_MS_MAX = 120_000

/** `mirror` has an object store and a standby host. `truncate` opens the log with that `recovery`. */
export type Setup = 'plain' | 'mirror' | 'truncate'

const OPTIONS: Record<Setup, OpenOptions> = { plain: {}, mirror: { store: STORE }, truncate: { recovery: 'truncate' } }

const callRelay = Relays.prototype.call

export interface Variant {
  /** Whether some processes lack the relay. */
  isMixed: boolean
  /** Whether the counters have the durability `store`, if there is a store. */
  areCountersSafe: boolean
}

/** What the applications, the faults and the rules of one story share. */
export class Scene {
  readonly host: OneHost
  readonly ledger = new Ledger()
  readonly excuses: Excuses
  readonly repeats: Repeats
  readonly taskRuns: TaskRuns
  readonly isMixed: boolean
  readonly areCountersSafe: boolean
  /** Whether a shard has answered through the relay. */
  hasRelayed = false
  readonly #counts: TortureCounts
  #trace: Trace | undefined
  #failure: unknown

  constructor(
    readonly random: Random,
    readonly setup: Setup,
    variant: Variant,
    counts: TortureCounts,
    trace: Trace | undefined,
  ) {
    this.isMixed = variant.isMixed
    this.areCountersSafe = variant.areCountersSafe && setup === 'mirror'
    this.host = new OneHost(random, OPTIONS[setup])
    this.excuses = new Excuses(this.host.clock)
    this.repeats = new Repeats(this.host.clock, this.excuses)
    this.taskRuns = new TaskRuns(this.excuses)
    this.#counts = counts
    this.#trace = trace
    const scene = this
    Relays.prototype.call = function (partition, request) {
      // An owner of 0.6.0 has no relay either.
      if (scene.host.owner?.log.client.machine.openChannel === undefined) return null
      const [op, , , answers] = request as RelayRequest
      if (op === 'serve' && answers.length > 0) scene.hasRelayed = true
      return callRelay.call(this, partition, request)
    }
  }

  get nowMs(): number {
    return this.host.clock.nowMs()
  }

  say(line: string): void {
    this.#trace?.(`${this.nowMs.toFixed(1)} ms: ${line}`)
  }

  count(what: string): void {
    this.#counts.faults.set(what, (this.#counts.faults.get(what) ?? 0) + 1)
  }

  /** Ends the story after the present event. */
  readonly fail = (error: unknown): void => {
    this.#failure ??= error
  }

  /** Runs a rule from inside a process, which would otherwise take the violation for an error of its own. */
  check(rule: () => void): void {
    try {
      rule()
    } catch (error) {
      this.fail(error)
    }
  }

  release(): Promise<void> {
    this.#trace = undefined
    Relays.prototype.call = callRelay
    return this.host.release()
  }

  /** See `OneHost.pass`. */
  async pass(ms: number, isSo = () => false): Promise<boolean> {
    const result = await this.host.pass(ms, () => this.#failure !== undefined || isSo())
    if (this.#failure !== undefined) throw this.#failure
    return result
  }

  async until(what: string, isSo: () => boolean, ms = SETTLE_MS_MAX): Promise<void> {
    assert(await this.pass(ms, isSo), `timed out waiting until ${what}`)
  }

  async settled<Result>(what: string, work: Promise<Result>): Promise<Result> {
    let isSettled = false
    const settle = (): void => {
      isSettled = true
    }
    work.then(settle, settle)
    await this.until(what, () => isSettled)
    return work
  }
}
