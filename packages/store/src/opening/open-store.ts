// The store's entry point, called on the log's host thread.

import { randomUUID } from 'node:crypto'
import type { OpenStore, StoreRequest } from '@walrus-log/actors/internal/log/store/store.js'
import type { StoreOptions } from '@walrus-log/actors/internal/log/store/store-options.js'
import type { startThread } from '@walrus-log/actors/internal/runtime/threads/start-thread.js'
import { assert, requireNetPermission } from '@walrus-log/core'
import { ColdReads } from '../cold/index.js'
import { innerFileSystem } from '../cold/inner-file-system.js'
import { requestCounts } from '../request-counts.js'
import { serveCredentials } from '../s3/credentials-channel.js'
import { type StoreSettings, storeSettings, withThisProxy } from '../settings.js'
import { notMirroredError, requireNoStoreNeeded, requireRestored } from './local-log.js'
import { inNamespace, optionOf, placeOf, readStoreNote } from './store-note.js'
import { StoreThread } from './thread-client.js'

/** See `StoreModule.checkStoreOption`. */
export function checkStoreOption(store: string | StoreOptions): string | StoreOptions {
  storeSettings(store)
  return withThisProxy(store)
}

/** A simulation passes its own `starter`. */
export async function openStore(request: StoreRequest, starter?: typeof startThread): Promise<OpenStore | undefined> {
  const { store, directory, namespace, fileSystem, newLink, isScratch, lockWaitMs, resumption } = request
  if (newLink === undefined ? !isScratch : store === undefined) return openLocal(request)
  const given = storeSettings(store)
  const settings = inNamespace(given, namespace)
  const place = placeOf(given, namespace)
  const missingChannel = `walrus-missing-${randomUUID()}`
  const thread = new StoreThread(
    { settings, place, directory, fileSystem, lockWaitMs, resumption, missingChannel },
    request,
    starter,
  )
  const stopServing = serveCredentials(settings, store)
  try {
    await thread.ask('open')
  } catch (error) {
    stopServing()
    await thread.stop()
    throw error
  }
  return storeOf(settings, request, thread, stopServing, missingChannel)
}

/** A directory that is opened read-only, or without its store, needs no store thread. */
async function openLocal(request: StoreRequest): Promise<OpenStore | undefined> {
  const { store, directory, namespace, fileSystem, newLink, isOffline } = request
  const fs = await innerFileSystem(fileSystem)
  const note = readStoreNote(fs, directory)
  if (note !== undefined && newLink !== undefined) {
    requireNoStoreNeeded(fs, directory, note)
    if (!isOffline) throw notMirroredError(directory, note)
  } else if (note !== undefined) requireRestored(directory, note)
  const option = store ?? (note && optionOf(note))
  if (newLink !== undefined || option === undefined) return undefined
  requireNetPermission('a mirrored log', 'store')
  const settings = inNamespace(storeSettings(option), note?.namespace ?? namespace)
  return storeOf(settings, request, undefined, serveCredentials(settings, option))
}

function storeOf(
  settings: StoreSettings,
  { fileSystem, newLink }: StoreRequest,
  thread: StoreThread | undefined,
  stopServing: () => void,
  missingChannel?: string,
): OpenStore {
  const { url, timeoutMs, requests } = settings
  const cold = new ColdReads({ store: settings, fileSystem, timeoutMs, missingChannel })
  const isWriting = newLink !== undefined
  const running = (): StoreThread => {
    assert(thread !== undefined, 'a log that writes has a store thread')
    return thread
  }
  return {
    url,
    timeoutMs,
    fileSystem: cold.fileSystem,
    start: () => running().ask('start'),
    stored: (topic) => running().ask('stored', topic),
    // During a restart, return nothing. The new thread calls `onSettled` when it is ready.
    settled: async (topic, partition, baseOffsets) =>
      running().isRestarting ? [] : running().ask('settled', topic, partition, baseOffsets),
    health: () => running(),
    refresh: async () => thread?.ask('refresh'),
    stats: () => ({ lagSeconds: 0, lagBytes: 0, ...thread?.lag, requests: requestCounts(requests) }),
    async close(limitMs, isHandover = false) {
      try {
        // A successor need not wait for a thread that is being restarted.
        if (isWriting && !(isHandover && thread?.isRestarting)) await thread?.ask('close', limitMs, isHandover)
      } finally {
        await Promise.all([thread?.stop(), cold.close()])
        stopServing()
      }
    },
  }
}
