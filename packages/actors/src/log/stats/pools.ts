import { PoolGauges } from '@walrus-log/core'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import { emitWarning } from '../../runtime/threads/thread-warnings.js'

const gauges = new WeakMap<SharedMemory, PoolGauges>()

/** This thread's gauges of a log's pools. Any thread warns, and those of the host's thread are also metrics. */
export function poolsOf(memory: SharedMemory): PoolGauges {
  return gauges.getOrInsertComputed(
    memory,
    () => new PoolGauges((words) => emitWarning({ words, code: 'WALRUS_POOL' })),
  )
}
