import { expect, test } from 'vitest'
import { closeWhenDue, type OpenBatches } from '#actors/log/append/batch-closing.js'
import type { PartitionLane } from '#actors/log/lanes/partition-lane.js'
import { holdRings, isSleeping, releaseRings, ring, waitWhile } from '#actors/runtime/lanes/doorbell.js'
import { DOORBELL_SLEEPING } from '#actors/runtime/memory/layout.js'

const sleepers = (count: number): Int32Array => new Int32Array(new SharedArrayBuffer(4 * count)).fill(DOORBELL_SLEEPING)

test('deferred doorbell rings wake their threads when the rings are released, and later rings wake the threads immediately', async () => {
  const [words, others] = [sleepers(3), sleepers(1)]
  const woken = Promise.all([waitWhile(words, 0, DOORBELL_SLEEPING), waitWhile(others, 0, DOORBELL_SLEEPING)])
  expect([holdRings(), holdRings()]).toEqual([true, false])
  for (const at of [1, 0, 0]) ring(words, at)
  ring(others, 0)
  expect([0, 1].map((at) => isSleeping(words, at))).toEqual([true, true])
  releaseRings()
  expect([0, 1, 2].map((at) => isSleeping(words, at))).toEqual([false, false, true])
  expect(await woken).toEqual(['ok', 'ok'])
  ring(words, 2)
  expect(isSleeping(words, 2)).toBe(false)
})

test("a writer's doorbell is rung only after all producers have closed their batches for the current event loop turn", async () => {
  const writer = sleepers(1)
  const lane = { isIdleCheckDue: () => false } as PartitionLane
  const wasAsleep: boolean[] = []
  const closeDue = (): void => {
    wasAsleep.push(isSleeping(writer, 0))
    ring(writer, 0)
  }
  const producers = [1, 2, 3].map((): OpenBatches => ({ isCloseDue: false, isGathered: false, closeDue }))
  for (const batches of [...producers, ...producers]) closeWhenDue(lane, batches)
  await waitWhile(writer, 0, DOORBELL_SLEEPING)
  expect(wasAsleep).toEqual([true, true, true])
})
