// The entry point of a log's store thread. It gives `storeCalls` the real store, clock and disk.

import { createHash } from 'node:crypto'
import { existsSync, readFileSync, statSync } from 'node:fs'
import os from 'node:os'
import type { OpenLink } from '@walrus-log/actors/internal/log/store/store.js'
import { threadData, threadPort } from '@walrus-log/actors/internal/runtime/threads/start-thread.js'
import { answerCall, type CallMessage, encodeError } from '@walrus-log/core'
import { innerFileSystem } from '../cold/inner-file-system.js'
import type { StoreClock } from '../protocol/index.js'
import { openStore } from '../s3/s3-store.js'
import type { StoreThreadData, StoreThreadMessage } from './messages.js'
import { storeCalls } from './store-calls.js'

const data = threadData<StoreThreadData>()
const { settings } = data
const { timeoutMs } = settings
const store = openStore(settings, { timeoutMs, onRetry: (error) => send(['retry', encodeError(error)]) })
const clock: StoreClock = {
  nowMs: () => performance.now(),
  random: Math.random,
  after(ms, action) {
    const timer = setTimeout(action, ms)
    return { cancel: () => clearTimeout(timer) }
  },
}

const send = (message: StoreThreadMessage): void => threadPort().postMessage(message)

const BOOT_ID_FILE = '/proc/sys/kernel/random/boot_id'

/** Identifies a directory, so that copies are detected. A file copy gets a new inode, and a disk clone has another device or boot id. */
function identityOf(directory: string): { host: string; mount: string } {
  const { ino, dev } = statSync(directory, { bigint: true, throwIfNoEntry: false }) ?? {}
  // Without a boot id, use the boot time. It is imprecise, but a mismatch only makes a restart wait for the lease.
  const boot = existsSync(BOOT_ID_FILE)
    ? readFileSync(BOOT_ID_FILE, 'utf8')
    : Math.round((Date.now() / 1000 - os.uptime()) / 60)
  const hash = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 16)
  return { host: hash(`${os.hostname()} ${ino}`), mount: hash(`${boot} ${dev}`) }
}

const calls = storeCalls(data, {
  store,
  clock,
  send,
  loadFileSystem: () => innerFileSystem(data.fileSystem),
  openLink: async (place) =>
    ((await import(/* webpackIgnore: true */ place.module)) as { default: OpenLink }).default(place),
  identity: () => identityOf(data.directory),
})
threadPort().on('message', (call: CallMessage) => answerCall(calls, call, send))
