import { EventEmitter } from 'node:events'
import type { WriterThreads } from '../log/write/writer-threads.js'

type Port = WriterThreads['control']
/** Runs an action in a simulated thread, after all actions that were posted earlier. */
type Post = (action: () => void) => void

/** The two ends of a `MessageChannel` between simulated threads. Each `Post` reaches the thread that owns that end. */
export function simulatedChannel(postNear: Post, postFar: Post): [near: Port, far: Port] {
  const [near, far] = [new EventEmitter(), new EventEmitter()]
  return [portOf(near, far, postFar), portOf(far, near, postNear)]
}

function portOf(own: EventEmitter, other: EventEmitter, post: Post): Port {
  const postMessage = (message: unknown): void => {
    const copy = structuredClone(message)
    post(() => other.emit('message', copy))
  }
  return Object.assign(own, { postMessage, unref() {} }) as unknown as Port
}
