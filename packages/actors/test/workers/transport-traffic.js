// @ts-check
import { workerData } from 'node:worker_threads'
import { runActorThread } from '#actors/system/threads/actor-thread.js'
import { refs } from './transport-refs.js'

/**
 * A thread that sends numbered messages to another thread as fast as they are accepted, and checks those that it receives. Its counters are
 * in shared memory, so that they survive the thread: see `transport/kill.test.ts`.
 */
const { tallies } = workerData.data.data
const TALLY_WORDS = 16

runActorThread((services) => {
  const outbox = /** @type {import('#actors/system/transport/lane-transport.js').LaneTransport} */ (services.outbox)
  let number = 0
  let dead = 0
  let isStopped = false
  let isWaiting = false

  /** @param {any} to */
  const send = (to) => {
    isWaiting = false
    for (let count = 0; count < 200; count++) {
      if (isStopped) return
      const text = 'x'.repeat(number % 97)
      const args =
        number % 5 === 0 ? [number, outbox.thread, outbox.life] : [number, outbox.thread, outbox.life, { number, text }]
      if (!outbox.tell(to, number % 3 === 0 ? 'even' : 'odd', args, 0)) {
        isWaiting = true
        return outbox.whenRoom(to, () => send(to))
      }
      number++
    }
    setImmediate(send, to)
  }

  return {
    ...refs,
    onMessage({ from, method, args, ask, receipt, bytes }) {
      if (ask !== 0) {
        outbox.begun(from, receipt, bytes)
        if (method === 'start') send(args[0])
        if (method === 'stop') isStopped = true
        outbox.control(from, [ask, { number, dead: dead + outbox.deadLetters, isWaiting }])
        return
      }
      const [seen, thread, life, body] = /** @type {[number, number, number, any]} */ (args)
      const at = (outbox.thread * 64 + thread) * TALLY_WORDS
      // The sender's incarnations must increase, and so must the numbers within each incarnation.
      if (life !== tallies[at]) {
        if (life < tallies[at] || seen !== 0) tallies[at + 3] = 1
        tallies[at] = life
        tallies[at + 1] = -1
      }
      // A new receiver may have missed messages, but must never get one twice.
      if (seen <= tallies[at + 1]) tallies[at + 4]++
      if (body !== undefined && (body.number !== seen || body.text.length !== seen % 97)) tallies[at + 5]++
      if (seen !== tallies[at + 1] + 1) tallies[at + 6]++
      tallies[at + 1] = seen
      tallies[at + 2]++
      outbox.begun(from, receipt, bytes)
    },
    onControl() {},
    onThreadEnded(_thread, _end, deadLetters) {
      dead += deadLetters
    },
    run() {},
    retire() {},
  }
})
