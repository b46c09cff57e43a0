import { checkOptions } from '@walrus-log/core'
import type { ThreadCode } from '../runtime/threads/thread-flags.js'
import { SystemHost } from './system-host.js'
import { type ActorSystemOptions, systemOptions } from './system-options.js'

/** Throws `INVALID_ARGUMENT`. */
export function startSystem(options: ActorSystemOptions, code: ThreadCode): SystemHost {
  return new SystemHost(checkOptions(systemOptions(), options), code)
}
