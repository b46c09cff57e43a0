import { producerIdOf } from '@walrus-log/core'
import { expect, test } from 'vitest'
import { ClusterDestination } from '#cluster/client/cluster-destination.js'
import { encodeFence } from '#cluster/replication/producer-ids.js'
import { batchOf } from '#cluster/replication/values.js'
import { NAMED_PRODUCERS_MAX } from '../../../core/dist/limits.js'
import { quietCluster } from './quiet-cluster.js'
import { addressOf, CLIENT_PORT } from './world.js'

/** A cluster whose topic `t` has seen the name `idle` twice, and then as many other names as a partition keeps. */
async function crowdedCluster(count: number) {
  const { world, holderOf } = await quietCluster(count)
  const done = <Result>(call: Promise<Result>): Promise<Result> => world.settled('the answer', call)
  const seeds = world.nodes.map(({ host }) => ({ host: addressOf(host), port: CLIENT_PORT }))
  const client = new ClusterDestination(world.program().machine, seeds, 30_000)
  const { config } = await done(client.openTopic('t', {}))
  const place = { topic: 't', createdMs: config.createdMs, partition: 0 }
  const open = (name: string) => done(client.openProducer(name, [place]))
  const write = ({ id, epoch }: { id: number; epoch: number }, sequenceFirst: number): Promise<string> => {
    const origin = { producerId: id, producerEpoch: epoch, sequenceFirst, timestampMs: 0 }
    const batch = batchOf([{ value: Buffer.from('value'), key: null }], origin)
    return done(
      client.append(place, { batch, isFirst: true }).then(
        () => 'stored',
        ({ code }) => code,
      ),
    )
  }
  const fenced = await open('idle')
  await write(fenced, 0)
  const idle = await open('idle')
  const leader = await holderOf('t')
  const fences = Array.from({ length: NAMED_PRODUCERS_MAX }, (_, at) =>
    encodeFence(producerIdOf(`host-${at}`), 1, 0, 0),
  )
  for (let at = 0; at < fences.length; at += 500) {
    const some = fences.slice(at, at + 500)
    await done(
      world.at(leader).appendAll(
        't/0',
        some.map(() => true),
        Buffer.concat(some),
      ),
    )
  }
  return { world, leader, open, write, fenced, idle, latest: await open('latest') }
}

test("the next leader refuses an evicted name's producers, and opens the name with a higher epoch", async () => {
  const { world, leader, open, write, fenced, idle, latest } = await crowdedCluster(3)
  world.kill(leader, false)
  expect(await open('idle')).toMatchObject({ epoch: idle.epoch + 1, lastSequences: [-1] })
  expect(await write({ id: producerIdOf('host-0'), epoch: 1 }, 0)).toBe('PRODUCER_FENCED')
  expect([await write(fenced, 0), await write(idle, 1)]).toEqual(['PRODUCER_FENCED', 'PRODUCER_FENCED'])
  expect([await write({ ...idle, epoch: idle.epoch + 1 }, 0), await write(latest, 0)]).toEqual(['stored', 'stored'])
})
