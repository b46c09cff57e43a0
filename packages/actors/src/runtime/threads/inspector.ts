// What only Node's inspector can do to a thread. It is used within the process, and opens no port. Some builds lack it, and the permission
// model needs `--allow-inspector`.

import type { Session } from 'node:inspector'
import { isMainThread } from 'node:worker_threads'

function openSession(isToMainThread: boolean): Session | undefined {
  try {
    const session = new (process.getBuiltinModule('node:inspector').Session)()
    if (isToMainThread && !isMainThread) session.connectToMainThread()
    else session.connect()
    return session
  } catch {
    return undefined
  }
}

/** Sends commands that another thread runs at an interrupt, and so also while JavaScript blocks its event loop. */
export class ThreadInspector {
  readonly #session: Session
  #sessionId: string | undefined
  #commands = 0

  /** Returns undefined without the inspector. `onIdle` is called when the thread has answered the last command. */
  static open(threadId: number, onIdle: () => void): ThreadInspector | undefined {
    // Only the main thread knows the workers.
    const session = openSession(true)
    return session && new ThreadInspector(session, threadId, onIdle)
  }

  private constructor(session: Session, threadId: number, onIdle: () => void) {
    this.#session = session
    session.on('NodeWorker.attachedToWorker', ({ params: { sessionId, workerInfo } }) => {
      if (workerInfo.title.startsWith(`[worker ${threadId}]`)) this.#sessionId = sessionId
    })
    session.on('NodeWorker.receivedMessageFromWorker', ({ params }) => {
      if ((JSON.parse(params.message) as { id?: number }).id === this.#commands) onIdle()
    })
    session.post('NodeWorker.enable', { waitForDebuggerOnStart: false })
  }

  get isAttached(): boolean {
    return this.#sessionId !== undefined
  }

  /** Calls `onSent` once the command is in the thread's queue. */
  send(method: string, params: object, onSent?: () => void): void {
    const message = JSON.stringify({ id: ++this.#commands, method, params })
    this.#session.post('NodeWorker.sendMessageToWorker', { sessionId: this.#sessionId!, message }, onSent)
  }

  close(): void {
    this.#session.disconnect()
  }
}

let isSearching = false

/** Whether `unrefTimers` is running, which blocks the thread for a while. */
export const isSearchingHeap = (): boolean => isSearching

/** Unreferences all timers of this thread. Node has no list of them, so this searches the heap. Returns false without the inspector. */
export function unrefTimers(): boolean {
  const session = openSession(false)
  if (session === undefined) return false
  // A session of the thread's own answers synchronously.
  const expression = "Object.getPrototypeOf(process.getBuiltinModule('node:timers').setTimeout(() => {}).unref())"
  let isDone = false
  isSearching = true
  session.post('Runtime.evaluate', { expression }, (_, prototype) =>
    session.post('Runtime.queryObjects', { prototypeObjectId: prototype?.result.objectId ?? '' }, (_, found) => {
      const functionDeclaration = 'function () { for (const timer of this) timer.unref() }'
      session.post('Runtime.callFunctionOn', { objectId: found?.objects.objectId, functionDeclaration }, (error) => {
        isDone = error === null
      })
    }),
  )
  session.disconnect()
  isSearching = false
  return isDone
}
