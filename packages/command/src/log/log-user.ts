// Keeps a command from leaving files in a log that the log's application cannot use, as it would under `sudo`.

import fs from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { LOCK_FILE, WalrusError } from '@walrus-log/core'
import type { CommonOptions } from '../context.js'
import { isUrl, logDirectory } from './log-directory.js'

const ROOT = 0
const GROUP_BITS = 0o070
const GROUP_WRITE = 0o020
const SET_GROUP_ID = 0o2000

/** The user that this process has become. */
let assumedUid: number | undefined

/** Explains an `EACCES` that root would not get. */
export const assumedUserHint = (): string =>
  assumedUid === undefined
    ? ''
    : `; this command runs as user ${assumedUid}, to whom the log belongs, so give that user access`

/**
 * Call it before a command may write to a log. Root becomes the log's user for the rest of the process. Throws if that user could not use
 * the files that this process creates. `alsoRead` are other paths that the command needs.
 */
export function actAsLogUser(options: CommonOptions, ...alsoRead: string[]): void {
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
  if (own === ROOT && user.uid !== ROOT) become(user, home, [home, ...alsoRead])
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

function become({ uid, gid }: fs.Stats, directory: string, needed: string[]): void {
  const groups = process.getgroups!()
  try {
    joinGroupsOf(uid, gid)
    // The command loads its code on demand.
    requireReadable(uid, gid, [...needed, fileURLToPath(import.meta.url)])
  } catch (cause) {
    // A console goes on reading as root.
    if (String(process.getgroups!()) !== String(groups)) process.setgroups!(groups)
    const message = `${directory} belongs to user ${uid}, who cannot write the files that root creates, and the command cannot run as that user (${(cause as Error).message}); run it where that user can read both the log and this package, as in the application's container`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'dir', cause })
  }
  process.setgid!(gid)
  process.setuid!(uid)
  assumedUid = uid
}

function joinGroupsOf(uid: number, gid: number): void {
  try {
    // Node's types lack this function.
    ;(process as unknown as { initgroups(uid: number, gid: number): void }).initgroups(uid, gid)
  } catch {
    // The user has no entry on this host, as a container's often has not.
    process.setgroups!([])
  }
}

function requireReadable(uid: number, gid: number, paths: string[]): void {
  const ownGid = process.getegid!()
  try {
    process.setegid!(gid)
    process.seteuid!(uid)
    for (const file of paths) fs.closeSync(fs.openSync(file, 'r'))
  } finally {
    process.seteuid!(ROOT)
    process.setegid!(ownGid)
  }
}
