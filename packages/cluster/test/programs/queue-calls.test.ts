import { setImmediate as turn } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { QueueCalls } from '#cluster/client/queue-calls.js'
import { thisMachine } from '#cluster/machine.js'
import { POLLS_MAX } from '#cluster/net/calls/node-calls.js'

test('waits for results take turns beyond the polls that a node reads past, and other calls do not', async () => {
  const sent: ((answer: null) => void)[] = []
  const calls = new QueueCalls(thisMachine, () => new Promise((resolve) => sent.push(resolve)), 1000)
  const queue = { topic: 'jobs', createdMs: 1 }
  for (let wait = 0; wait < POLLS_MAX + 5000; wait++) void calls.ask({ ...queue, op: 'result', id: 'a', caller: 1 })
  await turn()
  expect(sent.length).toBe(POLLS_MAX + 4096)
  sent.at(-1)!(null)
  await turn()
  expect(sent.length).toBe(POLLS_MAX + 4097)
  void calls.ask({ ...queue, op: 'counts' })
  expect(sent.length).toBe(POLLS_MAX + 4098)
})
