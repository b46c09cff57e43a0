// The host of a cluster's client. Loaded only for such a log.

import type { SharedMemory } from '../../../runtime/memory/shared-memory.js'
import { thisMachine } from '../../common/machine.js'
import { ForwardingThread } from '../../forward/forwarding-thread.js'
import type { DestinationPlace } from '../log-options.js'
import { ForwardingHost, type ForwardingHostOptions } from './forwarding-host.js'

export function hostRemoteLog(
  memory: SharedMemory,
  destination: DestinationPlace,
  onEvent: ForwardingHostOptions['onEvent'],
): ForwardingHost {
  const start: ForwardingHostOptions['start'] = (writer) => new ForwardingThread(writer, destination)
  return new ForwardingHost({ memory, name: destination.name, start, machine: thisMachine, onEvent })
}
