import { expect, test } from 'vitest'
import { LONG_BLOCK_MS, QUEUE_TICK_MS } from '#actors/log/queue/protocol/messages.js'
import { WorkerRelay } from '#actors/log/queue/protocol/worker-relay.js'
import { WorkerWords } from '#actors/log/queue/protocol/worker-words.js'
import { CONTROL_WORDS } from '#actors/runtime/memory/layout.js'
import { VirtualClock } from '../../../core/test/support/virtual-clock.js'

const CLIENT = 1

test.for([
  ['unknown', 'jobs of queue imports and of queue previews'],
  ['known', 'a job of queue previews'],
])('if the cause of a block is %s, the warning names %s', async ([cause, named]) => {
  const memory = new Int32Array(CONTROL_WORDS)
  const [clock, words, warnings] = [new VirtualClock(), new WorkerWords(memory), [] as string[]]
  const machine = {
    after: clock.after.bind(clock),
    nowMs: clock.nowMs,
    warnAtOnce: (text: string) => warnings.push(text),
  }
  const relay = new WorkerRelay(memory, machine, () => clock.sleep(QUEUE_TICK_MS).then(() => null))
  for (const [worker, topic] of ['imports', 'idle', 'previews'].entries()) {
    const wordAt = words.claim()
    words.setCalls(wordAt, Number(topic !== 'idle'))
    words.pulse(CLIENT, cause === 'known' ? wordAt : -1, 0)
    void relay.handle({ op: 'attend', topic, createdMs: 0, worker, client: CLIENT, wordAt, host: 'host', pid: 1 })
  }
  await clock.pass(2 * LONG_BLOCK_MS)
  expect(warnings).toEqual([expect.stringContaining(`while it runs ${named};`)])
})
