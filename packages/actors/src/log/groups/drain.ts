// The first step of `walrus.close({ drainMs })`: lets a thread's handlers finish their running calls, from the start of a pipeline to its end.

import type { TopicConfig } from '@walrus-log/core'
import { withinDeadline } from '../../runtime/deadline.js'
import { performance } from '../../runtime/timers.js'

/**
 * A handler's last commit may wait for room in a buffer, so the handlers that free buffers go on for longer. Each turn begins when the
 * earlier ones have finished, and at the latest after its share of the time, so that one slow call cannot use up the time of all others.
 */
const LATEST_START = { first: 0, 'buffer-readers': 0.25, sinks: 0.5 }

export type DrainTurn = keyof typeof LATEST_START

/** The turn of a handler that reads this topic, and is not a sink. */
export const drainTurnOf = ({ bufferBytes }: Pick<TopicConfig, 'bufferBytes'>): DrainTurn =>
  bufferBytes ? 'buffer-readers' : 'first'

export interface Drainable {
  /** Undefined if there is nothing to drain. */
  readonly drainTurn?: DrainTurn | undefined
  /** Starts no more calls. Settles once the running ones have finished, and their outcomes are stored. May be called again. */
  drain?(): Promise<unknown>
}

/** Resolves when all have finished, or after `drainMs`. Never rejects, because each handler's own promise reports its failure. */
export async function drainInTurns(handlers: ReadonlySet<Drainable>, drainMs: number): Promise<void> {
  const startMs = performance.now()
  const turns = Object.keys(LATEST_START) as DrainTurn[]
  for (const at of turns.keys()) {
    // Each turn also takes the handlers that have started meanwhile.
    const due = [...handlers].filter(({ drainTurn }) => drainTurn !== undefined && turns.indexOf(drainTurn) <= at)
    if (due.length === 0) continue
    const leftMs = startMs + drainMs * (LATEST_START[turns[at + 1]] ?? 1) - performance.now()
    await withinDeadline(Promise.allSettled(due.map((handler) => handler.drain!())), Math.max(Math.ceil(leftMs), 0))
  }
}
