// Lets root write to another user's log, as a command does under `sudo`, without leaving files that this user cannot write.

import fs from 'node:fs'
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads'

interface FileOwner {
  uid: number
  gid: number
}

const KEY = 'walrus-log.file-owner'

/** Sets the owner of the log files that root creates from now on, in this thread and in the threads that it starts. */
export const setFileOwner = ({ uid, gid }: FileOwner): void => setEnvironmentData(KEY, { uid, gid })

export const fileOwner = (): FileOwner | undefined => getEnvironmentData(KEY) as FileOwner | undefined

/** Call it after creating a file or folder in a log. It does nothing without `setFileOwner`. */
export function giveToFileOwner(file: string): void {
  const owner = fileOwner()
  if (owner === undefined) return
  const found = fs.lstatSync(file, { throwIfNoEntry: false })
  // A link must not give away a file outside the log.
  if (found?.uid === 0 && (found.isDirectory() || found.nlink === 1)) fs.lchownSync(file, owner.uid, owner.gid)
}
