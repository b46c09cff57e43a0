// A listener needs the log's open files, so on a shared log it runs only while its process is the owner. An owner without a listener
// makes way for a process that has one.

import { setTimeout as sleep } from 'node:timers/promises'
import type { WalrusHandle } from '@walrus-log/actors'
import type { LogOwnership, OwnerState } from '@walrus-log/actors/internal/log/forward/protocol/sharing.js'
import { systemErrorCode, TIMER_MS_MAX, WalrusError } from '@walrus-log/core'
import { advertisedAddress, type ListenerSettings } from './options.js'

interface Listener {
  close(): Promise<void>
}

interface Services {
  /** `signal` ends the listener at once, even if the thread that has the files has died. */
  listen(files: WalrusHandle, signal: AbortSignal): Promise<Listener>
  onError(error: Error): void
}

/** How often a new owner tries to bind the port, which its predecessor may not have released yet. */
const RETRY_MS = 200
const FIRST_ATTEMPTS = 5
/** How long `close` waits for the requests in flight. */
const CLOSE_MS_MAX = 10_000

/** Resolves when this process listens, or the owner has a listener of its own. */
export function listenInOwner(
  ownership: LogOwnership,
  settings: ListenerSettings,
  services: Services,
): Promise<Listener & { host: string; port: number }> {
  if (settings.port === 0) {
    const message = "a shared log's listener moves between its processes, so clients need a fixed port; choose one"
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'port' })
  }
  return new Promise((resolve, reject) => {
    // A process that stands by stays alive, as one that listens does.
    const alive = setInterval(() => {}, TIMER_MS_MAX)
    let term: string | undefined
    let termEnded = new AbortController()
    let running: Promise<Listener | undefined> = Promise.resolve(undefined)
    let hasStarted = false
    let isClosed = false
    const close = async (): Promise<void> => {
      isClosed = true
      clearInterval(alive)
      const limit = setTimeout(() => termEnded.abort(), CLOSE_MS_MAX)
      await (await running)?.close()
      clearTimeout(limit)
      stopWanting()
    }
    const started = (): void => {
      hasStarted = true
      resolve({ ...advertisedAddress(settings, settings), close })
    }
    const listen = async (state: OwnerState, signal: AbortSignal): Promise<Listener | undefined> => {
      for (let attempt = 1; !isClosed && !signal.aborted; attempt++) {
        try {
          const listener = await services.listen(state.handle as WalrusHandle, signal)
          started()
          return listener
        } catch (error) {
          // The term has ended meanwhile.
          if (systemErrorCode(error) === 'CLOSED' || signal.aborted) break
          const isPortTaken = (error as WalrusError).field === 'port'
          if (!hasStarted && (attempt === FIRST_ATTEMPTS || !isPortTaken)) void close().then(() => reject(error))
          else if (attempt === FIRST_ATTEMPTS) services.onError(error as Error)
          if (!isClosed) await sleep(attempt < FIRST_ATTEMPTS ? RETRY_MS : FIRST_ATTEMPTS * RETRY_MS)
        }
      }
      return undefined
    }
    const stopWanting = ownership.want((state) => {
      if (state === undefined) return void close().then(() => reject(new WalrusError('CLOSED', 'the log is closed')))
      if (state.handle === undefined && state.isPreferred) started()
      if (state.term === term) return
      term = state.term
      termEnded.abort()
      termEnded = new AbortController()
      const { signal } = termEnded
      running = running.then(async (earlier) => {
        await earlier?.close()
        return state.handle === undefined ? undefined : listen(state, signal)
      })
    })
  })
}
