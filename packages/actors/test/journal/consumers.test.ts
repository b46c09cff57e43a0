// Consumers in a journaled actor, which read its state to learn whether a record is stored.

import { expect, test } from 'vitest'
import { type Consumer, defineJournaledActor } from '#actors/index.js'
import { until } from '../../../core/test/support/waiting.js'
import { openLog, temporaryDirectory } from '../log/fixture.js'
import { collectWarnings, deferred, FAULTY, fill, inject, untilHit } from '../transaction/support.js'

interface Stored {
  next: number
  positions: string[]
}

interface Parts {
  consumer: Consumer
  state(): Stored
  persist(event: Stored): Promise<void>
  timeoutMs: number | undefined
}

const WAYS: Record<string, (parts: Parts) => Promise<void>> = {
  'a sink': ({ consumer, state, persist, timeoutMs }) =>
    consumer.eachBatch((_, { positions }) => persist({ next: 1, positions: [...positions.values()] }), {
      waitMs: 0,
      timeoutMs,
      retryMs: () => 0,
      positions: () => state().positions,
    }),
  'a sink that does not await its event': ({ consumer, persist, timeoutMs }) =>
    consumer.eachBatch(() => void persist({ next: 1, positions: [] }), { waitMs: 0, timeoutMs, retryMs: () => 0 }),
  'a handler that skips known offsets': ({ consumer, state, persist, timeoutMs }) =>
    consumer.each(({ offset }) => offset < state().next || persist({ next: offset + 1, positions: [] }), {
      timeoutMs,
      retryMs: () => 0,
    }),
}

const CASES = Object.keys(WAYS).flatMap((way) => [
  { way, when: 'at once', timeoutMs: undefined },
  { way, when: 'after the call has timed out', timeoutMs: 20 },
])

test.for(CASES)('$way does not commit a record whose event is refused $when', async ({ way, timeoutMs }) => {
  collectWarnings()
  const directory = temporaryDirectory()
  const walrus = await openLog(directory, { ...FAULTY, onEvent() {} })
  const topic = await fill(walrus, 'in', 0)
  const lastState = deferred()
  let consumer!: Consumer
  const totals = defineJournaledActor({
    initial: { next: 0, positions: [] } as Stored,
    apply: (_, event: Stored) => event,
    commands: (context, { state, persist }) => ({
      async onStart() {
        // A retry of `each` must not wait for a commit, which the held disk would block.
        const options = way.includes('sink') ? {} : { checkpoint: { every: 1000 } }
        consumer = (await context.walrus.topic('in')).consumer('g', options)
        await consumer.lag()
        WAYS[way]({ consumer, state, persist, timeoutMs }).catch(context.fail)
      },
      onStop: () => lastState.resolve(state()),
    }),
  })
  await walrus.spawn(totals, { name: 'totals', supervision: { onFailure: 'stop' } })
  const fault = { topic: 'journal.totals', call: 'write', action: 'ENOSPC' } as const
  inject(directory, timeoutMs === undefined ? fault : { ...fault, action: 'hold' })
  await topic.append(0)
  if (timeoutMs !== undefined) {
    await untilHit(directory)
    await until(() => consumer.stats().failed >= 2 || consumer.stats().lag === 0)
    inject(directory, { ...fault, call: 'after write' })
  }
  expect(await lastState.promise).toEqual({ next: 0, positions: [] })
  await until(async () => (await topic.describeGroup('g')).members.length === 0)
  expect((await topic.describeGroup('g')).lag).toBe(1)
})
