// Lets a process that opens one log after another, as tests do, reuse the threads of a segment writer, and the code that they have compiled.
//
// A thread serves a log when it gets that log's data. Afterwards it reports `THREAD_IDLE`, and gets either the next log's data, or null, which
// ends it. Only its parent decides, so a thread never ends while a log is being sent to it.

import { type StartedThread, startThread, type ThreadEnd } from '../../runtime/threads/start-thread.js'
import { after } from '../../runtime/timers.js'

export const THREAD_IDLE = 'walrus-thread-idle'
/** Longer than the pause between two tests, or two requests that each open a log. */
const SPARE_MS = 2000
/** A thread that allocates little seldom collects garbage, so it may keep the memory of all its logs until it ends. */
const LOGS_MAX = 16

/** One log's use of a thread. `ended` also resolves when the thread becomes a spare. */
export interface LentThread extends Pick<StartedThread, 'ended' | 'postMessage' | 'terminate'> {
  /** Asked when the thread has served the log. By default, the thread ends. */
  mayStay?: () => boolean
}

/** By thread name. A name is entered when its first thread ends, so a process that closes only one log keeps no thread. */
const spares = new Map<string, ReusableThread | undefined>()
/** The environment variables of the spares. A thread keeps those of its start, so a change ends them. */
let environment: string | undefined

/** Invariant: a thread in `spares` has no `#loan`. */
class ReusableThread {
  readonly #name: string
  readonly #thread: StartedThread
  readonly #environment = environment
  #loan: { lent: LentThread; onEnded: (end: ThreadEnd) => void } | undefined
  #logs = 0

  constructor(entry: URL, name: string) {
    this.#name = name
    this.#thread = startThread(entry, { name })
    this.#thread.onMessage(() => this.#onIdle())
    void this.#thread.ended.then((end) => {
      this.#withdraw()
      this.#loan?.onEnded(end)
    })
  }

  lend(): LentThread {
    this.#withdraw()
    this.#logs++
    const { promise: ended, resolve: onEnded } = Promise.withResolvers<ThreadEnd>()
    const lent: LentThread = {
      ended,
      postMessage: this.#thread.postMessage,
      terminate: () => {
        // The thread may already be serving another log.
        if (this.#loan?.lent !== lent) return lent.ended
        this.#logs = LOGS_MAX
        return this.#thread.terminate()
      },
    }
    this.#loan = { lent, onEnded }
    return lent
  }

  end(): void {
    this.#withdraw()
    this.#thread.postMessage(null)
  }

  #onIdle(): void {
    const [name, logs] = [this.#name, this.#logs]
    const { lent, onEnded } = this.#loan!
    if (this.#environment !== environment || spares.get(name) !== undefined) return this.end()
    const isKept = spares.has(name) && logs < LOGS_MAX && lent.mayStay?.()
    spares.set(name, isKept ? this : undefined)
    if (!isKept) return this.end()
    after(SPARE_MS, () => this.#logs === logs && this.end())
    this.#loan = undefined
    onEnded({ reason: 'stopped' })
  }

  #withdraw(): void {
    if (spares.get(this.#name) === this) spares.set(this.#name, undefined)
  }
}

/** Lends the spare thread of this name, or starts one. */
export function lendThread(entry: URL, name: string, needsNew = false): LentThread {
  const current = JSON.stringify(process.env)
  if (current !== environment) {
    environment = current
    for (const spare of spares.values()) spare?.end()
    spares.clear()
  }
  return ((needsNew ? undefined : spares.get(name)) ?? new ReusableThread(entry, name)).lend()
}
