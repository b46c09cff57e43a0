// Checks whether a directory that was used with a store can now be used without that store.

import path from 'node:path'
import { type FileSystem, isWalrusError, readStub, TopicStore, WalrusError } from '@walrus-log/core'
import { logUrl, type StoreNote, type StorePlace } from './store-note.js'

const SEGMENT_FILE = /^\d{20}\.(log|index|producers)$/

function findStub(fs: FileSystem, directory: string): string | undefined {
  for (const { name, partitions } of new TopicStore(fs, directory).list()) {
    for (let partition = 0; partition < partitions; partition++) {
      const folder = path.join(directory, name, String(partition))
      const names = fs.exists(folder) ? fs.list(folder).filter((file) => SEGMENT_FILE.test(file)) : []
      const stub = names.map((file) => path.join(folder, file)).find((file) => isStub(fs, file))
      if (stub !== undefined) return stub
    }
  }
  return undefined
}

function isStub(fs: FileSystem, file: string): boolean {
  try {
    return readStub(fs, file) !== undefined
  } catch (error) {
    if (isWalrusError(error) && error.code === 'SEGMENT_CORRUPT') return true
    throw error
  }
}

const invalid = (message: string): WalrusError => new WalrusError('INVALID_ARGUMENT', message, { field: 'store' })

/** Throws if the directory contains a stub. A stub refers to objects in its original prefix, so it cannot be mirrored to a new one. */
export function requireAllLocal(fs: FileSystem, directory: string, place: StorePlace): void {
  const stub = findStub(fs, directory)
  if (stub === undefined) return
  throw invalid(
    `${stub} is a stub, but there is no log at ${logUrl(place)}; open ${directory} with the store that has its records`,
  )
}

export function requireRestored(directory: string, note: StoreNote): void {
  if (note.restoring === undefined) return
  throw invalid(
    `${directory} is being restored from ${logUrl(note)}; to finish that, open it for writing with that store`,
  )
}

export const notMirroredError = (directory: string, note: StoreNote): WalrusError =>
  invalid(
    `${directory} is mirrored to ${logUrl(note)}; open it with the option store: '${note.url}', or with offline: true if new records need not reach the bucket yet`,
  )

/** Checks a log that is opened for writing without a store. Its appends are uploaded when it is next opened with the store. */
export function requireNoStoreNeeded(fs: FileSystem, directory: string, note: StoreNote): void {
  requireRestored(directory, note)
  const remedy = `open it with the option store: '${note.url}', or with readOnly: true`
  if (findStub(fs, directory) !== undefined) throw invalid(`${directory} keeps records in ${logUrl(note)}; ${remedy}`)
  const topic = new TopicStore(fs, directory).list().find(({ durability }) => durability === 'store')
  if (topic !== undefined) throw invalid(`topic ${topic.name} in ${directory} has durability 'store'; ${remedy}`)
}
