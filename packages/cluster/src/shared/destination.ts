// The module that the forwarding thread of a shared log loads.

import type { MakeDestination } from '@walrus-log/actors'
import type { SharedLogData } from '@walrus-log/actors/internal/log/shared/sharing.js'
import { sharedDestination } from './shared-destination.js'
import { machineOf } from './this-machine.js'

const makeDestination: MakeDestination = (given) => {
  const data = given as SharedLogData
  return sharedDestination({ machine: machineOf(data), timeoutMs: data.timeoutMs, durability: data.options.durability })
}

export default makeDestination
