import { check } from '../check-options.js'
import type { ThreadCode } from '../threads/thread-flags.js'
import { SystemHost } from './system-host.js'
import { type ActorSystemOptions, systemOptions } from './system-options.js'

/** Throws `INVALID_ARGUMENT`. */
export function startSystem(options: ActorSystemOptions, code: ThreadCode): SystemHost {
  return new SystemHost(check(systemOptions, options), code)
}
