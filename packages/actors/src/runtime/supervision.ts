import { backoffMs } from '@walrus-log/core'

// Decides what happens to an actor, or a segment writer, that has failed. Pure.

/** What happens when an actor fails: it restarts, continues with its state, stops, or makes its parent fail. */
export type OnFailure = 'restart' | 'resume' | 'stop' | 'escalate'

/** What happens when an actor fails. */
export interface SupervisionOptions {
  /**
   * `'restart'` starts the actor again with fresh state, after a delay; its refs stay valid. `'resume'` continues with the same state.
   * `'stop'` ends the actor and notifies its watchers. `'escalate'` fails its parent. Default: `'restart'`.
   */
  onFailure?: OnFailure | undefined
  /** Limit on restarts within `windowMs`. If it is exceeded, the actor is stopped and its parent is notified. Default: 8. */
  restartsMax?: number | undefined
  /** The window in which restarts are counted, in milliseconds. Default: 60,000. */
  windowMs?: number | undefined
  /**
   * Delay before the first restart in a window, in milliseconds. It doubles with each restart, and is randomly shortened by up to half.
   * Default: 50.
   */
  pauseMs?: number | undefined
  /** The longest delay before a restart, in milliseconds. Default: 10,000. */
  pauseMsMax?: number | undefined
}

/**
 * Which children are affected when one of them fails. The parent chooses it for all its children. `'one-for-one'` affects only that child,
 * `'all-for-one'` all children, and `'rest-for-one'` that child and those spawned after it.
 */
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
  /** The times of earlier restarts, oldest first. */
  readonly history: readonly number[]
  readonly nowMs: number
  /** A random number in [0, 1). */
  readonly random: number
  /** Whether there is state to resume with. False if the actor had not started, or its thread has ended. */
  readonly hasState: boolean
  /** The actor timed out waiting for a cluster. The actor is not at fault, and such timeouts are too slow to cause a restart loop. */
  readonly isOutage?: boolean
  /** The actor is not at fault either, but may fail again at once. */
  readonly isDiskFull?: boolean
  /** The thread has ended during a call whose crashes a consumer counts. The consumer will find the record, if it is at fault. */
  readonly isCounted?: boolean
  /** The actor only rejected a message. Bad input must not delay or stop the actor. */
  readonly isRefusal?: boolean
}

/** With the default `pauseMs`, an actor on a full disk restarts about once or twice a second. */
const DISK_FULL_DOUBLINGS = 4

/**
 * Applies `onFailure`, with two exceptions: an actor without state restarts instead of resuming, and one that has had `restartsMax`
 * restarts within `windowMs` stops. A restart is added to the returned history, unless an outage, a full disk, a rejected message
 * or a counted crash caused it.
 */
export function judge(failure: Failure): Verdict {
  const { options, history, nowMs, random, hasState, isOutage, isDiskFull, isCounted, isRefusal } = failure
  if (options.onFailure === 'stop' || options.onFailure === 'escalate') return { action: options.onFailure }
  if (options.onFailure === 'resume' && hasState) return { action: 'resume' }
  if (isRefusal) return { action: 'restart', pauseMs: 0, history }
  const within = history.filter((timeMs) => nowMs - timeMs < options.windowMs)
  if (within.length >= options.restartsMax && !(isCounted && options.restartsMax > 0)) return { action: 'stop' }
  const pauseMs = pauseBefore(isDiskFull ? DISK_FULL_DOUBLINGS : within.length, options, random)
  return { action: 'restart', pauseMs, history: isOutage || isDiskFull || isCounted ? within : [...within, nowMs] }
}

/** Exponential backoff from `pauseMs`, jittered to between 50 % and 100 %. */
function pauseBefore(restarts: number, options: FilledSupervision, random: number): number {
  const fullMs = backoffMs(restarts, options.pauseMs, options.pauseMsMax)
  return fullMs / 2 + (fullMs / 2) * random
}

/** The children affected by the verdict on `failed`. Both `children` and the result are in spawn order. */
export function affectedChildren<Child>(strategy: ChildrenStrategy, children: Iterable<Child>, failed: Child): Child[] {
  if (strategy === 'one-for-one') return [failed]
  const all = [...children]
  return strategy === 'all-for-one' ? all : all.slice(all.indexOf(failed))
}
