// Decides how a handler's process is started, and refuses where none can be.

import { fileURLToPath } from 'node:url'
import { invalidOption, requireChildPermission, requireNetPermission, WalrusError } from '@walrus-log/core'
import { entryUrl } from '../../runtime/entries.js'
import type { HeapLimits } from '../../runtime/heap-limits.js'
import { IS_NODE, processFlags } from '../../runtime/threads/thread-flags.js'
import { CHILD_VARIABLE } from './messages.js'

/** V8's young generation has the size of three semi-spaces. */
const SEMI_SPACES = 3

/** For `process.execPath`. */
export interface ChildCommand {
  args: string[]
  env: Record<string, string>
}

const refusal = (message: string): WalrusError => new WalrusError('INVALID_ARGUMENT', message, { field: 'isolation' })

/** Throws `INVALID_ARGUMENT`. */
export function childCommand(memoryBytesMax: number | undefined, limits: HeapLimits | undefined): ChildCommand {
  // In the last two, `process.execPath` would start the application again.
  if (!IS_NODE || 'electron' in process.versions || process.getBuiltinModule('node:sea').isSea())
    throw refusal(
      "isolation: 'process' needs the node executable, and not Bun, Deno, Electron or a single executable application; omit it to use threads",
    )
  requireChildPermission("isolation: 'process'", 'isolation')
  // Node counts the child's end of the pipe as a socket.
  requireNetPermission("isolation: 'process'", 'isolation')
  const flags = processFlags()
  if (flags === undefined)
    throw refusal(
      "a child process would not get this process's permissions; pass --permission and its flags on the command line or in NODE_OPTIONS",
    )
  const entry = fileURLToPath(entryUrl('handler-process'))
  return {
    args: [...flags.execArgv, ...heapFlags(limits ?? {}), entry, String(memoryBytesMax ?? 0)],
    env: { ...flags.env, [CHILD_VARIABLE]: '1' },
  }
}

function heapFlags({
  maxOldGenerationSizeMb: oldMb,
  maxYoungGenerationSizeMb: youngMb,
  ...others
}: HeapLimits): string[] {
  for (const [name, value] of Object.entries(others))
    if (value !== undefined)
      throw invalidOption(`resourceLimits.${name}`, 'omitted, because only a thread has it', value)
  return [
    ...(oldMb === undefined ? [] : [`--max-old-space-size=${Math.ceil(oldMb)}`]),
    ...(youngMb === undefined ? [] : [`--max-semi-space-size=${Math.ceil(youngMb / SEMI_SPACES)}`]),
  ]
}
