import { QUEUE_PRODUCER_ID, Region } from '@walrus-log/core'
import { afterEach, expect, test, vi } from 'vitest'
import { ReplicatedQueueLog } from '#cluster/node/api/queue-log.js'
import { ThreadPlacement } from '#cluster/node/threads/placement.js'
import { foreignTailWith } from '#cluster/replication/foreign-tail.js'
import { batchOf } from '#cluster/replication/values.js'
import { numbers } from '../../support/numbers.js'
import { Client } from '../../world/clients.js'
import { start } from '../../world/events.js'
import { adoptBackup, Backups } from '../backups.js'
import { QUEUE, QueueScene, queueStory } from './scene.js'

afterEach(() => void vi.restoreAllMocks())

/** Makes the service trim after a few kilobytes. */
const SOON = { entriesMax: 20 }

test("a replica does not take a queue's entries for a foreign tail, which it would truncate", () => {
  const origin = { producerId: QUEUE_PRODUCER_ID, producerEpoch: 0, sequenceFirst: 0, timestampMs: 1 }
  const tailOf = (producerId: number) => {
    const region = Region.allocate(256)
    region.u8.set(batchOf([{ value: null }], { ...origin, producerId }))
    region.u32[0] = 5
    return foreignTailWith(undefined, region, 0, 1)
  }
  expect([tailOf(QUEUE_PRODUCER_ID), tailOf(1)]).toEqual([undefined, { offset: 5, epoch: 0 }])
})

test("a busy node keeps a queue's leader on the thread of its service, and moves other replicas", () =>
  queueStory(
    1,
    async (scene) => {
      const [node] = scene.world.nodes
      const plan = vi.spyOn(ThreadPlacement.prototype, 'plan')
      await scene.add('job')
      node.program!.loads[0] = 0.9
      await scene.world.pass(2000)
      const [{ mayMove }] = plan.mock.lastCall!
      expect([mayMove(`${QUEUE}/0`), mayMove('trips/0')]).toEqual([false, true])
    },
    { threads: 2 },
  ))

test('jobs with large results are copied forward in small entries', () =>
  queueStory(
    1,
    async (scene) => {
      const ids = numbers(0, 30).map(String)
      const result = 'r'.repeat(1500)
      await scene.add(...ids)
      await scene.with(async (jobs) => {
        const worker = jobs.work(() => result)
        await Promise.all(ids.map((id) => jobs.result(id)))
        await worker.close()
      })
      const { next } = await scene.partition()
      const append = vi.spyOn(ReplicatedQueueLog.prototype, 'append')
      await scene.churn(120)
      expect((await scene.partition()).first).toBeGreaterThan(next!)
      for (const [batch] of append.mock.calls) expect(batch.length).toBeLessThan(5 * result.length)
      await scene.world.settled('the node has stopped', scene.world.stop(scene.world.nodes[0]))
      start(scene.world, scene.world.nodes[0])
      expect(await scene.results(...ids)).toEqual(ids.map(() => result))
    },
    SOON,
  ))

test('a cluster that adopts a backup has the trimmed queue, records the feature, and passes the queue to new nodes', () =>
  queueStory(
    1,
    async (scene) => {
      await scene.add('running', 'waiting')
      await scene.holder(1)
      await scene.churn(30)
      expect((await scene.partition()).first).toBeGreaterThan(1)
      const backups = new Backups({ world: scene.world, options: { timeoutMs: 60_000 }, acknowledged: [] })
      await backups.take()

      const adopted = new QueueScene(scene.world.successor())
      const { world } = adopted
      await adoptBackup(world, backups.disk)
      expect(await adopted.ask(world.nodes[0], (node) => node.status())).toMatchObject({ features: ['queues'] })
      await world.grow(3)
      await world.until('the queue has three replicas', async () => (await adopted.partition()).copies.length === 3)
      await world.pass(2000)
      world.kill(await adopted.leader(), false)
      await (await adopted.holder()).finish()
      expect(await adopted.results('running', 'waiting')).toEqual(['running', 'waiting'])
    },
    SOON,
  ))

test.each([false, true])('a rescue from a replica that has missed the copies keeps its jobs (store: %s)', (hasStore) =>
  queueStory(
    3,
    async (scene) => {
      const { world } = scene
      await scene.add('a')
      await world.pass(1000)
      const leader = await scene.leader()
      const late = world.nodes.find((node) => node !== leader)!
      world.kill(late, false)
      await scene.churn(30)
      // With a store, a trim cannot be undone, and so waits for all replicas.
      expect((await scene.partition()).first! > 0).toBe(!hasStore)
      for (const node of world.nodes.filter((node) => node !== late)) {
        world.kill(node, false)
        const { disk, id } = node
        disk.calmly(() => {
          disk.removeTree(`/data/node-${id}/${QUEUE}`)
          for (const name of disk.list(`/data/node-${id}/.partitions`))
            if (name.startsWith(QUEUE)) disk.remove(`/data/node-${id}/.partitions/${name}`)
        })
      }
      for (const node of world.nodes) start(world, node)
      await world.pass(10_000)
      const plan = await scene.ask(late, (node) => node.rescue(QUEUE, 0, null))
      expect(plan.mayLoseOlder).toBeUndefined()
      await scene.ask(late, (node) => node.rescue(QUEUE, 0, plan.end))
      await (await scene.holder()).finish()
      expect(await scene.results('a')).toEqual(['a'])
      await scene.churn(30)
      expect((await scene.partition()).first).toBeGreaterThan(0)
    },
    { ...SOON, hasStore },
  ),
)

test('a new leader replays the part of a queue that only the store has', () =>
  queueStory(
    3,
    async (scene) => {
      const { world } = scene
      const ids = numbers(0, 40).map((number) => String(number).padEnd(200, '.'))
      await scene.with(async (jobs) => {
        await jobs.topic.alter({ segmentEntries: 5, localRetention: { bytes: 1 } })
        for (const id of ids) await jobs.add(id, { id })
      })
      const { catalog } = world.serving[0].node!.parts
      await world.until('the replicas have dropped records', () => catalog.localFirst(`${QUEUE}/0`) > 5, 120_000)
      world.kill(await scene.leader(), false)
      await (await scene.holder()).finish()
      expect(await scene.results(...ids)).toEqual(ids)
    },
    { hasStore: true },
  ))

test('the text protocol adds jobs, and reads no entries', () =>
  queueStory(1, async (scene) => {
    const client = new Client(scene.world)
    const ask = (request: string) => scene.world.settled(request, client.ask(request))
    await (await scene.holder()).finish()
    expect(await ask(`PUT ${QUEUE} "input"`)).toBe('OK')
    await scene.world.pass(500)
    expect(await scene.with((jobs) => jobs.list('done'))).toMatchObject([{ result: 'input' }])
    expect([await ask(`GET ${QUEUE}`), await ask(`GET ${QUEUE}`)]).toEqual(['OK "input"', 'EMPTY'])
  }))
