import { randomBytes } from 'node:crypto'
import { writeSync } from 'node:fs'
import { BroadcastChannel } from 'node:worker_threads'
import type { Clock } from '@walrus-log/core'
import { inNoContext } from '../../runtime/async-context.js'
import { waitWhile } from '../../runtime/lanes/doorbell.js'
import { isThreadFenced } from '../../runtime/thread-fence.js'
import { after, performance, setImmediate } from '../../runtime/timers.js'

/** The clock, randomness and waits that a log's threads use. Simulations pass their own. */
export interface Machine extends Pick<Clock, 'nowMs' | 'after' | 'random'> {
  /** Calls the action at the end of the event loop's turn, and keeps the process alive until then. */
  soon(action: () => void): void
  waitWhile: typeof waitWhile
  /** Reaches the thread that has opened the same name. Without it, entities use no relay. */
  openChannel?: ((name: string, onMessage: (message: unknown) => void) => ThreadChannel) | undefined
  /** Writes a warning to standard error. An ordinary one passes through the main thread, which may be blocked. */
  warnAtOnce?: ((words: string, code: string) => void) | undefined
}

/** Messages are cloned, and arrive in order if the other end is open. A channel does not keep its thread alive, and is mute in a fenced one. */
export interface ThreadChannel {
  post(message: unknown): void
  close(): void
}

/** The number of distinct values that `random` returns. It must cover those of `randomId`. */
const RANDOM_VALUES = 2 ** 48

export const thisMachine: Machine = {
  nowMs: () => performance.now(),
  after,
  soon: (action) => void setImmediate(action),
  random: () => randomBytes(6).readUIntBE(0, 6) / RANDOM_VALUES,
  waitWhile,
  openChannel(name, onMessage) {
    const channel = inNoContext(() => new BroadcastChannel(name).unref())
    channel.onmessage = (event) => onMessage((event as { data: unknown }).data)
    const post = (message: unknown): void => {
      if (!isThreadFenced()) channel.postMessage(message)
    }
    return { post, close: () => channel.close() }
  },
  warnAtOnce(words, code) {
    // With `--no-warnings`, Node has no listener that prints them.
    if (process.listenerCount('warning') === 0) return
    try {
      writeSync(2, `(node:${process.pid}) [${code}] Warning: ${words}\n`)
    } catch {
      // Standard error is closed or full.
    }
  },
}
