import { Walrus } from '@walrus-log/actors'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../core/test/support/temporary.js'

test('a tombstone is delivered to consumers even if its headers resemble those of a control record', async () => {
  await using walrus = await Walrus.open(temporaryDirectory())
  const users = await walrus.topic('users', { codec: 'json' })
  const producer = users.producer()
  await producer.append(null, { key: 'ada', headers: { source: 'walrus-controller' } })
  await producer.append(null, { key: 'bob', headers: { 'walrus-control-plane': true } })
  await producer.append(null, { key: 'eve', headers: { role: 'walrus-control' } })
  const offsets: number[] = []
  await users.consumer('mirror', { follow: false }).each(({ offset }) => void offsets.push(offset))
  expect(offsets).toEqual([0, 1, 2])
})
