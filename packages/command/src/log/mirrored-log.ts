// Support for a log in an object store: `--dir s3://…`, or a mirrored directory. The store package is loaded only for such a log.

import { existsSync } from 'node:fs'
import path from 'node:path'
import type { StoreOptions } from '@walrus-log/actors'
import { type FileSystem, NodeFileSystem, STORE_NOTE, WalrusError } from '@walrus-log/core'
import type { CommonOptions } from '../context.js'
import { directoryFlags } from '../options/hints.js'
import { isUrl, logDirectory } from './log-directory.js'

/** Whether a namespace's directory is mirrored to an object store. */
const isMirrored = (directory: string): boolean => existsSync(path.join(directory, STORE_NOTE))

/** Whether some of the log's records may be in an object store. */
export function hasStore(options: CommonOptions): boolean {
  return options.cluster === undefined && (isUrl(options.dir) || isMirrored(logDirectory(options)))
}

/** Rejects a log in an object store, for subcommands that need all files on disk or would bypass the store. */
export function refuseStore(options: CommonOptions, subcommand: string): void {
  if (!hasStore(options)) return
  const message = `${subcommand} does not work on a log in an object store; run it on a local copy, which 'walrus backup TARGET${directoryFlags(options)}' makes`
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'dir' })
}

/** A backup would not help here, because it refuses the same damage. */
export function refuseRepairInStore(options: CommonOptions): void {
  if (!hasStore(options)) return
  const message =
    'a log in an object store cannot be repaired. If a local file is damaged, move the directory away, and start the application on an empty one; only the old one has the records that were not uploaded. If an object is damaged, restore its earlier version. Or trim the topic past the damage'
  throw new WalrusError('INVALID_ARGUMENT', message, { field: 'dir' })
}

/** The `store` option that the application last used for this directory, so that a subcommand's changes also reach the bucket. */
export async function storeOfDirectory(options: CommonOptions): Promise<StoreOptions | undefined> {
  if (isUrl(options.dir) || !hasStore(options)) return undefined
  const { optionOf, readStoreNote } = await import('@walrus-log/store/internal/opening/store-note.js')
  const note = readStoreNote(new NodeFileSystem(), logDirectory(options))
  return note && optionOf(note)
}

/** Refuses a mirrored directory whose restore has not finished. */
export async function requireRestoredLog(directory: string): Promise<void> {
  const [{ readStoreNote }, { requireRestored }] = await Promise.all([
    import('@walrus-log/store/internal/opening/store-note.js'),
    import('@walrus-log/store/internal/opening/local-log.js'),
  ])
  requireRestored(directory, readStoreNote(new NodeFileSystem(), directory)!)
}

/** Calls `use` with a file system for a namespace's directory. Reading a stub blocks this thread until the store responds. */
export async function withFiles<Result>(
  directory: string,
  use: (fs: FileSystem) => Result | Promise<Result>,
): Promise<Result> {
  const fs = new NodeFileSystem()
  if (!isMirrored(directory)) return use(fs)
  const [{ inNamespace, optionOf, readStoreNote }, { ColdReads }, { storeSettings }] = await Promise.all([
    import('@walrus-log/store/internal/opening/store-note.js'),
    import('@walrus-log/store/internal/cold/index.js'),
    import('@walrus-log/store/internal/settings.js'),
  ])
  const note = readStoreNote(fs, directory)!
  const cold = new ColdReads({ store: inNamespace(storeSettings(optionOf(note)), note.namespace) })
  try {
    return await use(await cold.blocking())
  } finally {
    await cold.close()
  }
}
