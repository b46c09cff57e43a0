// The entry point of a log's store thread. It takes over the log and then mirrors it, or follows the bucket for a read-only log.

import { createHash } from 'node:crypto'
import { existsSync, readFileSync, statSync } from 'node:fs'
import os from 'node:os'
import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads'
import type { LinkPlace, OpenLink, StoreEvent } from '@walrus-log/actors'
import { threadData, threadPort } from '@walrus-log/actors/internal/runtime/threads/start-thread.js'
import { answerCall, type CallMessage, encodeError, type FileSystem, systemErrorCode, withCode } from '@walrus-log/core'
import { innerFileSystem } from '../cold/inner-file-system.js'
import { listen } from '../cold/messages.js'
import { Mirror } from '../mirror/index.js'
import type { StoreClock } from '../protocol/index.js'
import { openStore } from '../s3/s3-store.js'
import { Following } from './following.js'
import {
  DAMAGE_AT,
  PROGRESS_AT,
  REWRITES_PAUSED_AT,
  type StoreCalls,
  type StoreThreadData,
  type StoreThreadMessage,
} from './messages.js'
import { raiseRevision } from './store-note.js'
import { abandonWriter, rejoin, takeOver } from './take-over.js'

const {
  settings,
  place,
  directory,
  fileSystem,
  lockWaitMs,
  missingChannel,
  link: linkPlace,
  isRestart,
  signals,
} = threadData<StoreThreadData>()
const { everyMs, graceMs, leaseMs, timeoutMs } = settings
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
const onEvent = (event: StoreEvent): void =>
  send('error' in event ? ['event', { type: event.type }, encodeError(withCode(event.error))] : ['event', event])
const onFailed = (error: unknown): void => onEvent({ type: 'store-failed', error: error as Error })
const onBroken = (error: unknown): void => send(['broken', encodeError(error)])
const onRecovered = (): void => onEvent({ type: 'store-recovered' })

async function follow(fs: FileSystem): Promise<Partial<StoreCalls>> {
  const following = await Following.open({
    fs,
    directory,
    store,
    place,
    clock,
    everyMs,
    isRestart,
    onFailed,
    onRecovered,
  })
  return { refresh: () => following.refresh() }
}

async function write(fs: FileSystem, linkPlace: LinkPlace): Promise<Partial<StoreCalls>> {
  const link = ((await import(linkPlace.module)) as { default: OpenLink }).default(linkPlace)
  const mirror = new Mirror({
    fs,
    directory,
    clock,
    everyMs,
    link,
    raiseRevision: (revisionMin) => raiseRevision(fs, directory, revisionMin),
    onEvent,
    onSettled: () => send(['settled']),
    onProgress: () => void Atomics.add(signals, PROGRESS_AT, 1),
    pauseRewrites: (isPaused) => void Atomics.store(signals, REWRITES_PAUSED_AT, Number(isPaused)),
    onCut: (hasDamage) => void Atomics.store(signals, DAMAGE_AT, Number(hasDamage)),
    onLag: ({ seconds, bytes }) => send(['lag', seconds, bytes]),
  })
  const writer = await (isRestart ? rejoin : takeOver)({
    fs,
    directory,
    store,
    place,
    clock,
    timeMs: Date.now,
    ...identityOf(directory),
    lockWaitMs,
    writer: { ...mirror.writerHooks, onBroken, graceMs, tuning: { leaseMs } },
    onEvent,
  }).catch((error: unknown) => {
    if (systemErrorCode(error) === 'STORE_FENCED') mirror.writerHooks.onFenced(error)
    throw error
  })
  const missing = listen<string>(missingChannel, (key) => mirror.noteMissing(key))
  /** Drains pending reports of missing objects, because a call made after a failed read may arrive before the report of that read. */
  const takeMissing = (): void => {
    const receive = () => receiveMessageOnPort(missing as unknown as MessagePort)
    for (let report = receive(); report !== undefined; report = receive()) mirror.noteMissing(report.message)
  }
  let isStarted = false
  return {
    start() {
      mirror.start(writer)
      isStarted = true
    },
    stored(topic) {
      takeMissing()
      return mirror.stored(topic)
    },
    settled: (topic, partition, baseOffsets) => mirror.offloadable(topic, partition, baseOffsets),
    close: (limitMs) => (isStarted ? mirror.close(limitMs) : abandonWriter(writer, clock)),
  }
}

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

const calls: Partial<StoreCalls> = {
  async open() {
    const fs = await innerFileSystem(fileSystem)
    Object.assign(calls, await (linkPlace === undefined ? follow(fs) : write(fs, linkPlace)))
  },
}
threadPort().on('message', (call: CallMessage) => answerCall(calls, call, send))
