import type { Timer } from '@walrus-log/core'
import { DueAlarm, type DueClock } from '../../../runtime/due-alarm.js'
import type { QueuePort } from '../protocol/messages.js'

/** How often the alarms look whether the clock has jumped. A thousand idle queues may have theirs set. */
const DUE_RECHECK_MS = 10_000
const EXPIRY_RECHECK_MS = 600_000

type TimerPort = Pick<QueuePort, 'clock' | 'tickMs' | 'pollMs'>

/** What the timers ask of the service. */
export interface TimedService {
  requestTurn(): void
  /** Runs the action in the next turn. */
  inTurn(action: (nowMs: number) => void): void
  /** The periodic check. */
  tick(nowMs: number): void
  /** Answers the workers' long polls. */
  endPolls(): void
}

/**
 * Owns the timers that begin a service's turns, except those of `EntryPacer`. Each turn sets the ones that it needs, so an idle queue has none. Pure.
 *
 * Invariant: `#tickTimer` and `#pollTimer` stay set until their actions have run in a turn, so neither action is in the inbox twice.
 */
export class ServiceTimers {
  readonly #port: TimerPort
  readonly #service: TimedService
  readonly #dueAlarm: DueAlarm
  readonly #expiryAlarm: DueAlarm
  #tickTimer: Timer | undefined
  #pollTimer: Timer | undefined

  constructor(port: TimerPort, service: TimedService) {
    const { requestTurn } = service
    this.#port = port
    this.#service = service
    // If the clock is set back, a turn restarts the rate.
    this.#dueAlarm = new DueAlarm(rechecking(port.clock, DUE_RECHECK_MS), requestTurn, requestTurn)
    this.#expiryAlarm = new DueAlarm(rechecking(port.clock, EXPIRY_RECHECK_MS), requestTurn)
  }

  /** Both are dates, and infinite for no alarm. */
  setAlarms(dueMs: number, expiryMs: number): void {
    this.#dueAlarm.set(dueMs)
    this.#expiryAlarm.set(expiryMs)
  }

  scheduleTick(): void {
    const { clock, tickMs } = this.#port
    if (tickMs !== undefined) this.#tickTimer ??= clock.after(tickMs, () => this.#service.inTurn(this.#tick))
  }

  scheduleEndOfPolls(): void {
    const { clock, pollMs } = this.#port
    if (pollMs !== undefined) this.#pollTimer ??= clock.after(pollMs, () => this.#service.inTurn(this.#endPolls))
  }

  readonly #tick = (nowMs: number): void => {
    this.#tickTimer = undefined
    this.#service.tick(nowMs)
  }

  readonly #endPolls = (): void => {
    this.#pollTimer = undefined
    this.#service.endPolls()
  }

  cancel(): void {
    for (const timer of [this.#dueAlarm, this.#expiryAlarm, this.#tickTimer, this.#pollTimer]) timer?.cancel()
  }
}

const rechecking = (clock: DueClock, recheckMs: number): DueClock => ({
  dateMs: () => clock.dateMs(),
  after: (ms, action) => clock.after(ms, action),
  recheckMs: Math.max(clock.recheckMs ?? 0, recheckMs),
})
