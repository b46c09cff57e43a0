import { WalrusError } from '@walrus-log/core'
import { importEntry } from '../../../runtime/entries.js'
import { loadPart } from '../../../runtime/load-part.js'
import type { StoreModule } from '../../store/store.js'

/** Simulations set this to a store that uses no threads. */
export const simulatedStore: { module?: StoreModule } = {}

export function loadStore(): Promise<StoreModule> {
  if (simulatedStore.module !== undefined) return Promise.resolve(simulatedStore.module)
  return loadPart(async () => {
    // Bun's `receiveMessageOnPort` does not work on a `BroadcastChannel`, which cold reads need.
    if ('bun' in process.versions)
      throw new WalrusError('INVALID_ARGUMENT', 'Bun cannot read from an object store; use Node', { field: 'store' })
    return importEntry<StoreModule>('store')
  })
}
