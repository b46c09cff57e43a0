// A pipeline whose stages are child actors. It also appends the work items to the log, as far as there is room.
import { defineActor } from 'walrus-log'

/** @typedef {{ start(): void }} Pipeline */

const PER_TICK = 400

/** @typedef {{ work(n: number): void }} Part */
const slow = defineActor(
  /** @param {import('walrus-log').ActorContext<Part, undefined>} _context */
  (_context) => ({
    work(n) {
      let sum = n
      for (let turn = 0; turn < 20_000; turn++) sum = Math.imul(sum, 31) ^ turn
      if (sum === 1) throw new Error('unlikely')
    },
  }),
)
const shaky = defineActor(
  /** @param {import('walrus-log').ActorContext<Part, undefined>} _context */
  (_context) => ({
    work(n) {
      if (n % 1_000 === 999) throw new Error('shaky by design')
    },
  }),
)

export default defineActor(
  /** @param {import('walrus-log').ActorContext<Pipeline, undefined>} context */
  ({ spawn, timers, walrus }) => {
    const supervision = { pauseMs: 20, restartsMax: 1_000_000 }
    const parts = [spawn(slow, { name: 'slow' }), spawn(shaky, { name: 'shaky', supervision })]
    let n = 0
    return {
      async start() {
        const producer = (await walrus.topic('work', { codec: 'json' })).producer({ onFull: 'drop' })
        timers.every('tick', 20, () => {
          // A message is dropped if the mailbox is full, so a slow stage does not hold up the others.
          for (let count = 0; count < PER_TICK; count++, n++) {
            producer.send(n)
            for (const part of parts) part.tell.with({ onFull: 'drop' }).work(n)
          }
        })
      },
    }
  },
)
