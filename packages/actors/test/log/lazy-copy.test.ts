import { encodeBatch } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { Batch } from '#actors/log/read/batch.js'
import { CODECS } from '#actors/log/values/codec.js'
import { newName, suiteLog } from '../suite-log.js'

const logOf = suiteLog()
const COUNT = 30

async function filledTopic() {
  const topic = await logOf().topic<Uint8Array>(newName())
  await Promise.all(
    Array.from({ length: COUNT }, (_, offset) => topic.append(Buffer.alloc(100_000, offset), { key: 'k' })),
  )
  return topic
}

test('a batch and its parts share one copy, which no key keeps in memory', () => {
  const records = ['a', 'b'].map((value) => ({ value: Buffer.alloc(50_000, value), key: Buffer.from('key') }))
  const { region, length } = encodeBatch(records, { producerId: 1, producerEpoch: 0, sequenceFirst: 0, timestampMs: 5 })
  const batch = new Batch<Uint8Array>(region, 0, length, 0, CODECS.bytes, 0)
  const [[first], [second]] = [batch, batch.part(1, 1)]
  expect(new Set([first.value.buffer, first.bytes!.buffer, second.value.buffer, region.u8.buffer]).size).toBe(2)
  expect(first.key!.buffer.byteLength).toBe(3)
  second.value[0] = 0
  expect([second.value[0], second.asStored().value[0], second.alone().value[0]]).toEqual([0, 0x62, 0x62])
})

test('a read hands out its own memory only with reuseMemory', async () => {
  const topic = await filledTopic()
  for (const reuseMemory of [false, true]) {
    const areShared = new Set<boolean>()
    for await (const batch of topic.read({ reuseMemory }))
      for (const { key, value, bytes } of batch)
        for (const view of [key!, value, bytes!]) areShared.add(view.buffer instanceof SharedArrayBuffer)
    expect([...areShared]).toEqual([reuseMemory])
  }
})

test("a scan's values stay valid unless it has reuseMemory, and a record that is kept too long throws", async () => {
  const { name } = await filledTopic()
  const scan = (reuseMemory: boolean) =>
    logOf().scan<Record<string, number>>(name, new URL('../workers/scan-kept.js', import.meta.url), {
      reduce: (_total, part) => part,
      threads: 1,
      reuseMemory,
    })
  const counts = await scan(false)
  expect(counts).toMatchObject({ intact: COUNT, shared: 0 })
  expect(counts!['overwritten']).toBeGreaterThan(0)
  expect(await scan(true)).toMatchObject({ shared: COUNT })
})
