// The module that the forwarding thread of a shared log loads.

import type { MakeDestination } from '@walrus-log/actors/internal/log/forward/protocol/destination.js'
import type { SharedLogData } from '@walrus-log/actors/internal/log/forward/protocol/sharing.js'
import { sharedDestination } from './shared-destination.js'
import { machineOf } from './this-machine.js'

const makeDestination: MakeDestination = (given) => {
  const data = given as SharedLogData
  const { timeoutMs, options, wasMirrored } = data
  const machine = { ...machineOf(data), isCommand: options.isCommand }
  return sharedDestination({ machine, timeoutMs, durability: options.durability, wasMirrored })
}

export default makeDestination
