import { simulation } from '../runtime/simulation.js'
import type { KernelParts } from '../system/kernel/parts.js'

/** Which messages a draining shard has yet to finish: some from before the drain (`earlier`), only newer ones (`later`), or none. */
export type OpenWork = 'earlier' | 'later' | 'none'

export interface Drainable {
  /** Starts draining. Idempotent. */
  drain(): OpenWork
}

/** The time limit for a drain. It is less than the 10 s after which a stop is forced. */
const DRAIN_MS_MAX = 8_000
/** How long to wait for messages that arrived during the drain. The wait is short, because under load such messages never stop arriving. */
const LATER_MS_MAX = 500
const POLL_MS = 10

/**
 * Resolves when the shards can stop. Running handlers may still ask entities of the same shards, so the shards keep serving such messages
 * until those handlers have finished.
 */
export async function drain(kernel: KernelParts, shards: () => readonly Drainable[]): Promise<void> {
  const { services } = kernel
  const deadlineMs = services.nowMs() + DRAIN_MS_MAX
  let untilMs = services.nowMs() + LATER_MS_MAX
  for (let polls = 0; ; polls++) {
    const work = shards().map((shard) => shard.drain())
    const nowMs = services.nowMs()
    if (work.includes('earlier')) untilMs = Math.min(nowMs + LATER_MS_MAX, deadlineMs)
    if (nowMs >= untilMs || work.every((open) => open === 'none')) return
    const pause = new Promise<void>((resolve) => kernel.setAlarm(POLL_MS, resolve))
    // In the test kit, messages that take no time must finish while the clock stands still.
    await (polls === 0 ? simulation.unlessStalled(pause) : pause)
  }
}
