// The host of a cluster's client. Loaded only for such a log.

import type { SharedMemory } from '../../runtime/memory/shared-memory.js'
import { ForwardingThread } from '../forward/forwarding-thread.js'
import { thisMachine } from '../shared/machine.js'
import type { DestinationPlace } from '../shared/options.js'
import { ForwardingHost, type ForwardingHostOptions } from './forwarding-host.js'

export function hostRemoteLog(
  memory: SharedMemory,
  destination: DestinationPlace,
  onEvent: ForwardingHostOptions['onEvent'],
): ForwardingHost {
  const start: ForwardingHostOptions['start'] = (writer) => new ForwardingThread(writer, destination)
  return new ForwardingHost({ memory, name: destination.name, start, machine: thisMachine, onEvent })
}
