import { threadId } from 'node:worker_threads'
import { defineJournaledActor } from '#actors/index.js'

const turn = () => new Promise((resolve) => setImmediate(resolve))
const never = () => new Promise(() => {})

/** @type {(value?: unknown) => void} */
let go
const gate = new Promise((resolve) => {
  go = resolve
})

/** Causes uncaught errors, and exits its thread. */
export default defineJournaledActor({
  initial: 0,
  apply: (count) => count + 1,
  commands: (_context, { state, persist }) => ({
    async reject() {
      void Promise.reject(new Error('a stray rejection'))
      await never()
    },
    async throwLater() {
      setImmediate(() => {
        throw new Error('a stray exception')
      })
      await never()
    },
    rejectAndReturn() {
      void Promise.reject(new Error('an untraced rejection'))
    },
    wait: () => gate,
    go: () => go(),
    thread: () => threadId,
    count: () => state(),
    /** @param {{ value: string }[]} records */
    async onRecords([{ value }]) {
      if (value === 'bad') {
        await turn()
        process.exit(7)
      }
      for (let turns = 0; turns < 3; turns++) await turn()
      return persist(1)
    },
  }),
})
