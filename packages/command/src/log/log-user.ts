// Keeps a command from leaving files in a log that the log's application cannot use, as it would under `sudo`.

import fs from 'node:fs'
import path from 'node:path'
import { LOCK_FILE, setFileOwner, WalrusError } from '@walrus-log/core'
import type { CommonOptions } from '../context.js'
import { isUrl, logDirectory } from './log-directory.js'

const ROOT = 0
const GROUP_BITS = 0o070
const GROUP_WRITE = 0o020
const SET_GROUP_ID = 0o2000

/**
 * Call it before a command may write to a log. From then on, root gives the files that it creates to the log's user. It stays root, because
 * that user may be unable to reach the log, this package or an input. Throws if that user could not use another user's files.
 */
export function actAsLogUser(options: CommonOptions): void {
  if (process.geteuid === undefined || options.cluster !== undefined || isUrl(options.dir)) return
  const directory = logDirectory(options)
  // A new log belongs to the user of `--dir`.
  const home = statOf(directory) ? directory : path.dirname(directory)
  const folder = statOf(home)
  if (folder === undefined) return
  const lock = statOf(path.join(directory, LOCK_FILE), fs.lstatSync)
  // Root's directory may be open to the application's group.
  const user = folder.uid === ROOT ? (lock ?? folder) : folder
  const own = process.geteuid()
  const usersFile = user === folder ? fs.realpathSync(home) : path.join(directory, LOCK_FILE)
  if (own === ROOT && user.uid !== ROOT && mayGiveAway(usersFile, user)) setFileOwner(user)
  else if (own !== ROOT && lock !== undefined && ![folder.uid, lock.uid].includes(own) && !keepsGroup(folder)) {
    const message = `${directory} belongs to user ${user.uid} and group ${folder.gid}, who could not write the files that this user creates; run the command with sudo -u '#${user.uid}'`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'dir' })
  }
  // The users of a group that shares the log write each other's files.
  if (folder.mode & GROUP_WRITE) process.umask(process.umask(0o077) & ~GROUP_BITS)
}

/** A path that cannot be examined is reported when the command opens it. */
function statOf(file: string, stat: (file: string) => fs.Stats = fs.statSync): fs.Stats | undefined {
  try {
    return stat(file)
  } catch {
    return undefined
  }
}

/** Whether new files get the folder's group. Outside Linux, they always do. */
const keepsGroup = ({ gid, mode }: fs.Stats): boolean =>
  process.platform !== 'linux' || (mode & SET_GROUP_ID) !== 0 || gid === process.getegid!()

/** Root may lack that right, as in a container without capabilities. Opening the log then warns of its files. */
function mayGiveAway(file: string, { uid, gid }: fs.Stats): boolean {
  try {
    fs.lchownSync(file, uid, gid)
    return true
  } catch {
    return false
  }
}
