import * as z from './schema.js'

export type HeapLimits = {
  /** Limit on the main heap, in MB. Default: Node's. */
  maxOldGenerationSizeMb?: number | undefined
  /** Limit on the heap for recently created objects, in MB. Default: Node's. */
  maxYoungGenerationSizeMb?: number | undefined
  /** Size of the memory for generated code, in MB. Default: Node's. */
  codeRangeSizeMb?: number | undefined
  /** Limit on the thread's stack, in MB. Default: Node's. */
  stackSizeMb?: number | undefined
}

const megabytes = z.later(() => z.optional(z.number().check(z.minimum(1))))

export const heapLimits = z.later(() =>
  z.optionsOf<HeapLimits>()({
    maxOldGenerationSizeMb: megabytes(),
    maxYoungGenerationSizeMb: megabytes(),
    codeRangeSizeMb: megabytes(),
    stackSizeMb: megabytes(),
  }),
)
