import { backoffMs } from '@walrus-log/core'

// Decides what happens to an actor, or a segment writer, that has failed. Pure.

/** What happens when an actor fails: it restarts, continues with its state, stops, or makes its parent fail. */
export type OnFailure = 'restart' | 'resume' | 'stop' | 'escalate'

/** What happens when an actor fails. */
export interface SupervisionOptions {
  /** Default: `'restart'`. */
  onFailure?: OnFailure | undefined
  /** Limit on restarts within `windowMs`. Beyond it the actor is stopped and its parent is notified. Default: 8. */
  restartsMax?: number | undefined
  /** The window in which restarts are counted, in milliseconds. Default: 60,000. */
  windowMs?: number | undefined
  /** Delay before the first restart in a window, in milliseconds. It doubles with each further restart; half of it is random. */
  pauseMs?: number | undefined
  /** The longest delay before a restart, in milliseconds. */
  pauseMsMax?: number | undefined
}

/** Which children are affected when one of them fails. The parent chooses it for all its children. */
export type ChildrenStrategy = 'one-for-one' | 'all-for-one' | 'rest-for-one'

export interface FilledSupervision {
  readonly onFailure: OnFailure
  readonly restartsMax: number
  readonly windowMs: number
  readonly pauseMs: number
  readonly pauseMsMax: number
}

export const SUPERVISION_DEFAULTS: FilledSupervision = Object.freeze({
  onFailure: 'restart',
  restartsMax: 8,
  windowMs: 60_000,
  pauseMs: 50,
  pauseMsMax: 10_000,
})

export function fillSupervision(options: SupervisionOptions | undefined): FilledSupervision {
  if (options === undefined) return SUPERVISION_DEFAULTS
  return Object.freeze({
    onFailure: options.onFailure ?? SUPERVISION_DEFAULTS.onFailure,
    restartsMax: options.restartsMax ?? SUPERVISION_DEFAULTS.restartsMax,
    windowMs: options.windowMs ?? SUPERVISION_DEFAULTS.windowMs,
    pauseMs: options.pauseMs ?? SUPERVISION_DEFAULTS.pauseMs,
    pauseMsMax: options.pauseMsMax ?? SUPERVISION_DEFAULTS.pauseMsMax,
  })
}

export type Verdict =
  | { readonly action: 'restart'; readonly pauseMs: number; readonly history: readonly number[] }
  | { readonly action: 'resume' | 'stop' | 'escalate' }

export interface Failure {
  readonly options: FilledSupervision
  /** When it was restarted before, oldest first. */
  readonly history: readonly number[]
  readonly nowMs: number
  /** From 0 up to 1. */
  readonly random: number
  /** Whether there is a state to go on with: not where the actor had not started, or its thread has ended. */
  readonly hasState: boolean
  /** It has waited for a cluster in vain, which is no fault of its own, and takes too long to be repeated often. */
  readonly isOutage?: boolean
  /** It has only refused a message. Bad input must not slow it down, or end it. */
  readonly isRefusal?: boolean
}

/**
 * The rules: do what the options say, but restart instead of resuming if there is no state left, and stop instead of
 * restarting more than `restartsMax` times within the last `windowMs`. The verdict of a restart has the history with
 * this restart in it, unless an outage or a refusal has caused it.
 */
export function judge({ options, history, nowMs, random, hasState, isOutage, isRefusal }: Failure): Verdict {
  if (options.onFailure === 'stop' || options.onFailure === 'escalate') return { action: options.onFailure }
  if (options.onFailure === 'resume' && hasState) return { action: 'resume' }
  if (isRefusal) return { action: 'restart', pauseMs: 0, history }
  const within = history.filter((timeMs) => nowMs - timeMs < options.windowMs)
  if (within.length >= options.restartsMax) return { action: 'stop' }
  const pauseMs = pauseBefore(within.length, options, random)
  return { action: 'restart', pauseMs, history: isOutage ? within : [...within, nowMs] }
}

/** The first restart of a window waits for half of `pauseMs` and up to as much again, each further one for twice as long. */
function pauseBefore(restarts: number, options: FilledSupervision, random: number): number {
  const fullMs = backoffMs(restarts, options.pauseMs, options.pauseMsMax)
  return fullMs / 2 + (fullMs / 2) * random
}

/** The children that share the verdict of a failed one, in the order of their spawning, which is that of `children`. */
export function sharingFate<Child>(strategy: ChildrenStrategy, children: Iterable<Child>, failed: Child): Child[] {
  if (strategy === 'one-for-one') return [failed]
  const all = [...children]
  return strategy === 'all-for-one' ? all : all.slice(all.indexOf(failed))
}
