import { check } from '../runtime/check-options.js'
import type { ThreadCode } from '../runtime/threads/thread-flags.js'
import { SystemHost } from './system-host.js'
import { type ActorSystemOptions, systemOptions } from './system-options.js'

/** Throws `INVALID_ARGUMENT`. */
export function startSystem(options: ActorSystemOptions, code: ThreadCode): SystemHost {
  return new SystemHost(check(systemOptions, options), code)
}
