import fs from 'node:fs'
import path from 'node:path'
import { MessageChannel } from 'node:worker_threads'
import { type BackupProgress, type BackupReport, shown, WalrusError, whenAborted } from '@walrus-log/core'
import { check } from '../../runtime/check-options.js'
import * as z from '../../runtime/schema.js'
import { ReaderPool } from '../pool/reader-pool.js'
import { abortSignal } from '../shared/options.js'

/** What `walrus.backup` may be told. */
export type BackupOptions = {
  /** Read what was copied once more, and check every batch; true by default. */
  verify?: boolean | undefined
  /** Ends the backup: it rejects with the signal's reason. Each partition's copy is whole then, as of now or as it was. */
  signal?: AbortSignal | undefined
  /** Is told now and then how far it is. */
  onProgress?: ((progress: BackupProgress) => void) | undefined
}

const backupOptions = z.later(() =>
  z.optionsOf<BackupOptions>()({
    verify: z._default(z.boolean(), true),
    signal: z.optional(abortSignal()),
    onProgress: z.optional(z.callback<(progress: BackupProgress) => void>()),
  }),
)

/** See `Walrus.backup`. Works in a thread of its own, in whichever thread it is called. */
export async function runBackup(
  directory: string,
  target: string,
  fileSystem: string | undefined,
  options: BackupOptions,
): Promise<BackupReport> {
  const { verify, signal, onProgress } = check(backupOptions, options)
  if (typeof target !== 'string' || target === '' || target.includes('\0')) {
    throw new WalrusError('INVALID_ARGUMENT', `the directory of a backup is a path, ${shown(target)} was given`, {
      field: 'target',
    })
  }
  const place = path.join(path.resolve(target), path.basename(directory))
  if (!path.relative(withoutLinks(directory), withoutLinks(place)).startsWith('..')) {
    throw new WalrusError('INVALID_ARGUMENT', `${target} is the log itself, or in it; back up to another directory`, {
      field: 'target',
    })
  }
  signal?.throwIfAborted()
  const pool = new ReaderPool(directory, fileSystem)
  const { port1, port2 } = new MessageChannel()
  if (onProgress !== undefined) port1.on('message', onProgress)
  const stop = new Int32Array(new SharedArrayBuffer(4))
  const abort = (): void => void Atomics.store(stop, 0, 1)
  const letGo = signal && whenAborted(signal, abort)
  try {
    const report = await pool.backup({ target: place, verify, progress: port2, stop: stop.buffer as SharedArrayBuffer })
    if (report !== 'stopped') return report
    throw signal?.reason
  } finally {
    letGo?.()
    port1.close()
    await pool.close()
  }
}

/** Where a path leads to. What is not there yet will be where its parent leads to. */
function withoutLinks(place: string): string {
  try {
    return fs.realpathSync(place)
  } catch {
    const parent = path.dirname(place)
    return parent === place ? place : path.join(withoutLinks(parent), path.basename(place))
  }
}
