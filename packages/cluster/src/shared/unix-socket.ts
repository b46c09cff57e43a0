// A Unix socket in the log's folder. It has the permissions of `LOCK`, so the kernel admits only those who may write.

import { once } from 'node:events'
import fs from 'node:fs'
import net from 'node:net'
import os from 'node:os'
import path from 'node:path'
import { FILE_MODE, giveToFileOwner, LOCK_FILE, systemErrorCode, WalrusError } from '@walrus-log/core'
import { SOCKET_FILE, type Transport } from './transport.js'

/** The longest path of a socket that both Linux and macOS accept. */
const SOCKET_PATH_BYTES_MAX = 103
/** The errors of `bind` on a file system without sockets. */
const NO_SOCKETS = ['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'EINVAL', 'ENOSYS', 'EIO']

const XFS = 0x5846_5342
/** XFS creates a file, also a socket's, only while a few hundred KiB are free. This file has that room for the next owner. */
const SPARE_FILE = 'spare'
const SPARE_BYTES = 1024 * 1024

export const unixSocket: Transport = { listen: listenWithSpare, connect }

const hasRoomForSocket = (folder: string): boolean =>
  Buffer.byteLength(path.join(folder, SOCKET_FILE)) <= SOCKET_PATH_BYTES_MAX

/** A path to the socket that is short enough, and is valid until `release`. */
async function socketPath(folder: string): Promise<{ path: string; release(): Promise<void> }> {
  if (hasRoomForSocket(folder)) return { path: path.join(folder, SOCKET_FILE), async release() {} }
  if (process.platform === 'linux') {
    const handle = await fs.promises.open(folder, 'r')
    return { path: `/proc/self/fd/${handle.fd}/${SOCKET_FILE}`, release: () => handle.close().catch(() => {}) }
  }
  const isUsable = hasRoomForSocket(path.join(os.tmpdir(), 'walrus-XXXXXX/log')) && fs.existsSync(os.tmpdir())
  const temporary = await fs.promises.mkdtemp(path.join(isUsable ? os.tmpdir() : '/tmp', 'walrus-'))
  await fs.promises.symlink(folder, path.join(temporary, 'log'))
  const release = (): Promise<void> => fs.promises.rm(temporary, { recursive: true }).catch(() => {})
  return { path: path.join(temporary, 'log', SOCKET_FILE), release }
}

async function connect(folder: string, onread?: net.OnReadOpts): Promise<net.Socket> {
  const place = await socketPath(folder)
  try {
    const socket = net.connect({ path: place.path, ...(onread && { onread }) })
    await once(socket, 'connect')
    return socket
  } finally {
    void place.release()
  }
}

async function listenWithSpare(...given: Parameters<Transport['listen']>): Promise<{ stop(): void }> {
  const [folder] = given
  const spare = path.join(folder, SPARE_FILE)
  const server = await listen(...given).catch((error) => {
    if (systemErrorCode(error) !== 'ENOSPC' || !fs.existsSync(spare)) throw error
    fs.truncateSync(spare)
    return listen(...given)
  })
  try {
    if (fs.statfsSync(folder).type !== XFS) return server
    const bytes = fs.statSync(spare, { throwIfNoEntry: false })?.size ?? 0
    if (bytes < SPARE_BYTES) fs.appendFileSync(spare, Buffer.alloc(SPARE_BYTES - bytes), { mode: FILE_MODE })
    giveToFileOwner(spare)
  } catch {
    // The next owner tries again.
  }
  return server
}

async function listen(
  folder: string,
  connectionsMax: number,
  accept: (socket: net.Socket) => void,
): Promise<{ stop(): void }> {
  const directory = path.dirname(folder)
  const place = await socketPath(folder)
  const server = net.createServer(accept)
  server.maxConnections = connectionsMax
  let isStopped = false
  const stop = (): void => {
    if (isStopped) return
    isStopped = true
    // This also removes the socket's file, by its path.
    server.close()
    void place.release()
  }
  try {
    fs.rmSync(place.path, { force: true })
    // Without `exclusive`, a worker of `node:cluster` would ask its primary to listen.
    await once(server.listen({ path: place.path, exclusive: true }), 'listening')
    const { mode, uid, gid } = fs.statSync(path.join(directory, LOCK_FILE))
    setMode(place.path, mode & 0o666, directory)
    giveAway(place.path, uid, gid)
  } catch (cause) {
    stop()
    if (!NO_SOCKETS.includes(systemErrorCode(cause))) throw cause
    const message = `${directory} cannot be shared, because its file system has no Unix sockets (${systemErrorCode(cause)}); keep the log on a local disk or a named volume`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'shared', cause })
  }
  // A failed `accept` concerns only the client, which tries again.
  server.on('error', () => {})
  return { stop }
}

/** On a Mac's bind mount, a container can create a socket but cannot change its mode. The umask must then keep out the same users. */
function setMode(socket: string, mode: number, directory: string): void {
  try {
    fs.chmodSync(socket, mode)
  } catch (cause) {
    if (!NO_SOCKETS.includes(systemErrorCode(cause))) throw cause
    if ((fs.statSync(socket).mode & ~mode & 0o022) === 0) return
    const message = `${directory} cannot be shared, because its file system cannot restrict a socket to the users who may write ${LOCK_FILE}; set a stricter umask, or keep the log on a local disk or a named volume`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'shared', cause })
  }
}

/** Only root may change a file's user, and only a member of the group its group. */
function giveAway(file: string, uid: number, gid: number): void {
  try {
    fs.chownSync(file, process.geteuid?.() === 0 ? uid : -1, gid)
  } catch {
    // The file keeps this process's group, as the segments that it creates do.
  }
}
