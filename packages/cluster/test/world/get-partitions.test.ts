import { expect, test } from 'vitest'
import { CURSORS_PARTITION } from '#cluster/node/topics.js'
import { append } from '../programs/connected-program.js'
import { networkScene } from '../programs/network-scene.js'
import { Client } from './clients.js'

test('GET delivers each record of every partition once, across added partitions and a new coordinator', async () => {
  const { world, client, done } = await networkScene(3, 30_000)
  const topic = await done(client.log.topic('lines', { codec: 'utf8', partitions: 3 }))
  const fill = async (round: string, partitions: number[]): Promise<string[]> => {
    for (const partition of partitions) await done(append(topic.producer({ partition }), `${round}${partition}`))
    return partitions.map((partition) => `OK ${round}${partition}`)
  }
  /** Takes entries from all nodes at once, until each answers `EMPTY`. */
  const drain = async (): Promise<unknown[]> => {
    const answers: unknown[] = []
    const takers = world.serving.map(async (node) => {
      const text = new Client(world, node)
      for (let answer = await text.ask('GET lines'); answer !== 'EMPTY'; answer = await text.ask('GET lines'))
        answers.push(answer)
    })
    await done(Promise.all(takers))
    return answers.sort()
  }
  const first = await fill('a', [0, 1, 2])
  expect(await drain()).toEqual(first)

  await done(topic.alter({ partitions: 5 }))
  const second = await fill('b', [2, 4])
  expect(await drain()).toEqual(second)

  const third = await fill('c', [1, 3, 4])
  const { holder } = world.serving[0].node!.parts.reads.leaseOf(CURSORS_PARTITION)
  world.kill(world.nodes[holder - 1], true)
  expect(await drain()).toEqual(third)
  expect((await done(topic.stats())).groups).toMatchObject([{ group: '__get', lag: 0 }])
})
