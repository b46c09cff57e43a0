import { promises as files } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { lockDirectory, NodeFileSystem, systemErrorCode, WalrusError } from '@walrus-log/core'
import { storeSettings } from '../settings.js'
import { readStoreNote } from './store-note.js'

const PREFIX = 'walrus-scratch-'
/** A directory younger than this never counts as abandoned, because the process that created it may be about to lock it. */
const ABANDONED_AGE_MS_MIN = 60_000

export interface ScratchDirectory {
  /** Used in place of the user's data directory. */
  readonly root: string
  remove(): Promise<void>
}

/** Creates a directory that only this user can read. It stays locked while the process runs; if it is abandoned, a later call removes it. */
export async function scratchDirectory(parent: string = os.tmpdir()): Promise<ScratchDirectory> {
  const directory = await files.mkdtemp(path.join(parent, PREFIX)).catch((cause) => {
    throw new WalrusError(
      'INVALID_ARGUMENT',
      `no scratch directory can be created in ${parent} (${systemErrorCode(cause)}); set TMPDIR to a writable directory`,
      { field: 'directory', cause },
    )
  })
  try {
    const lock = lockDirectory(directory)
    const root = path.join(directory, 'data')
    const sweeping = removeAbandoned(parent)
    const remove = async (): Promise<void> => {
      await sweeping
      lock.release()
      await removeTree(directory)
    }
    return { root, remove }
  } catch (error) {
    await removeTree(directory)
    throw error
  }
}

/** Lists this user's scratch directories, including abandoned ones. Other users' directories cannot be trusted. */
async function ownDirectories(parent: string): Promise<{ directory: string; changedMs: number }[]> {
  const own = []
  for (const name of (await files.readdir(parent).catch(() => [])).filter((name) => name.startsWith(PREFIX))) {
    const directory = path.join(parent, name)
    const stats = await files.lstat(directory).catch(() => undefined)
    if (stats?.isDirectory() && stats.uid === (process.getuid?.() ?? stats.uid))
      own.push({ directory, changedMs: stats.mtimeMs })
  }
  return own
}

/** This user's scratch directories for the given log and namespace, latest writer first. */
export async function scratchDirectoriesOf(url: string, namespace: string): Promise<string[]> {
  const wanted = storeSettings(url)
  const found: { directory: string; epoch: number }[] = []
  for (const own of await ownDirectories(os.tmpdir())) {
    const directory = path.join(own.directory, 'data', namespace)
    try {
      const note = readStoreNote(new NodeFileSystem(), directory)
      if (note?.url === wanted.url && note.endpoint === wanted.endpoint) found.push({ directory, epoch: note.epoch })
    } catch {
      // The directory is being removed.
    }
  }
  return found.sort((one, other) => other.epoch - one.epoch).map(({ directory }) => directory)
}

async function removeAbandoned(parent: string): Promise<void> {
  for (const { directory, changedMs } of await ownDirectories(parent)) {
    try {
      if (Date.now() - changedMs < ABANDONED_AGE_MS_MIN) continue
      lockDirectory(directory).release()
      await removeTree(directory)
    } catch {
      // The directory is in use, or another process is removing it.
    }
  }
}

const removeTree = (directory: string): Promise<void> =>
  files.rm(directory, { recursive: true, force: true, maxRetries: 3 })
