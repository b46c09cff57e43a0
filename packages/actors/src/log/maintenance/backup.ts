import fs from 'node:fs'
import path from 'node:path'
import { MessageChannel } from 'node:worker_threads'
import {
  type BackupProgress,
  type BackupReport,
  checkOptions,
  isNodeFolder,
  NodeFileSystem,
  processWarning,
  requireFolderPermission,
  requireNetPermission,
  shown,
  WalrusError,
  whenAborted,
} from '@walrus-log/core'
import * as z from '../../runtime/schema.js'
import { abortSignal } from '../common/call-options.js'
import type { BackupTask } from '../pool/backup-task.js'
import { ReaderPool } from '../pool/reader-pool.js'
import { isUrl } from '../store/store-options.js'

/** Options of `walrus.backup`. */
export type BackupOptions = {
  /** Whether to read the backup back and verify every batch. Default: true. */
  verify?: boolean | undefined
  /** Aborts the backup, which rejects with the signal's reason. The next backup resumes where this one stopped. */
  signal?: AbortSignal | undefined
  /**
   * For a cluster node's folder: copies its files as they are, even though they are not a consistent snapshot and may lack some partitions.
   * Default: false.
   */
  partial?: boolean | undefined
  /** Called periodically with the progress. */
  onProgress?: ((progress: BackupProgress) => void) | undefined
}

const backupOptions = z.later(() =>
  z.optionsOf<BackupOptions>()({
    verify: z._default(z.boolean(), true),
    partial: z._default(z.boolean(), false),
    signal: z.optional(abortSignal()),
    onProgress: z.optional(z.callback<(progress: BackupProgress) => void>()),
  }),
)

/** The namespace in the target directory that receives a cluster's backup. */
const CLUSTER_NAMESPACE = 'default'

/** See `Walrus.backup`. Can be called from any thread, and runs in a separate one. `source` is a namespace's directory or a cluster's backup task. */
export async function runBackup(
  source: string | BackupTask,
  target: string,
  fileSystem: string | undefined,
  options: BackupOptions,
): Promise<BackupReport> {
  const { verify, partial, signal, onProgress } = checkOptions(backupOptions(), options)
  if (typeof target !== 'string' || target === '' || target.includes('\0')) {
    throw new WalrusError('INVALID_ARGUMENT', `the directory of a backup must be a path; got ${shown(target)}`, {
      field: 'target',
    })
  }
  if (isUrl(target)) {
    const message = 'the target of a backup must be a directory, not a URL; back up to a directory, and upload that'
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'target' })
  }
  const isLocal = typeof source === 'string'
  const directory = isLocal ? source : ''
  const place = path.join(path.resolve(target), isLocal ? path.basename(directory) : CLUSTER_NAMESPACE)
  if (partial && !isLocal) {
    const message = "a cluster's backup is always complete; omit partial, or back up a node's folder"
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'partial' })
  }
  requireFolderPermission(place, 'write', 'target')
  if (isLocal && !partial && isNodeFolder(new NodeFileSystem(), directory))
    requireNetPermission("the backup of a node's folder", 'target')
  if (isLocal && !path.relative(withoutLinks(directory), withoutLinks(place)).startsWith('..')) {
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
  const removeAbortListener = signal && whenAborted(signal, abort)
  try {
    const report = await pool.backup({
      target: place,
      verify,
      partial,
      task: isLocal ? undefined : source,
      progress: port2,
      stop: stop.buffer as SharedArrayBuffer,
    })
    if (report === 'stopped') throw signal?.reason
    if (report.warning !== undefined) processWarning(report.warning, 'WALRUS_INCOMPLETE_BACKUP')
    return report
  } finally {
    removeAbortListener?.()
    port1.close()
    await pool.close()
  }
}

/** Resolves symbolic links. For a path that does not exist yet, resolves its nearest existing ancestor. */
function withoutLinks(place: string): string {
  try {
    return fs.realpathSync(place)
  } catch {
    const parent = path.dirname(place)
    return parent === place ? place : path.join(withoutLinks(parent), path.basename(place))
  }
}
