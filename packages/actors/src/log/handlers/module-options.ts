// The further options of a handler that is a module, for consumers and workers alike.

import { invalidOption } from '@walrus-log/core'
import { type HeapLimits, heapLimits } from '../../runtime/heap-limits.js'
import * as z from '../../runtime/schema.js'
import { invalid } from './handler-options.js'

/** Node itself needs more, so a smaller number was meant as megabytes. */
const MEMORY_BYTES_MIN = 2 ** 24

/** Options of a handler that is a module. */
export type ModuleOptions<Args = unknown> = {
  /** Copied to each thread or process like an actor's message, for the module's `onStart`. Default: undefined. */
  args?: Args | undefined
  /** Heap limits of each thread, as in `worker_threads`. Default: the log's `actors.resourceLimits`. */
  resourceLimits?: HeapLimits | undefined
  /**
   * With `'process'`, the module runs in `parallel` child processes, so that a crash, a hang or a leak in native code costs only one attempt.
   * Default: `'thread'`. See docs/guide/processes.md.
   */
  isolation?: 'thread' | 'process' | undefined
  /** With `isolation: 'process'`: a child whose resident memory exceeds this many bytes is ended and replaced. Default: no limit. */
  memoryBytesMax?: number | undefined
}

/** The type of a handler's module, such as `typeof import('./embed.js')`. */
export interface HandlerModule<Handler> {
  /** The handler. */
  readonly default: Handler
  /** A function that gets a `StartContext`, and is awaited in each thread or process before its first call. If it throws, the module has failed to load. */
  readonly onStart?: unknown
  /** A function that is awaited for up to ten seconds before a thread or process ends in order. If it throws, Walrus warns. */
  readonly onStop?: unknown
}

/** The `args` that a module's `onStart` declares. */
export type ArgsOfModule<Module> = Module extends { onStart(context: infer Context): unknown }
  ? Context extends { readonly args: infer Args }
    ? Args
    : unknown
  : unknown

export const moduleFields = () => ({
  args: z.optional(z.unknown()),
  resourceLimits: z.optional(heapLimits()),
  isolation: z.optional(z.enum(['thread', 'process'])),
  memoryBytesMax: z.optional(z.whole(MEMORY_BYTES_MIN)),
})

const NAMES = ['threads', 'args', 'resourceLimits', 'isolation', 'memoryBytesMax']

/** Takes options that have passed `moduleFields`. */
export function fillModuleOptions({ args, resourceLimits, isolation, memoryBytesMax }: ModuleOptions): ModuleOptions {
  if (memoryBytesMax !== undefined && isolation !== 'process')
    throw invalidOption('memoryBytesMax', "omitted, because it needs isolation: 'process'", memoryBytesMax)
  return { args, resourceLimits, isolation, memoryBytesMax }
}

/** The types allow a module's options beside a function, so they may be undefined, and their refusal says more than that they are unknown. */
export function withoutModuleOptions(options: object): object {
  if (typeof options !== 'object' || options === null || !NAMES.some((name) => name in options)) return options
  const others: Record<string, unknown> = { ...options }
  for (const name of NAMES) {
    if (others[name] !== undefined)
      throw invalid(
        name,
        `${name} is only for a module; instead of a function or a path, pass new URL('./handler.js', import.meta.url)`,
      )
    delete others[name]
  }
  return others
}
