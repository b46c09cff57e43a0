// Who may use the files that Walrus creates. Root can write to another user's log, as a command does under `sudo`, without leaving files that
// this user cannot write.

import fs from 'node:fs'

/** Other users get no access to a new file or folder. The umask decides what its group gets. */
export const FILE_MODE = 0o660
export const FOLDER_MODE = 0o770

/** Holds `UID:GID`. It is in the environment, because new threads inherit that. */
const VARIABLE = 'WALRUS_INTERNAL_FILE_OWNER'

/** Sets the owner of the log files that root creates from now on, in this thread and in the threads that it starts. */
export function setFileOwner({ uid, gid }: { uid: number; gid: number }): void {
  process.env[VARIABLE] = `${uid}:${gid}`
}

export const hasFileOwner = (): boolean => process.env[VARIABLE] !== undefined

/** Call it after creating a file or folder in a log. It does nothing without `setFileOwner`. */
export function giveToFileOwner(file: string): void {
  if (!hasFileOwner()) return
  const [uid, gid] = process.env[VARIABLE]!.split(':').map(Number)
  const found = fs.lstatSync(file, { throwIfNoEntry: false })
  // A link must not give away a file outside the log.
  if (found?.uid === 0 && (found.isDirectory() || found.nlink === 1)) fs.lchownSync(file, uid, gid)
}
