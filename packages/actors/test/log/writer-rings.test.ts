import { MessageChannel } from 'node:worker_threads'
import { expect, onTestFinished, test } from 'vitest'
import { claimClient, openClient } from '#actors/log/client/log-client.js'
import { thisMachine } from '#actors/log/common/machine.js'
import { SupervisedWriter } from '#actors/log/write/supervised-writer.js'
import { isSleeping } from '#actors/runtime/lanes/doorbell.js'
import { claimLaneSlot } from '#actors/runtime/lanes/lane-slots.js'
import { CLIENT_DOORBELL_AT, clientAt, DOORBELL_SLEEPING } from '#actors/runtime/memory/layout.js'
import { SharedMemory } from '#actors/runtime/memory/shared-memory.js'

test('the host rings the producers of a writer that has died, because it may have deferred its rings', async () => {
  const memory = SharedMemory.allocate(4 * 1024 * 1024)
  const client = claimClient(memory)
  openClient(memory, client)
  claimLaneSlot(memory, { writer: 0, slot: 0, client, producerId: 1 })
  const doorbellAt = clientAt(client) + CLIENT_DOORBELL_AT
  Atomics.store(memory.words, doorbellAt, DOORBELL_SLEEPING)
  const { port1: control } = new MessageChannel()
  onTestFinished(() => control.close())
  const deaths = [Promise.resolve({ reason: 'exited' as const }), Promise.resolve({ reason: 'stopped' as const })]
  const restarts: (() => void)[] = []
  const writer = new SupervisedWriter({
    memory,
    writer: 0,
    fileSystem: undefined,
    filesMax: 8,
    start: () => ({ control, ended: deaths.shift()!, addSyncThread: () => false }),
    onEvent() {},
    machine: {
      ...thisMachine,
      after(_ms, restart) {
        restarts.push(restart)
        return { cancel() {} }
      },
    },
  })
  expect(isSleeping(memory.words, doorbellAt)).toBe(true)
  await Promise.resolve()
  expect([writer.isRestarting, isSleeping(memory.words, doorbellAt)]).toEqual([true, false])
  const stopped = writer.stop()
  restarts[0]()
  await stopped
})
