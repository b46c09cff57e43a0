import { expect, test } from 'vitest'
import { Walrus, type WalrusEvent } from '#actors/index.js'
import { readValues, temporaryDirectory } from '../log/fixture.js'

const module = new URL('./kept-in-files.js', import.meta.url).href

test('batches are stored once and in order if they were rejected, or were in flight when the forwarding thread died', async () => {
  const directory = temporaryDirectory()
  const events: WalrusEvent['type'][] = []
  const walrus = await Walrus.open(undefined, {
    destination: { module, data: { directory, endsAt: [3, 20], refusesAt: [10, 11] }, name: 'files' },
    onEvent: ({ type }) => events.push(type),
  })
  const topic = await walrus.topic<string>('numbers', { codec: 'utf8' })
  const producers = [topic.producer(), topic.producer()]
  const large = 'x'.repeat(2 * 1024 * 1024)
  // Padding, so that there are enough batches to reach every number in `endsAt` and `refusesAt`.
  const rest = '.'.repeat(500)
  const sent = producers.map((_, index) => Array.from({ length: 3000 }, (_, number) => `${index} ${number} ${rest}`))
  sent[0].splice(1500, 0, `0 ${large}`)
  await Promise.all(
    producers.map(async (producer, index) => {
      for (const value of sent[index]) while (!producer.send(value)) await producer.ready()
      await producer.flush()
    }),
  )
  const values = await readValues(topic)
  for (const index of producers.keys())
    expect(values.filter((value) => value.startsWith(`${index} `))).toEqual(sent[index])
  expect(values.length).toBe(6001)
  await walrus.close()
  expect(events.filter((type) => type === 'writer-restarted').length).toBe(2)
})
