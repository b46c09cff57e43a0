import { existsSync } from 'node:fs'
import { WalrusError } from '@walrus-log/core'
import { loadPart } from '../../runtime/load-part.js'
import type { StoreModule } from '../shared/store.js'

/** From this file to the store's entry: within `walrus-log`, and as a package beside this one. */
const STORE_ENTRIES = ['../../../store/index.js', '../../../../store/dist/index.js']

/** A simulation puts a store without threads here. */
export const simulatedStore: { module?: StoreModule } = {}

/** The store's package depends on this one, so it is found by its place and not by its name. */
export function loadStore(): Promise<StoreModule> {
  if (simulatedStore.module !== undefined) return Promise.resolve(simulatedStore.module)
  return loadPart(async () => {
    // Its `receiveMessageOnPort` finds nothing on a `BroadcastChannel`, which cold reads need.
    if ('bun' in process.versions)
      throw new WalrusError('INVALID_ARGUMENT', 'Bun cannot read from an object store; use Node', { field: 'store' })
    const entry = STORE_ENTRIES.map((file) => new URL(file, import.meta.url)).find((url) => existsSync(url))
    if (entry !== undefined) return import(entry.href)
    throw new WalrusError(
      'INVALID_ARGUMENT',
      'the code for object stores is not installed; use the package walrus-log, which includes it',
      { field: 'store' },
    )
  })
}
