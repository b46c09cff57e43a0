import type { MessagePort } from 'node:worker_threads'
import {
  type BackupProgress,
  type BackupReport,
  type BackupRun,
  backupLog,
  clusterBackupRequiredError,
  type EncodedError,
  encodeError,
  isDiskFull,
  isLockHeld,
  lockDirectory,
  needsClusterBackup,
  nodeFolderOf,
  requireNoNodeFolder,
  syncIfCopied,
  systemErrorCode,
  withCode,
} from '@walrus-log/core'
import { entryUrl } from '../../runtime/entries.js'
import { performance } from '../../runtime/timers.js'
import { loadFileSystem } from '../common/file-system.js'
import { restrictBackup } from './backup-access.js'

/** A module whose default export is called with `data` and a `BackupRun`. */
export interface BackupTask {
  module: string
  data: unknown
}

export interface BackupRequest {
  fileSystem: string | undefined
  /** The namespace's directory, and its counterpart in the backup. */
  directory: string
  target: string
  verify: boolean
  partial: boolean
  /** Used instead of `directory` if the log is remote. */
  task: BackupTask | undefined
  /** Receives `BackupProgress` periodically. */
  progress: MessagePort
  /** A shared flag (one word). A non-zero value stops the backup. */
  stop: SharedArrayBuffer
}

type Outcome = BackupReport | 'stopped'

export type BackupReply = { ok: true; report: Outcome } | { ok: false; error: EncodedError }

const PROGRESS_INTERVAL_MS = 50

/** Runs a backup in a thread that may block on disk I/O. If it is stopped, the next backup resumes from its partial result. */
export async function backup(request: BackupRequest): Promise<BackupReply> {
  const { directory, target, verify, partial, task, progress } = request
  const stop = new Int32Array(request.stop)
  let reportedMs = 0
  const onProgress = (step: BackupProgress): void => {
    const nowMs = performance.now()
    if (nowMs - reportedMs < PROGRESS_INTERVAL_MS) return
    reportedMs = nowMs
    progress.postMessage({ ...step })
  }
  try {
    const fs = await loadFileSystem(request.fileSystem)
    const isNodeBackup =
      task === undefined &&
      !partial &&
      (needsClusterBackup(fs, directory) || (isTiered(fs, directory) && !isNodeStopped(directory)))
    requireNoNodeFolder(fs, target)
    fs.makeDirectory(target)
    if (task === undefined) restrictBackup(directory, target)
    const lock = lockDirectory(target)
    try {
      // The earlier backup, whose segments this one keeps, may itself be a copy.
      syncIfCopied(fs, target)
      const run: BackupRun = { fs, target, verify, isStopped: () => Atomics.load(stop, 0) !== 0, onProgress }
      if (isNodeBackup) return { ok: true, report: await backUpNode(request, run) }
      return { ok: true, report: await (task === undefined ? copyFolder(request, run) : runTask(task, run)) }
    } finally {
      lock.release()
    }
  } catch (error) {
    // The full disk is the backup's, not the log's, so do not convert this error to `DISK_FULL`, which advises trimming the log.
    return { ok: false, error: encodeError(isDiskFull(error) ? error : withCode(error)) }
  } finally {
    progress.close()
  }
}

/** Backs up through the cluster if possible. A running node's files are not a consistent snapshot, so copying them requires `partial`. */
async function backUpNode(request: BackupRequest, run: BackupRun): Promise<Outcome> {
  const { directory } = request
  try {
    return await runTask(clusterTask({ node: directory }), run)
  } catch (error) {
    if (!['NO_QUORUM', 'NOT_CONNECTED'].includes(systemErrorCode(error))) throw error
    if (isNodeStopped(directory)) return copyFolder(request, run, true)
    throw clusterBackupRequiredError(directory, 'its cluster, which could make one, does not answer', error)
  }
}

/** The task for a node's directory, if the node has peers or an object store. */
const clusterTask = (data: object): BackupTask => ({ module: entryUrl('cluster-backup').href, data })

function isNodeStopped(directory: string): boolean {
  if (isLockHeld(directory)) return false
  try {
    // Not every OS reports who holds a lock, so try to acquire it.
    lockDirectory(directory).release()
    return true
  } catch (error) {
    // Any error other than `LOCKED` means that the directory is read-only.
    return systemErrorCode(error) !== 'LOCKED'
  }
}

async function runTask({ module, data }: BackupTask, run: BackupRun): Promise<Outcome> {
  const loaded = (await import(/* webpackIgnore: true */ module)) as {
    default: (data: unknown, run: BackupRun) => Promise<Outcome>
  }
  return loaded.default(data, run)
}

const isTiered = (fs: BackupRun['fs'], directory: string): boolean =>
  nodeFolderOf(fs, directory)?.storeUrl !== undefined

async function copyFolder(request: BackupRequest, run: BackupRun, isOfStoppedNode = false): Promise<Outcome> {
  const { directory, partial } = request
  if (!isTiered(run.fs, directory)) return copyFiles(request, run, isOfStoppedNode)
  return runTask(clusterTask({ tiered: directory, partial }), run)
}

function copyFiles({ directory, partial }: BackupRequest, run: BackupRun, isOfStoppedNode: boolean): Outcome {
  const { fs, target, verify, isStopped, onProgress } = run
  const steps = backupLog({ fs, directory, target, verify, nowMs: Date.now(), isPartial: partial, isOfStoppedNode })
  try {
    while (!isStopped()) {
      const step = steps.next()
      if (step.done) return step.value
      onProgress(step.value)
    }
    return 'stopped'
  } finally {
    // End the generator, which closes the files that the backup holds open.
    steps.return(undefined as never)
  }
}
