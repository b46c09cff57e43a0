import { describe, expect, test } from 'vitest'
import { QUEUE_POLL_MS } from '#cluster/net/calls/node-calls.js'
import { numbers } from '../../support/numbers.js'
import { start } from '../../world/events.js'
import type { WorldNode } from '../../world/world.js'
import { QUEUE, type QueueScene, queueStory } from './scene.js'

type Fault = (scene: QueueScene, leader: WorldNode) => unknown

describe('a worker keeps its jobs, and an idle one gets new jobs, after the leader', () => {
  test.each<[string, Fault]>([
    ['is killed', ({ world }, leader) => world.kill(leader, false)],
    ['loses power', ({ world }, leader) => world.kill(leader, true)],
    ['is frozen', ({ world }, leader) => world.pause(leader)],
    ['is cut off from the other nodes', (scene, leader) => scene.isolate(leader)],
    ['is stopped', ({ world }, leader) => world.settled('it has stopped', world.stop(leader))],
    ['moves its replica to another thread', ({ world }) => world.moveAll(`${QUEUE}/0`, 1)],
  ])('%s', (_, fault) =>
    queueStory(
      3,
      async (scene) => {
        const { world } = scene
        const busy = await scene.holder(2)
        await scene.add('a', 'b')
        await world.until('both run', () => busy.started.length === 2)
        const idle = await scene.holder()
        const [leader, { lease }] = [await scene.leader(), await scene.partition()]
        await fault(scene, leader)
        // The add starts the new service, and with it the count of the workers' silence.
        await scene.add('c')
        await world.until('the idle worker has the job', () => idle.started.length > 0, 10_000)
        await world.pass(20_000)
        expect((await scene.partition(world.nodes.find((node) => node !== leader))).lease).toBeGreaterThan(lease)
        expect([busy.started, busy.aborted, idle.started]).toEqual([['a', 'b'], [], ['c']])
        await busy.finish()
        await idle.finish()
        expect(await scene.results('a', 'b', 'c')).toEqual(['a', 'b', 'c'])
      },
      { threads: 2 },
    ),
  )
})

test('a worker keeps its jobs while the other nodes elect a Raft leader, and through a restart of all nodes', () =>
  queueStory(3, async (scene) => {
    const { world } = scene
    const busy = await scene.holder(1)
    await scene.add('a')
    const idle = await scene.holder()
    const leader = await scene.leader()
    for (const node of world.nodes.filter((node) => node !== leader)) {
      world.pause(node)
      await world.pass(12_000)
      world.unpause(node)
      await world.pass(3000)
    }
    for (const node of world.nodes) world.kill(node, true)
    await world.pass(30_000)
    for (const node of world.nodes) start(world, node)
    await world.pass(30_000)
    expect([busy.started, busy.aborted, idle.started]).toEqual([['a'], [], []])
    await busy.finish()
    expect(await scene.results('a')).toEqual(['a'])
  }))

test('a worker keeps its jobs while its event loop is blocked, and when its forwarding thread is replaced', () =>
  queueStory(1, async (scene) => {
    const { world } = scene
    const busy = await scene.holder(1)
    await scene.add('a')
    const idle = await scene.holder()
    const resume = busy.process.stall(true)
    await world.pass(15_000)
    resume()
    busy.process.connected.log.killForwarder()
    await world.pass(15_000)
    expect([busy.started, busy.aborted, idle.started]).toEqual([['a'], [], []])
    await busy.finish()
    expect(await scene.results('a')).toEqual(['a'])
  }))

test('the jobs of a worker that dies with the leader go to another worker', () =>
  queueStory(3, async (scene) => {
    const { world } = scene
    const dying = await scene.holder()
    await scene.add('a')
    const other = await scene.holder()
    const leader = await scene.leader()
    dying.process.kill()
    world.kill(leader, false)
    await world.until('the job runs again', () => other.started.length > 0, 20_000)
    expect([dying.started, other.started]).toEqual([['a'], ['a']])
  }))

test("a queue's lease does not rotate, because each new leader would wait for a dead worker again", () =>
  queueStory(
    3,
    async (scene) => {
      await scene.add('first')
      const { lease } = await scene.partition()
      await scene.add(...numbers(0, 30).map(String))
      await scene.world.pass(3000)
      expect(await scene.partition()).toMatchObject({ lease })
    },
    { leaseEntriesMax: 10 },
  ))

test('a worker whose connection has ended gets no jobs', () =>
  queueStory(1, async (scene) => {
    const dead = await scene.holder(100)
    const alive = await scene.holder(1)
    dead.process.kill()
    await scene.add('a')
    await scene.world.until('the job runs', () => alive.started.length > 0, 500)
  }))

test('a worker that has closed during an outage gets no jobs from the next leader', () =>
  queueStory(1, async (scene) => {
    const { world } = scene
    const process = scene.process()
    const { worker } = await scene.run(process, async (walrus) => ({
      worker: (await walrus.queue(QUEUE)).work(() => {}),
    }))
    await world.pass(500)
    world.kill(world.nodes[0], false)
    await scene.run(process, () => worker.close())
    start(world, world.nodes[0])
    await world.pass(3000)
    expect(await scene.with((jobs) => jobs.admin.status())).toMatchObject({ workers: [] })
  }))

test('a deposed leader answers nothing, although it has not noticed the failover', () =>
  queueStory(3, async (scene) => {
    const { world } = scene
    await scene.add('a')
    const leader = await scene.leader()
    scene.isolate(leader)
    world.pause(leader)
    await scene.add('b')
    world.unpause(leader)
    const operations = [{ op: 'counts' }, { op: 'get', id: 'b' }, { op: 'areNew', offsets: [100] }]
    const asked = operations.map((operation) => world.at(leader).queue(scene.request(operation)))
    const refused = { reason: { code: expect.stringMatching(/^(ASK_TIMEOUT|NOT_CONNECTED)$/) } }
    expect(await world.settled('the answers', Promise.allSettled(asked))).toMatchObject(asked.map(() => refused))
  }))

test('a leader that no longer learns of new leases sends its workers away', () =>
  queueStory(3, async (scene) => {
    const { world } = scene
    await scene.add('a')
    const leader = await scene.leader()
    const beat = scene.request({ op: 'beat', worker: 1, host: 'host', pid: 1 })
    leader.node!.parts.topics.refresh = () => new Promise(() => {})
    await expect(scene.ask(leader, (node) => node.queue(beat))).rejects.toThrow(/not the leader/)
    await world.pass(100)
  }))

test('idle workers cause almost no events on their node, and still get jobs after their polls have ended', () =>
  queueStory(1, async (scene) => {
    const { world } = scene
    const names = numbers(0, 20).map((number) => `${QUEUE}-${number}`)
    const process = scene.process()
    const queues = await scene.run(process, (walrus) => Promise.all(names.map((name) => walrus.queue(name))))
    const eventsWhileIdle = async (): Promise<number> => {
      await world.pass(15_000)
      const before = world.events
      await world.pass(30_000)
      return world.events - before
    }
    await scene.run(process, async () => queues[0].work((input) => input))
    const withOne = await eventsWhileIdle()
    await scene.run(process, async () => queues.slice(1).map((queue) => queue.work((input) => input)))
    expect(await eventsWhileIdle()).toBeLessThan(withOne + names.length)
    await world.pass(QUEUE_POLL_MS)
    const run = async () => queues[7].result((await queues[7].add('late')).id)
    expect(await world.settled('the job is done', process.run(run), 200)).toBe('late')
  }))

test('the workers and waits of a deleted queue end', () =>
  queueStory(1, async (scene) => {
    const ends = await scene.with(async (jobs, walrus) => {
      await jobs.add('input', { id: 'a', afterMs: 1e9 })
      const ended = Promise.allSettled([jobs.work(() => {}).closed, jobs.result('a')])
      await jobs.counts()
      await scene.world.at(scene.world.nodes[0]).deleteTopic(QUEUE, jobs.topic.config.createdAt)
      return walrus.topics().then(() => ended)
    })
    expect(ends).toMatchObject([{ reason: { code: 'UNKNOWN_TOPIC' } }, { reason: { code: 'UNKNOWN_TOPIC' } }])
  }))
