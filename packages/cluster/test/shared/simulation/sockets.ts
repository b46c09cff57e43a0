import { decodeMessage, encodeMessage } from '#cluster/net/wire/binary-protocol.js'
import type { Channel } from '#cluster/shared/shared-machine.js'
import type { Random } from '../../../../core/test/support/random.js'
import type { Thread } from './thread.js'

/** When an end closes, the other still receives some of what it had sent, as from a socket's buffer. */
export function socketPair(random: Random, ...threads: [Thread, Thread]): Channel[] {
  const inboxes: (Buffer | 'end')[][] = [[], []]
  const listeners: (Parameters<Channel['listen']> | undefined)[] = []
  const isClosed = [false, false]
  const deliver = (to: number): void => {
    // Now and then the receiver is slow, so that much is in flight when a process dies.
    const delayMs = random() < 0.02 ? 50 * random() : random() / 2
    threads[to].machine.after(delayMs, () => {
      if (listeners[to] === undefined && !isClosed[to]) return deliver(to)
      const frame = inboxes[to].shift()
      if (frame === undefined || isClosed[to]) return
      if (frame === 'end') ends[to].close()
      else listeners[to]![0](decodeMessage(frame.subarray(4)))
    })
  }
  const ends = threads.map((thread, own): Channel => {
    const other = 1 - own
    const close = (): void => {
      if (isClosed[own]) return
      isClosed[own] = true
      thread.atEnd.delete(close)
      inboxes[other].splice(Math.floor(random() * (inboxes[other].length + 1)), Infinity, 'end')
      deliver(other)
      thread.post(() => listeners[own]?.[1]())
    }
    thread.atEnd.add(close)
    return {
      send(message) {
        if (isClosed[own]) return
        inboxes[other].push(encodeMessage(message))
        deliver(other)
      },
      listen(...given) {
        listeners[own] = given
      },
      get queuedBytes() {
        return inboxes[other].reduce((sum, frame) => sum + frame.length, 0)
      },
      close,
    }
  })
  return ends
}
