import { RetryScheduler, WalrusError } from '@walrus-log/core'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { LogClient } from '#actors/log/client/log-client.js'
import type { TopicPlace } from '#actors/log/client/place.js'
import { Host } from '#actors/log/host/writable/host.js'
import type { TransactionRequest } from '#actors/log/transaction/protocol.js'
import { TransformOutput } from '#actors/log/transaction/transform-output.js'
import { Walrus } from '#actors/walrus/walrus.js'
import { openLog, temporaryDirectory } from '../log/fixture.js'
import { codeOf, deferred } from './support.js'

test("an attached thread's commit is not reported as refused if the log closes before the answer", async () => {
  const committed = deferred()
  const { transact } = Host.prototype
  const spy = vi.spyOn(Host.prototype, 'transact').mockImplementation(function (this: Host, request) {
    return new Promise(() => void transact.call(this, request).then(committed.resolve))
  })
  onTestFinished(() => spy.mockRestore())
  const walrus = await openLog(temporaryDirectory(), {}, Walrus)
  await using attached = await Walrus.attach(walrus.handle())
  const topic = await attached.topic<number>('numbers', { codec: 'json' })
  const code = codeOf(attached.transaction((tx) => tx.append(topic, 1)))
  await committed.promise
  await walrus.close()
  expect(await code).toBe('UNKNOWN_OUTCOME')
})

test('after a stage has dropped the output of a lost partition, it sends no later cursor of that partition', async () => {
  const source = { group: 'g', topic: 'inputs', createdMs: 1 }
  const place = { config: { name: 'outputs', createdMs: 1 }, partitions: [{ slot: 0, partition: 0 }] } as TopicPlace
  const sent: TransactionRequest[] = []
  let isDown = true
  const transact = async (request: TransactionRequest) => {
    if (isDown) throw new WalrusError('NO_QUORUM', 'an outage')
    sent.push(request)
    return []
  }
  const client = { machine: { random: () => 0, nowMs: () => 0 }, writableControl: { transact } }
  const deliveries = new RetryScheduler({ parallel: 1, order: 'none', checkpoint: 'each' })
  for (const partition of [0, 1]) deliveries.assign(partition, 1, { offset: 0 })
  const output = new TransformOutput({
    client: client as unknown as LogClient,
    source,
    deliveries,
    max: 9,
    onRefused() {},
  })
  const add = (partition: number): boolean => {
    const records = output.newRecords()
    records.add(place, 0, undefined, undefined, Uint8Array.of(partition))
    return output.maybeAdd(records, deliveries.of(partition))
  }
  const write = (...partitions: number[]) =>
    codeOf(output.write(partitions.map((partition) => ({ ...source, partition, generation: 1, offset: 1 }))))
  expect([add(0), await write(0), add(1), await write(0, 1)]).toEqual([true, 'NO_QUORUM', true, 'NO_QUORUM'])
  // The partition's next grant may fail, so the coordinator may still accept its cursor.
  deliveries.revoke(0)
  isDown = false
  expect([add(1), await write(1)]).toEqual([true, 'resolved'])
  const counts = sent.map(({ batches, cursors }) => ({ records: batches[0].recordCount, cursors: cursors.length }))
  expect(counts).toEqual([0, 1].map(() => ({ records: 1, cursors: 1 })))
})
