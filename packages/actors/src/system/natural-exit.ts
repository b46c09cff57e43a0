// Delays the natural exit of a thread until the accepted tells are handled. Checking only then costs a tell no timer and no message.

import { simulation } from '../runtime/simulation.js'
import { setTimeout } from '../runtime/timers.js'
import type { LaneTransport } from './transport/lane-transport.js'
import { hasOpenTells } from './transport/open-tells.js'

const CHECK_MS = 5

const transports = new Set<LaneTransport>()

export function watchExit(transport: LaneTransport): void {
  if (simulation.isRunning?.()) return
  if (transports.size === 0) process.on('beforeExit', stayForTells)
  transports.add(transport)
}

export function unwatchExit(transport: LaneTransport): void {
  if (transports.delete(transport) && transports.size === 0) process.off('beforeExit', stayForTells)
}

function stayForTells(): void {
  // All threads end with thread 0. Any other thread takes only its own actors with it.
  for (const { memory, thread } of transports)
    if (hasOpenTells(memory, thread === 0 ? undefined : thread)) return void setTimeout(stayForTells, CHECK_MS)
}
