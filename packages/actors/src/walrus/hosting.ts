// Code that only the opener of a log needs. It is loaded when a log is opened, so that attached threads do not load
// it. It is loaded as a whole, because Node never tries again to load a module that once found no free descriptor.

import type { LogHost } from '../log/host/log-host.js'
import type { OpenStore } from '../log/shared/store.js'
import { SystemHost } from '../system/system-host.js'
import type { FilledOpenOptions } from './open-options.js'

export { hostLog } from '../log/host/hosting.js'

/** The actors beside the log. No other thread is started before there is one. */
export function hostActors(options: FilledOpenOptions, log: LogHost, store?: OpenStore): SystemHost {
  const host = new SystemHost({ ...options.actors, onEvent: options.onEvent })
  host.inspectLog = async () => {
    const inspected = await log.inspect()
    if (store !== undefined) inspected.log.store = store.stats()
    return inspected
  }
  return host
}
