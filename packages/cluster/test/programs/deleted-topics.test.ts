import { expect, test } from 'vitest'
import { SharedPartition } from '../../../actors/dist/log/common/shared-partition.js'
import { append, type Topic } from './connected-program.js'
import { networkScene } from './network-scene.js'

test('a client that keeps opening topics closes those that others have deleted, and no others', async () => {
  const { world, client, topic: kept, done } = await networkScene(1, 30_000)
  const isClosed = ({ parts }: Topic): boolean =>
    new SharedPartition(parts.client.memory, parts.place.partitions[0].slot).isDeleted
  const topics: Topic[] = []
  for (let number = 0; number < 5; number++) {
    const topic = await done(client.open(`job-${number}`, { partitions: 16 }))
    await done(world.at(world.serving[0]).deleteTopic(topic.name, topic.config.createdAt))
    topics.push(topic)
  }
  await world.until('the first topics are closed', () => topics.slice(0, 3).every(isClosed))
  expect(isClosed(kept)).toBe(false)
  expect(await done(append(kept.producer(), 'still open'))).toBe(0)
})
