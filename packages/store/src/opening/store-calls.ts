// The work of a log's store thread. It takes over the log and then mirrors it, or follows the bucket for a read-only log.

import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads'
import type { StoreEvent } from '@walrus-log/actors'
import type { LinkPlace, LogLink } from '@walrus-log/actors/internal/log/store/store.js'
import { encodeError, type FileSystem, systemErrorCode, withCode } from '@walrus-log/core'
import { listen } from '../cold/messages.js'
import { Mirror } from '../mirror/index.js'
import type { ObjectStore } from '../object-store.js'
import type { StoreClock } from '../protocol/index.js'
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
import { abandonWriter, rejoin, resume, type TakeOverOptions, takeOver } from './take-over.js'

/** All that a store thread needs of its host. Simulations supply their own. */
export interface StoreMachine {
  store: ObjectStore
  clock: StoreClock
  send(message: StoreThreadMessage): void
  /** The file system that does not resolve stubs. */
  loadFileSystem(): Promise<FileSystem>
  openLink(place: LinkPlace): Promise<LogLink>
  /** See `TakeOverOptions`. */
  identity(): { host: string; mount: string }
}

/** The result has only `open` until that call has resolved. */
export function storeCalls(data: StoreThreadData, machine: StoreMachine): Partial<StoreCalls> {
  const {
    settings,
    place,
    directory,
    lockWaitMs,
    resumption,
    missingChannel,
    link: linkPlace,
    isRestart,
    signals,
  } = data
  const { everyMs, graceMs, leaseMs } = settings
  const { store, clock, send } = machine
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
    const link = await machine.openLink(linkPlace)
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
    const open = (options: TakeOverOptions) =>
      isRestart ? rejoin(options) : resumption === undefined ? takeOver(options) : resume(options, resumption)
    const writer = await open({
      fs,
      directory,
      store,
      place,
      clock,
      timeMs: Date.now,
      ...machine.identity(),
      lockWaitMs,
      writer: { ...mirror.writerHooks, onBroken, graceMs, tuning: { leaseMs } },
      onEvent,
    }).catch((error: unknown) => {
      if (systemErrorCode(error) === 'STORE_FENCED') mirror.writerHooks.onFenced(error)
      throw error
    })
    if ('connect' in writer) send(['retry', encodeError(withCode(writer.error))])
    const missing = listen<string>(missingChannel, (key) => mirror.noteMissing(key))
    /** Drains pending reports of missing objects, because a call made after a failed read may arrive before the report of that read. */
    const takeMissing = (): void => {
      const receive = () => receiveMessageOnPort(missing as unknown as MessagePort)
      for (let report = receive(); report !== undefined; report = receive()) mirror.noteMissing(report.message)
    }
    let isStarted = false
    return {
      start() {
        if ('connect' in writer) void mirror.startLate(writer)
        else mirror.start(writer)
        isStarted = true
      },
      stored(topic) {
        takeMissing()
        return mirror.stored(topic)
      },
      settled: (topic, partition, baseOffsets) => mirror.offloadable(topic, partition, baseOffsets),
      async close(limitMs, isHandover) {
        if (isStarted) return isHandover ? mirror.handOver(limitMs) : mirror.close(limitMs)
        if (!('connect' in writer)) return isHandover ? writer.abort() : abandonWriter(writer, clock)
      },
    }
  }

  const calls: Partial<StoreCalls> = {
    async open() {
      const fs = await machine.loadFileSystem()
      Object.assign(calls, await (linkPlace === undefined ? follow(fs) : write(fs, linkPlace)))
    },
  }
  return calls
}
