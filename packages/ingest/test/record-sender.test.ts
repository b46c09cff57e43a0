import fs from 'node:fs'
import path from 'node:path'
import { type Topic, Walrus } from '@walrus-log/actors'
import { expect, it, onTestFinished, vi } from 'vitest'
import { RecordSender } from '#ingest/produce/record-sender.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { until } from '../../core/test/support/waiting.js'

/** Opens a topic on a disk that fails the next write after `fillDisk` is called. */
async function openFullOnce(): Promise<{ topic: Topic<string>; fillDisk: () => void }> {
  const directory = temporaryDirectory()
  const full = path.join(directory, 'full')
  process.env['WALRUS_TEST_FULL'] = full
  const fileSystem = new URL('../../cluster/test/support/full-once.js', import.meta.url)
  const walrus = await Walrus.open(path.join(directory, 'data'), { durability: 'os', writerThreadsMax: 1, fileSystem })
  onTestFinished(() => walrus.close().catch(() => {}))
  return { topic: await walrus.topic<string>('t', { codec: 'utf8' }), fillDisk: () => fs.writeFileSync(full, '') }
}

const PLACE = { stream: 0, partition: 0, producerId: 'source' }

it('a sender of non-resumable input stops sending when the disk is full', async () => {
  const { topic, fillDisk } = await openFullOnce()
  const producers = vi.spyOn(topic, 'producer')
  const sender = await RecordSender.open(topic, [{ stream: 0, partition: 0, producerId: undefined }])
  const send = () => sender.trySend(0, 0, Buffer.from('line'), undefined, 0)
  fillDisk()
  while (send() === 'full') await sender.ready()
  const producer = producers.mock.results[0].value
  await until(() => {
    // An idle producer would read its acknowledgements only after a minute.
    producer.poll()
    return producer.hasRefusal
  })
  // The disk has space again.
  expect(send()).toBe('full')
  await expect(sender.ready()).rejects.toMatchObject({ code: 'DISK_FULL' })
  expect(await topic.read().next()).toMatchObject({ done: true })
})

it('a sender appends nothing after a write fails on a full disk, so that a later run can resume from that record', async () => {
  const { topic, fillDisk } = await openFullOnce()
  const sender = await RecordSender.open(topic, [PLACE])
  const send = async (number: number) => {
    const value = Buffer.from(String(number).padEnd(1000))
    while (sender.trySend(0, 0, value, undefined, 0) === 'full') await sender.ready()
  }
  await send(0)
  await sender.flush()

  fillDisk()
  const sending = async () => {
    // Send far more than a lane can hold, so that most records are sent after the disk has space again.
    for (let number = 1; number < 10_000; number++) await send(number)
    await sender.flush()
  }
  await expect(sending()).rejects.toMatchObject({ code: 'DISK_FULL' })

  const numbers: number[] = []
  for await (const batch of topic.read()) for (const { value } of batch) numbers.push(Number(value))
  expect(numbers).toEqual(numbers.map((_, index) => index))
  const again = await RecordSender.open(topic, [PLACE])
  expect(again.nexts()).toEqual([{ stream: 0, next: numbers.length }])
})
