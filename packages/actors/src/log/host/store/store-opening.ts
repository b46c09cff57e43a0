import { existsSync } from 'node:fs'
import path from 'node:path'
import { requireNetPermission, STORE_NOTE, WalrusError } from '@walrus-log/core'
import { notifyUser } from '../../../runtime/async-context.js'
import type { StoreEvent } from '../../common/events.js'
import type { LinkPlace, OpenStore, ScratchDirectory } from '../../store/store.js'
import { isUrl, storeAt, storeRequiredError } from '../../store/store-options.js'
import type { FilledLogOptions } from '../log-options.js'
import { loadStore } from './load-store.js'

/** A log's local directory and its options. The defaults depend on whether the log was opened by path or by URL. */
export interface LogLocation {
  root: string
  options: FilledLogOptions
  /** The temporary directory of a log that was opened by URL. The caller must remove it. */
  scratch: ScratchDirectory | undefined
}

/** Validates the store options before any directory is created. `given` is a path or a URL. */
export async function locateLog(given: string, options: FilledLogOptions): Promise<LogLocation> {
  const isScratch = isUrl(given)
  const named = isScratch ? storeAt(given, options.store) : options.store
  if (named === undefined) {
    if (options.durability === 'store' && !options.readOnly)
      throw storeRequiredError("durability 'store'", 'durability')
    return { root: given, options, scratch: undefined }
  }
  if (options.offline) {
    const message = 'an offline log is opened by its directory, and without the option store; leave one of them out'
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'offline' })
  }
  requireNetPermission('an object store', 'store')
  const module = await loadStore()
  const store = module.checkStoreOption(named)
  if (!isScratch) return { root: given, options: { ...options, store }, scratch: undefined }
  const scratch = await module.scratchDirectory()
  const durability = options.durability === 'disk' ? 'store' : options.durability
  return { root: scratch.root, options: { ...options, store, durability }, scratch }
}

export const directoryOf = ({ root, options }: LogLocation): string => path.join(path.resolve(root), options.namespace)

export const hasStore = (location: LogLocation): boolean =>
  location.options.store !== undefined || existsSync(path.join(directoryOf(location), STORE_NOTE))

/** The store options that only a writable log has. */
interface Writing {
  newLink: () => LinkPlace
  lockWaitMs: number
  onEvent: (event: StoreEvent) => void
  onSettled: () => void
}

/** Opens the object store that is specified in the options, or in the directory's store note. */
export async function openStore(location: LogLocation, writing?: Writing): Promise<OpenStore | undefined> {
  const { store, offline, namespace, fileSystem, onEvent, owned } = location.options
  return (await loadStore()).openStore({
    store,
    directory: directoryOf(location),
    namespace,
    isOffline: offline,
    isScratch: location.scratch !== undefined,
    lockWaitMs: writing?.lockWaitMs ?? 0,
    resumption: owned?.resumption,
    fileSystem,
    newLink: writing?.newLink,
    onSettled: writing?.onSettled ?? (() => {}),
    onEvent(event) {
      writing?.onEvent(event)
      if (onEvent !== undefined) notifyUser(onEvent, event)
    },
  })
}
