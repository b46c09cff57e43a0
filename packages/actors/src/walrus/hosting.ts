// Code that is needed only by the thread that opens a log, so attached threads do not load it. It is loaded all at once, because Node never
// retries a module that failed to load for lack of file descriptors.

import type { LogHost } from '../log/host/log-host.js'
import { poolsOf } from '../log/stats/pools.js'
import type { OpenStore } from '../log/store/store.js'
import { SystemHost } from '../system/system-host.js'
import type { FilledOpenOptions } from './open-options.js'

export { hostLog } from '../log/host/hosting.js'

/** Creates the log's actor system. It starts no threads until an actor needs one. */
export function hostActors(options: FilledOpenOptions, log: LogHost, store?: OpenStore): SystemHost {
  const host = new SystemHost({ ...options.actors, onEvent: options.onEvent }, undefined, poolsOf(log.memory))
  host.inspectLog = async () => {
    const inspected = await log.inspect()
    inspected.log.pools = poolsOf(log.memory).usage()
    if (store !== undefined) inspected.log.store = store.stats()
    return inspected
  }
  return host
}
