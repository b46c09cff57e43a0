import { ring } from '../../runtime/lanes/doorbell.js'
import { CLIENT_DOORBELL_AT, CLIENT_FREE, CLIENT_STATE_AT, clientAt } from '../../runtime/memory/layout.js'
import type { SharedMemory } from '../../runtime/memory/shared-memory.js'

/** Rings the doorbell of every thread that uses the log. */
export function ringClients({ words, clientsUsed }: SharedMemory): void {
  for (let client = 0; client < clientsUsed; client++) {
    if (Atomics.load(words, clientAt(client) + CLIENT_STATE_AT) !== CLIENT_FREE)
      ring(words, clientAt(client) + CLIENT_DOORBELL_AT)
  }
}
