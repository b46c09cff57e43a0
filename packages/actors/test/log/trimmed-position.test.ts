import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { Walrus } from '@walrus-log/actors'
import { expect, it, onTestFinished } from 'vitest'

it('reading from a trimmed position fails with an error that names the partition', async () => {
  const directory = mkdtempSync(path.join(tmpdir(), 'walrus-trimmed-position-'))
  const walrus = await Walrus.open(directory, { durability: 'os', writers: 'inline' })
  onTestFinished(async () => {
    await walrus.close()
    rmSync(directory, { recursive: true })
  })
  const orders = await walrus.topic('orders', { codec: 'utf8' })
  const positions = new Map<number, string>()
  const catchUp = async () => {
    const values = []
    for await (const batch of orders.read({ positions: [...positions.values()] })) {
      for (const { value } of batch) values.push(value)
      positions.set(batch.partition, batch.position!)
    }
    return values
  }
  const producer = orders.producer()
  await producer.append('read')
  await catchUp()
  await producer.appendBatch(['trimmed', 'kept'])
  await orders.trim({ before: 2 })

  await expect(catchUp()).rejects.toMatchObject({
    code: 'OFFSET_OUT_OF_RANGE',
    topic: 'orders',
    partition: 0,
    first: 2,
  })
  positions.delete(0)
  expect(await catchUp()).toEqual(['kept'])
})
