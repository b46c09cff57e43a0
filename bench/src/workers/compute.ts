// The handler of the case `job-threads`. It imports nothing, so that a thread's start is the queue's own cost.

import type { WorkContext } from 'walrus-log'

/** A job either computes or saves. */
export type Task = { steps: number } | { saves: number }

export function compute(steps: number): number {
  let hash = 1
  for (let step = 0; step < steps; step++) hash = Math.imul(hash ^ step, 0x01000193) ^ (hash >>> 15)
  return hash
}

/** The time per call, in milliseconds. Each is awaited before the next. */
export async function timeCalls(calls: number, call: (index: number) => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  for (let index = 0; index < calls; index++) await call(index)
  return (performance.now() - startMs) / calls
}

export default (task: Task, { save }: WorkContext<number>): number | Promise<number> =>
  'steps' in task ? compute(task.steps) : timeCalls(task.saves, save)
