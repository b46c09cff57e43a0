import { Writable } from 'node:stream'
import { expect, test } from 'vitest'
import { GatheredWrites } from '#cluster/net/wire/gathered-writes.js'

/** A connection that records its system calls. The test decides when each turn ends. */
function connection() {
  const calls: number[][] = []
  const due: (() => void)[] = []
  const socket = new Writable({
    objectMode: true,
    writev(chunks, done) {
      calls.push(chunks.map(({ chunk }) => chunk))
      done()
    },
  })
  const writes = new GatheredWrites({ soon: (action) => void due.push(action) }, socket)
  let sent = 0
  /** Runs a turn that writes `messages` messages. Returns the number of callbacks that it scheduled. */
  const turn = (messages: number) => {
    for (let left = messages; left > 0; left--) {
      socket.write(sent++)
      writes.gather()
    }
    const actions = due.splice(0)
    for (const action of actions) action()
    return actions.length
  }
  return { calls, turn }
}

test('the first message in an event loop turn is sent at once, and the others share a system call', () => {
  const { calls, turn } = connection()
  for (let turns = 0; turns < 100; turns++) turn(3)
  expect(calls.slice(0, 2)).toEqual([[0], [1, 2]])
  expect(calls).toHaveLength(200)
})

test('event loop turns with a single message rarely schedule a callback, but gathering resumes under load', () => {
  const { calls, turn } = connection()
  let callbacks = 0
  for (let turns = 0; turns < 1000; turns++) callbacks += turn(1)
  expect(calls).toHaveLength(1000)
  expect(callbacks).toBeLessThan(150)

  for (let turns = 0; turns < 20; turns++) turn(10)
  expect(calls.at(-1)).toHaveLength(9)
  expect(calls.flat()).toEqual(Array.from({ length: 1200 }, (_, n) => n))
})
