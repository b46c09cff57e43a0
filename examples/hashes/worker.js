import { availableParallelism } from 'node:os'
import { chains, walrus } from './jobs.js'

chains.work(new URL('./mine.js', import.meta.url), {
  parallel: availableParallelism(),
  timeoutMs: 600_000, // ends a runaway job that is never cancelled
  resourceLimits: { maxOldGenerationSizeMb: 256 },
})

// The deadline must cover one block, not a whole chain.
process.once('SIGTERM', () => walrus.close({ drainMs: 25_000 }))
